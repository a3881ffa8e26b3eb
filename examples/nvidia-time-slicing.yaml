--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# NVIDIA GPUs that pods share by time slicing. All pods on a GPU need the same settings; the driver refuses others. The
# first pods take the two GPUs. The notebook has no config, which for the driver is a third setting, and waits.
#
#   sharing-affinity simulate -f examples/nvidia-time-slicing.yaml
#
# docs/tasks/nvidia.md explains the settings of the driver. On a cluster with the driver, you need only the first object.
---
# The driver compares the last config of the device's kind. None stands for a config without sharing, or no config.
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityDriver
metadata:
  name: gpu.nvidia.com
spec:
  allocationPolicy: Spread
  configPrecedence: Last
  sharingAffinity:
    - name: gpu
      apiGroup: resource.nvidia.com
      kind: GpuConfig
      default: None
      expression: |-
        !parameters.?sharing.?strategy.hasValue() ? "" : "%s:%s".format([
          parameters.sharing.strategy,
          parameters.sharing.strategy == "MPS"
            ? parameters.sharing.?mpsConfig.orValue({})
            : parameters.sharing.?timeSlicingConfig.orValue(null) == null
              ? "Default"
              : string(parameters.sharing.timeSlicingConfig.interval)])
    - name: mig
      apiGroup: resource.nvidia.com
      kind: MigDeviceConfig
      default: None
      expression: |-
        parameters.?sharing.?strategy.orValue("") == "MPS"
          ? "MPS:%s".format([parameters.sharing.?mpsConfig.orValue({})])
          : parameters.?sharing.?strategy.orValue("")
---
# The classes that the driver installs.
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: gpu.nvidia.com
spec:
  extendedResourceName: nvidia.com/gpu
  selectors:
    - cel:
        expression: device.driver == "gpu.nvidia.com" && device.attributes["gpu.nvidia.com"].type == "gpu"
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: mig.nvidia.com
spec:
  selectors:
    - cel:
        expression: device.driver == "gpu.nvidia.com" && device.attributes["gpu.nvidia.com"].type == "mig"
---
apiVersion: v1
kind: Node
metadata:
  name: node-g
status:
  allocatable: {cpu: "64", memory: 512Gi, pods: "110"}
---
# As the driver publishes it with consumableShares=4.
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
      attributes:
        type: {string: gpu}
        productName: {string: NVIDIA A100-SXM4-80GB}
      capacity:
        memory:
          value: 80Gi
          requestPolicy:
            default: "0"
            validRange: {min: "0", max: 80Gi, step: 1Mi}
        shares:
          value: "4"
          requestPolicy:
            default: "1"
            validRange: {min: "1", max: "4", step: "1"}
    - name: gpu-1
      allowMultipleAllocations: true
      attributes:
        type: {string: gpu}
        productName: {string: NVIDIA A100-SXM4-80GB}
      capacity:
        memory:
          value: 80Gi
          requestPolicy:
            default: "0"
            validRange: {min: "0", max: 80Gi, step: 1Mi}
        shares:
          value: "4"
          requestPolicy:
            default: "1"
            validRange: {min: "1", max: "4", step: "1"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: short
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: gpu
          exactly:
            deviceClassName: gpu.nvidia.com
      config:
        - opaque:
            driver: gpu.nvidia.com
            parameters:
              apiVersion: resource.nvidia.com/v1beta1
              kind: GpuConfig
              sharing:
                strategy: TimeSlicing
                timeSlicingConfig: {interval: Short}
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
            deviceClassName: gpu.nvidia.com
      config:
        - opaque:
            driver: gpu.nvidia.com
            parameters:
              apiVersion: resource.nvidia.com/v1beta1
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
            deviceClassName: gpu.nvidia.com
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
      resourceClaimTemplateName: short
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
      resourceClaimTemplateName: short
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
