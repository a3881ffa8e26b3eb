--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# A cluster without the operator, as in a dump. Two tiers share one GPU, and the other GPU is idle.
#
#   sharing-affinity locks -f examples/mixed-gpus.yaml --driver gpu.nvidia.com -L tier
---
apiVersion: v1
kind: Node
metadata: {name: node-a}
status:
  allocatable: {cpu: "8", memory: 32Gi, pods: "110"}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: gpu.nvidia.com}
spec:
  selectors:
    - cel:
        expression: device.driver == "gpu.nvidia.com"
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: node-a-gpus}
spec:
  driver: gpu.nvidia.com
  nodeName: node-a
  pool: {name: node-a, generation: 1, resourceSliceCount: 1}
  devices:
    - name: gpu-0
      allowMultipleAllocations: true
      capacity:
        shares: {value: "4", requestPolicy: {default: "1", validRange: {min: "1"}}}
    - name: gpu-1
      allowMultipleAllocations: true
      capacity:
        shares: {value: "4", requestPolicy: {default: "1", validRange: {min: "1"}}}
---
apiVersion: v1
kind: Pod
metadata:
  name: chat
  uid: chat
  labels: {tier: online}
spec:
  nodeName: node-a
  containers:
    - {name: main, image: "registry.k8s.io/pause:3.10", resources: {claims: [{name: gpu}]}}
  resourceClaims: [{name: gpu, resourceClaimName: chat}]
status: {phase: Running}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: chat}
spec:
  devices:
    requests: [{name: gpu, exactly: {deviceClassName: gpu.nvidia.com}}]
status:
  reservedFor: [{resource: pods, name: chat, uid: chat}]
  allocation:
    devices:
      results:
        - request: gpu
          driver: gpu.nvidia.com
          pool: node-a
          device: gpu-0
          shareID: 00000000-0000-0000-0000-000000000001
          consumedCapacity: {shares: "1"}
---
apiVersion: v1
kind: Pod
metadata:
  name: reports
  uid: reports
  labels: {tier: offline}
spec:
  nodeName: node-a
  containers:
    - {name: main, image: "registry.k8s.io/pause:3.10", resources: {claims: [{name: gpu}]}}
  resourceClaims: [{name: gpu, resourceClaimName: reports}]
status: {phase: Running}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: reports}
spec:
  devices:
    requests: [{name: gpu, exactly: {deviceClassName: gpu.nvidia.com}}]
status:
  reservedFor: [{resource: pods, name: reports, uid: reports}]
  allocation:
    devices:
      results:
        - request: gpu
          driver: gpu.nvidia.com
          pool: node-a
          device: gpu-0
          shareID: 00000000-0000-0000-0000-000000000002
          consumedCapacity: {shares: "1"}
