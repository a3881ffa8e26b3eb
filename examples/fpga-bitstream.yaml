--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# An FPGA has one bitstream at a time (KEP-5981, story 2). Pods with the same bitstream share an FPGA. Other pods get
# another FPGA, or wait.
#
#   sharing-affinity simulate -f examples/fpga-bitstream.yaml
#
# For a cluster, use examples/stories/fpga.yaml.
---
apiVersion: v1
kind: Node
metadata:
  name: node-b
status:
  allocatable: {cpu: "8", memory: 32Gi, pods: "110"}
---
# The extractors. resourceSliceCount counts both slices of the pool.
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinitySlice
metadata:
  name: node-b-affinity
spec:
  driver: fpga.example.com
  nodeName: node-b
  pool: {name: node-b, generation: 1, resourceSliceCount: 2}
  sharingAffinity:
    - name: bitstream
      apiGroup: fpga.example.com
      kind: FPGAConfig
      expression: parameters.?bitstreamID.orValue("")
---
# The devices. The taint keeps kube-scheduler away from them.
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-b-devices
spec:
  driver: fpga.example.com
  nodeName: node-b
  pool: {name: node-b, generation: 1, resourceSliceCount: 1}
  devices:
    - name: fpga-0
      allowMultipleAllocations: true
      taints:
        - key: sharingaffinity.dev/managed
          effect: NoSchedule
      capacity:
        regions:
          value: "4"
          requestPolicy:
            default: "1"
            validRange: {min: "1", max: "4"}
    - name: fpga-1
      allowMultipleAllocations: true
      taints:
        - key: sharingaffinity.dev/managed
          effect: NoSchedule
      capacity:
        regions:
          value: "4"
          requestPolicy:
            default: "1"
            validRange: {min: "1", max: "4"}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: fpga
spec:
  selectors:
    - cel:
        expression: device.driver == "fpga.example.com"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: bitstream-ml-v2
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: device
          exactly:
            deviceClassName: fpga
      config:
        - opaque:
            driver: fpga.example.com
            parameters:
              apiVersion: fpga.example.com/v1
              kind: FPGAConfig
              bitstreamID: "bitstream-ml-v2"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: bitstream-crypto-v1
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: device
          exactly:
            deviceClassName: fpga
      config:
        - opaque:
            driver: fpga.example.com
            parameters:
              apiVersion: fpga.example.com/v1
              kind: FPGAConfig
              bitstreamID: "bitstream-crypto-v1"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: bitstream-video-v1
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: device
          exactly:
            deviceClassName: fpga
      config:
        - opaque:
            driver: fpga.example.com
            parameters:
              apiVersion: fpga.example.com/v1
              kind: FPGAConfig
              bitstreamID: "bitstream-video-v1"
---
apiVersion: v1
kind: Pod
metadata:
  name: inference-1
  namespace: default
  creationTimestamp: "2026-01-01T00:00:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: device}]
  resourceClaims:
    - name: device
      resourceClaimTemplateName: bitstream-ml-v2
---
apiVersion: v1
kind: Pod
metadata:
  name: inference-2
  namespace: default
  creationTimestamp: "2026-01-01T00:01:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: device}]
  resourceClaims:
    - name: device
      resourceClaimTemplateName: bitstream-ml-v2
---
apiVersion: v1
kind: Pod
metadata:
  name: crypto-1
  namespace: default
  creationTimestamp: "2026-01-01T00:02:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: device}]
  resourceClaims:
    - name: device
      resourceClaimTemplateName: bitstream-crypto-v1
---
apiVersion: v1
kind: Pod
metadata:
  name: video-1
  namespace: default
  creationTimestamp: "2026-01-01T00:03:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: device}]
  resourceClaims:
    - name: device
      resourceClaimTemplateName: bitstream-video-v1
