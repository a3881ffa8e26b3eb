# KEP-5981, story 2: pods share an FPGA only if they need the same bitstream.
# For the quick start's cluster, with two clean FPGAs. docs/stories.md#an-fpga-bitstream adds their driver.
#
#   kubectl apply -f examples/stories/fpga.yaml
#   kubectl wait --for=condition=Ready pod/fpga-a pod/fpga-b pod/fpga-c --timeout=3m
#   sharing-affinity locks --driver fpga.sharingaffinity.dev
#
# Look at the column LOCK: fpga-a and fpga-b share the FPGA with ml-v2, and fpga-c gets the other FPGA.
# fpga-d needs a third bitstream. It waits, although both FPGAs have free slots:
#
#   kubectl scale deployment/fpga-d --replicas=1
#   sharing-affinity explain deployment fpga-d
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: bitstream-ml-v2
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
              bitstream: ml-v2
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: bitstream-crypto-v1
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
              bitstream: crypto-v1
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: bitstream-video-v1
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
              bitstream: video-v1
---
apiVersion: v1
kind: Pod
metadata:
  name: fpga-a
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: fpga}]
  resourceClaims:
    - name: fpga
      resourceClaimTemplateName: bitstream-ml-v2
---
apiVersion: v1
kind: Pod
metadata:
  name: fpga-b
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: fpga}]
  resourceClaims:
    - name: fpga
      resourceClaimTemplateName: bitstream-ml-v2
---
apiVersion: v1
kind: Pod
metadata:
  name: fpga-c
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: fpga}]
  resourceClaims:
    - name: fpga
      resourceClaimTemplateName: bitstream-crypto-v1
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: fpga-d
spec:
  replicas: 0 # arrives last, when you scale it
  selector:
    matchLabels: {app: fpga-d}
  template:
    metadata:
      labels: {app: fpga-d}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: fpga}]
      resourceClaims:
        - name: fpga
          resourceClaimTemplateName: bitstream-video-v1
