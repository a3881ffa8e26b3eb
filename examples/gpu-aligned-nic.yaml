--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# A shared NVIDIA GPU and a NIC of dranet on the same PCIe root, in one claim. Each root has one GPU and two virtual
# functions. inference-1 and inference-2 share a GPU, and training gets the other. inference-3 waits: its GPU has no
# NIC left, and the free NIC is beside a GPU with another interval.
#
#   sharing-affinity simulate -f examples/gpu-aligned-nic.yaml
#
# docs/tasks/network-recipes.md explains the recipe. On a cluster with the drivers, you need only the first two objects.
---
# The same as in nvidia-time-slicing.yaml.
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
# The NICs have no keys. The object lets the operator allocate them together with the GPUs.
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityDriver
metadata:
  name: dra.net
spec:
  sharingAffinity: []
---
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
  name: dra.net
spec:
  selectors:
    - cel:
        expression: device.driver == "dra.net"
---
apiVersion: v1
kind: Node
metadata:
  name: node-r
status:
  allocatable: {cpu: "64", memory: 512Gi, pods: "110"}
---
# As the driver publishes it with consumableShares=unlimited.
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-r-gpus
spec:
  driver: gpu.nvidia.com
  nodeName: node-r
  pool: {name: node-r, generation: 1, resourceSliceCount: 1}
  devices:
    - name: gpu-0
      allowMultipleAllocations: true
      attributes:
        type: {string: gpu}
        resource.kubernetes.io/pcieRoot: {string: "pci0000:10"}
      capacity:
        memory:
          value: 80Gi
          requestPolicy:
            default: "0"
            validRange: {min: "0", max: 80Gi, step: 1Mi}
    - name: gpu-1
      allowMultipleAllocations: true
      attributes:
        type: {string: gpu}
        resource.kubernetes.io/pcieRoot: {string: "pci0000:20"}
      capacity:
        memory:
          value: 80Gi
          requestPolicy:
            default: "0"
            validRange: {min: "0", max: 80Gi, step: 1Mi}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-r-nics
spec:
  driver: dra.net
  nodeName: node-r
  pool: {name: node-r, generation: 1, resourceSliceCount: 1}
  devices:
    - name: pci-0000-11-00-1
      attributes:
        dra.net/ifName: {string: ens1v0}
        dra.net/rdma: {bool: true}
        resource.kubernetes.io/pcieRoot: {string: "pci0000:10"}
    - name: pci-0000-11-00-2
      attributes:
        dra.net/ifName: {string: ens1v1}
        dra.net/rdma: {bool: true}
        resource.kubernetes.io/pcieRoot: {string: "pci0000:10"}
    - name: pci-0000-21-00-1
      attributes:
        dra.net/ifName: {string: ens2v0}
        dra.net/rdma: {bool: true}
        resource.kubernetes.io/pcieRoot: {string: "pci0000:20"}
    - name: pci-0000-21-00-2
      attributes:
        dra.net/ifName: {string: ens2v1}
        dra.net/rdma: {bool: true}
        resource.kubernetes.io/pcieRoot: {string: "pci0000:20"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: short-aligned
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: gpu
          exactly:
            deviceClassName: gpu.nvidia.com
        - name: nic
          exactly:
            deviceClassName: dra.net
      constraints:
        - matchAttribute: resource.kubernetes.io/pcieRoot
      config:
        - requests: [gpu]
          opaque:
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
  name: long-aligned
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: gpu
          exactly:
            deviceClassName: gpu.nvidia.com
        - name: nic
          exactly:
            deviceClassName: dra.net
      constraints:
        - matchAttribute: resource.kubernetes.io/pcieRoot
      config:
        - requests: [gpu]
          opaque:
            driver: gpu.nvidia.com
            parameters:
              apiVersion: resource.nvidia.com/v1beta1
              kind: GpuConfig
              sharing:
                strategy: TimeSlicing
                timeSlicingConfig: {interval: Long}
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
        claims: [{name: devices}]
  resourceClaims:
    - name: devices
      resourceClaimTemplateName: short-aligned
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
        claims: [{name: devices}]
  resourceClaims:
    - name: devices
      resourceClaimTemplateName: long-aligned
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
        claims: [{name: devices}]
  resourceClaims:
    - name: devices
      resourceClaimTemplateName: short-aligned
---
apiVersion: v1
kind: Pod
metadata:
  name: inference-3
  namespace: default
  creationTimestamp: "2026-01-01T00:03:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: devices}]
  resourceClaims:
    - name: devices
      resourceClaimTemplateName: short-aligned
