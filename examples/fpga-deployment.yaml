# Eight replicas that fill two FPGAs, and can change their bitstream without a third.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: ml-v1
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
              bitstream: ml-v1
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: inference
spec:
  replicas: 8
  strategy:
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 4 # the pods of one FPGA
  selector:
    matchLabels: {app: inference}
  template:
    metadata:
      labels: {app: inference}
      annotations:
        sharingaffinity.dev/delete-by-device: "true" # old pods leave FPGA by FPGA
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: fpga}]
      resourceClaims:
        - name: fpga
          resourceClaimTemplateName: ml-v1
