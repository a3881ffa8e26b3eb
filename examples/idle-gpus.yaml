--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# Pods take idle GPUs before they share one. The two pods of the Job get a GPU each, on one node. Without
# allocationPolicy, they share one GPU.
#
#   sharing-affinity simulate -f examples/idle-gpus.yaml
#
# docs/tasks/idle-gpus.md explains the policy. On a cluster with the driver, you need only the first object.
---
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityDriver
metadata:
  name: gpu.nvidia.com
spec:
  allocationPolicy: Spread # the default is Pack
  sharingAffinity: []
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: gpu.nvidia.com
spec:
  selectors:
    - cel:
        expression: device.driver == "gpu.nvidia.com"
---
apiVersion: v1
kind: Node
metadata:
  name: node-g
status:
  allocatable: {cpu: "64", memory: 512Gi, pods: "110"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-g-gpus
spec:
  driver: gpu.nvidia.com
  nodeName: node-g
  pool: {name: node-g, generation: 1, resourceSliceCount: 1}
  devices:
    - name: gpu-0
      allowMultipleAllocations: true
      capacity:
        shares:
          value: "4"
          requestPolicy:
            default: "1"
            validRange: {min: "1", max: "4", step: "1"}
    - name: gpu-1
      allowMultipleAllocations: true
      capacity:
        shares:
          value: "4"
          requestPolicy:
            default: "1"
            validRange: {min: "1", max: "4", step: "1"}
---
apiVersion: v1
kind: Node
metadata:
  name: node-h
status:
  allocatable: {cpu: "64", memory: 512Gi, pods: "110"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-h-gpus
spec:
  driver: gpu.nvidia.com
  nodeName: node-h
  pool: {name: node-h, generation: 1, resourceSliceCount: 1}
  devices:
    - name: gpu-0
      allowMultipleAllocations: true
      capacity:
        shares:
          value: "4"
          requestPolicy:
            default: "1"
            validRange: {min: "1", max: "4", step: "1"}
    - name: gpu-1
      allowMultipleAllocations: true
      capacity:
        shares:
          value: "4"
          requestPolicy:
            default: "1"
            validRange: {min: "1", max: "4", step: "1"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: gpu}
spec:
  spec:
    devices:
      requests:
        - name: gpu
          exactly: {deviceClassName: gpu.nvidia.com}
---
apiVersion: batch/v1
kind: Job
metadata: {name: render}
spec:
  parallelism: 2
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources: {claims: [{name: gpu}]}
      resourceClaims:
        - {name: gpu, resourceClaimTemplateName: gpu}
