--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# The mock GPUs of dra-example-driver, which need no hardware. Two pods that divide a GPU into four parts share it, and
# a pod with long time slices takes the other GPU. The notebook has no config, which is a third setting, and waits.
#
#   sharing-affinity simulate -f examples/dra-example-driver.yaml
#
# On Kubernetes 1.37 or newer, install https://github.com/kubernetes-sigs/dra-example-driver/tree/31914ce with the
# Helm values gpuAllowMultipleAllocations=true and kubeletPlugin.numDevices=2. Then apply only the first object.
# A claim needs capacity.requests for both memory and compute. Otherwise it takes a whole GPU.
# To start such pods, run `sharing-affinity verify --driver gpu.example.com -f examples/dra-example-driver.yaml`.
# Leave out --yes: the driver refuses no settings.
---
# The driver applies the last config. The defaults are those that it assumes.
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityDriver
metadata:
  name: gpu.example.com
spec:
  configPrecedence: Last
  sharingAffinity:
    - name: strategy
      kind: GpuConfig
      default: TimeSlicing
      field: sharing.strategy
    - name: interval
      kind: GpuConfig
      default: Default
      field: sharing.timeSlicingConfig.interval
    - name: parts
      kind: GpuConfig
      default: "1"
      expression: |-
        parameters.?sharing.?spacePartitioningConfig.?partitionCount.hasValue()
          ? string(parameters.sharing.spacePartitioningConfig.partitionCount) : ""
---
# The class that the driver installs.
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: gpu.example.com
spec:
  selectors:
    - cel:
        expression: device.driver == "gpu.example.com"
---
apiVersion: v1
kind: Node
metadata:
  name: node-e
status:
  allocatable: {cpu: "8", memory: 32Gi, pods: "110"}
---
# With gpuAllowMultipleAllocations=true and kubeletPlugin.numDevices=2. A claim without capacity requests takes a whole GPU.
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-e-gpus
spec:
  driver: gpu.example.com
  nodeName: node-e
  pool: {name: node-e, generation: 1, resourceSliceCount: 1}
  devices:
    - name: gpu-0
      allowMultipleAllocations: true
      attributes:
        index: {int: 0}
        model: {string: LATEST-GPU-MODEL}
      capacity:
        compute:
          value: "100"
          requestPolicy:
            default: "100"
            validRange: {min: "1", max: "100", step: "1"}
        memory:
          value: 80Gi
          requestPolicy:
            default: 80Gi
            validRange: {min: 1Gi, max: 80Gi, step: 1Gi}
    - name: gpu-1
      allowMultipleAllocations: true
      attributes:
        index: {int: 1}
        model: {string: LATEST-GPU-MODEL}
      capacity:
        compute:
          value: "100"
          requestPolicy:
            default: "100"
            validRange: {min: "1", max: "100", step: "1"}
        memory:
          value: 80Gi
          requestPolicy:
            default: 80Gi
            validRange: {min: 1Gi, max: 80Gi, step: 1Gi}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: four-parts
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: gpu
          exactly:
            deviceClassName: gpu.example.com
            capacity:
              requests: {compute: "25", memory: 20Gi}
      config:
        - opaque:
            driver: gpu.example.com
            parameters:
              apiVersion: gpu.resource.example.com/v1alpha1
              kind: GpuConfig
              sharing:
                strategy: SpacePartitioning
                spacePartitioningConfig: {partitionCount: 4}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: long
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: gpu
          exactly:
            deviceClassName: gpu.example.com
            capacity:
              requests: {compute: "25", memory: 20Gi}
      config:
        - opaque:
            driver: gpu.example.com
            parameters:
              apiVersion: gpu.resource.example.com/v1alpha1
              kind: GpuConfig
              sharing:
                strategy: TimeSlicing
                timeSlicingConfig: {interval: Long}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: plain
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: gpu
          exactly:
            deviceClassName: gpu.example.com
            capacity:
              requests: {compute: "25", memory: 20Gi}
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
        claims: [{name: gpu}]
  resourceClaims:
    - name: gpu
      resourceClaimTemplateName: four-parts
---
apiVersion: v1
kind: Pod
metadata:
  name: training
  namespace: default
  creationTimestamp: "2026-01-01T00:01:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: gpu}]
  resourceClaims:
    - name: gpu
      resourceClaimTemplateName: long
---
apiVersion: v1
kind: Pod
metadata:
  name: inference-2
  namespace: default
  creationTimestamp: "2026-01-01T00:02:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: gpu}]
  resourceClaims:
    - name: gpu
      resourceClaimTemplateName: four-parts
---
apiVersion: v1
kind: Pod
metadata:
  name: notebook
  namespace: default
  creationTimestamp: "2026-01-01T00:03:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: gpu}]
  resourceClaims:
    - name: gpu
      resourceClaimTemplateName: plain
