# Two replicas that share an FPGA. Their budget lets a drain evict one at a time.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: video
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
              bitstream: video
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: video
spec:
  replicas: 2
  selector:
    matchLabels: {app: video}
  template:
    metadata:
      labels: {app: video}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: fpga}]
      resourceClaims:
        - name: fpga
          resourceClaimTemplateName: video
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: video
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: video}
