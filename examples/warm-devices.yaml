# Two Deployments with different bitstreams. They run only while there is work.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: search
spec:
  spec:
    devices:
      requests:
        - name: fpga
          exactly:
            deviceClassName: shared-fpga.sharingaffinity.dev
      config:
        - opaque:
            driver: fpga.sharingaffinity.dev
            parameters:
              apiVersion: fpga.sharingaffinity.dev/v1
              kind: FPGAConfig
              bitstream: search
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: search
spec:
  replicas: 0
  selector:
    matchLabels: {app: search}
  template:
    metadata:
      labels: {app: search}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: fpga}]
      resourceClaims:
        - name: fpga
          resourceClaimTemplateName: search
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: speech
spec:
  spec:
    devices:
      requests:
        - name: fpga
          exactly:
            deviceClassName: shared-fpga.sharingaffinity.dev
      config:
        - opaque:
            driver: fpga.sharingaffinity.dev
            parameters:
              apiVersion: fpga.sharingaffinity.dev/v1
              kind: FPGAConfig
              bitstream: speech
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: speech
spec:
  replicas: 0
  selector:
    matchLabels: {app: speech}
  template:
    metadata:
      labels: {app: speech}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: fpga}]
      resourceClaims:
        - name: fpga
          resourceClaimTemplateName: speech
