--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# The pod "small" joins "first" on node-a. So node-b stays whole for "training", which needs both of its GPUs.
# With --scoring-strategy=LeastAllocated, "small" takes node-b, and "training" waits.
#
#   sharing-affinity simulate -f examples/whole-node.yaml -o wide
---
apiVersion: v1
kind: Node
metadata:
  name: node-a
status:
  allocatable: {cpu: "24", memory: 96Gi, pods: "110"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-a
spec:
  driver: gpu.example.com
  nodeName: node-a
  pool: {name: node-a, generation: 1, resourceSliceCount: 1}
  devices:
    - {name: gpu-0, allowMultipleAllocations: true, capacity: {memory: {value: 80Gi}}}
    - {name: gpu-1, allowMultipleAllocations: true, capacity: {memory: {value: 80Gi}}}
---
apiVersion: v1
kind: Node
metadata:
  name: node-b
status:
  allocatable: {cpu: "24", memory: 96Gi, pods: "110"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-b
spec:
  driver: gpu.example.com
  nodeName: node-b
  pool: {name: node-b, generation: 1, resourceSliceCount: 1}
  devices:
    - {name: gpu-0, allowMultipleAllocations: true, capacity: {memory: {value: 80Gi}}}
    - {name: gpu-1, allowMultipleAllocations: true, capacity: {memory: {value: 80Gi}}}
---
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityDriver
metadata:
  name: gpu.example.com
spec:
  sharingAffinity:
    - name: mode
      apiGroup: gpu.example.com
      kind: Config
      expression: 'has(parameters.mode) ? parameters.mode : ""'
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: shared-gpu
spec:
  selectors:
    - cel:
        expression: device.driver == "gpu.example.com"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata:
  name: first
spec:
  devices:
    requests:
      - name: gpu
        exactly: {deviceClassName: shared-gpu, count: 1, capacity: {requests: {memory: 80Gi}}}
    config:
      - opaque:
          driver: gpu.example.com
          parameters: {apiVersion: gpu.example.com/v1, kind: Config, mode: batch}
---
apiVersion: v1
kind: Pod
metadata:
  name: first
spec:
  containers:
    - {name: main, image: example.com/first, resources: {requests: {cpu: "12"}}}
  resourceClaims:
    - {name: gpu, resourceClaimName: first}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata:
  name: small
spec:
  devices:
    requests:
      - name: gpu
        exactly: {deviceClassName: shared-gpu, count: 1, capacity: {requests: {memory: 20Gi}}}
    config:
      - opaque:
          driver: gpu.example.com
          parameters: {apiVersion: gpu.example.com/v1, kind: Config, mode: serving}
---
apiVersion: v1
kind: Pod
metadata:
  name: small
spec:
  containers:
    - {name: main, image: example.com/small, resources: {requests: {cpu: "4"}}}
  resourceClaims:
    - {name: gpu, resourceClaimName: small}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata:
  name: training
spec:
  devices:
    requests:
      - name: gpu
        exactly: {deviceClassName: shared-gpu, count: 2, capacity: {requests: {memory: 80Gi}}}
    config:
      - opaque:
          driver: gpu.example.com
          parameters: {apiVersion: gpu.example.com/v1, kind: Config, mode: batch}
---
apiVersion: v1
kind: Pod
metadata:
  name: training
spec:
  containers:
    - {name: main, image: example.com/training, resources: {requests: {cpu: "16"}}}
  resourceClaims:
    - {name: gpu, resourceClaimName: training}
