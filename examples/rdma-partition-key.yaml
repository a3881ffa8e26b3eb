--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# An RDMA NIC has one partition key at a time (KEP-5981, story 1). Pods a and b need 0x8001 and share mlx5-0. Pod c
# needs 0x8002 and gets mlx5-1. Pod d needs a third key, and waits.
#
#   sharing-affinity simulate -f examples/rdma-partition-key.yaml
#   sharing-affinity explain pod d -f examples/rdma-partition-key.yaml
#
# explain looks at one pod alone. Without the other pods of this file, pod d would get a device.
#
# For a cluster, use examples/stories/rdma.yaml.
---
apiVersion: v1
kind: Node
metadata:
  name: node-c
status:
  allocatable: {cpu: "8", memory: 32Gi, pods: "110"}
---
# The extractors. resourceSliceCount counts both slices of the pool.
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinitySlice
metadata:
  name: node-c-affinity
spec:
  driver: rdma.example.com
  nodeName: node-c
  pool: {name: node-c, generation: 1, resourceSliceCount: 2}
  sharingAffinity:
    - name: pkey
      apiGroup: rdma.example.com
      kind: RDMAConfig
      expression: parameters.?ibPKey.orValue("")
---
# The devices. The taint keeps kube-scheduler away from them.
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-c-devices
spec:
  driver: rdma.example.com
  nodeName: node-c
  pool: {name: node-c, generation: 1, resourceSliceCount: 1}
  devices:
    - name: mlx5-0
      allowMultipleAllocations: true
      taints:
        - key: sharingaffinity.dev/managed
          effect: NoSchedule
      capacity:
        vfs:
          value: "16"
          requestPolicy:
            default: "1"
            validRange: {min: "1", max: "16"}
    - name: mlx5-1
      allowMultipleAllocations: true
      taints:
        - key: sharingaffinity.dev/managed
          effect: NoSchedule
      capacity:
        vfs:
          value: "16"
          requestPolicy:
            default: "1"
            validRange: {min: "1", max: "16"}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: rdma-nic
spec:
  selectors:
    - cel:
        expression: device.driver == "rdma.example.com"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: pkey-8001
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: device
          exactly:
            deviceClassName: rdma-nic
      config:
        - opaque:
            driver: rdma.example.com
            parameters:
              apiVersion: rdma.example.com/v1
              kind: RDMAConfig
              ibPKey: "0x8001"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: pkey-8002
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: device
          exactly:
            deviceClassName: rdma-nic
      config:
        - opaque:
            driver: rdma.example.com
            parameters:
              apiVersion: rdma.example.com/v1
              kind: RDMAConfig
              ibPKey: "0x8002"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: pkey-8003
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: device
          exactly:
            deviceClassName: rdma-nic
      config:
        - opaque:
            driver: rdma.example.com
            parameters:
              apiVersion: rdma.example.com/v1
              kind: RDMAConfig
              ibPKey: "0x8003"
---
apiVersion: v1
kind: Pod
metadata:
  name: a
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
      resourceClaimTemplateName: pkey-8001
---
apiVersion: v1
kind: Pod
metadata:
  name: b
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
      resourceClaimTemplateName: pkey-8001
---
apiVersion: v1
kind: Pod
metadata:
  name: c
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
      resourceClaimTemplateName: pkey-8002
---
apiVersion: v1
kind: Pod
metadata:
  name: d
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
      resourceClaimTemplateName: pkey-8003
