--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# A NIC has one subnet at a time (KEP-5981, story 3). The pods of subnet-x share eth1, and the pod of subnet-y gets
# eth2. The pod without a subnet waits.
#
#   sharing-affinity simulate -f examples/nic-subnet.yaml
#   sharing-affinity explain pod plain -f examples/nic-subnet.yaml
#
# For a cluster, use examples/stories/subnet.yaml.
---
apiVersion: v1
kind: Node
metadata:
  name: node-a
status:
  allocatable: {cpu: "8", memory: 32Gi, pods: "110"}
---
# The extractors. resourceSliceCount counts both slices of the pool.
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinitySlice
metadata:
  name: node-a-affinity
spec:
  driver: nic.example.com
  nodeName: node-a
  pool: {name: node-a, generation: 1, resourceSliceCount: 2}
  sharingAffinity:
    - name: subnet
      apiGroup: nic.example.com
      kind: NICConfig
      expression: 'has(parameters.subnet) ? parameters.subnet : ""'
---
# The devices. The taint keeps kube-scheduler away from them.
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-a-devices
spec:
  driver: nic.example.com
  nodeName: node-a
  pool: {name: node-a, generation: 1, resourceSliceCount: 1}
  devices:
    - name: eth1
      allowMultipleAllocations: true
      taints:
        - key: sharingaffinity.dev/managed
          effect: NoSchedule
      capacity:
        slots:
          value: "16"
          requestPolicy:
            default: "1"
            validRange: {min: "1", max: "16"}
    - name: eth2
      allowMultipleAllocations: true
      taints:
        - key: sharingaffinity.dev/managed
          effect: NoSchedule
      capacity:
        slots:
          value: "16"
          requestPolicy:
            default: "1"
            validRange: {min: "1", max: "16"}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: shared-nic
spec:
  selectors:
    - cel:
        expression: device.driver == "nic.example.com"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: subnet-x
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: device
          exactly:
            deviceClassName: shared-nic
      config:
        - opaque:
            driver: nic.example.com
            parameters:
              apiVersion: nic.example.com/v1
              kind: NICConfig
              subnet: "subnet-x"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: subnet-y
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: device
          exactly:
            deviceClassName: shared-nic
      config:
        - opaque:
            driver: nic.example.com
            parameters:
              apiVersion: nic.example.com/v1
              kind: NICConfig
              subnet: "subnet-y"
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: none
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: device
          exactly:
            deviceClassName: shared-nic
      config:
        - opaque:
            driver: nic.example.com
            parameters:
              apiVersion: nic.example.com/v1
              kind: NICConfig
              mtu: 9000
---
apiVersion: v1
kind: Pod
metadata:
  name: x-1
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
      resourceClaimTemplateName: subnet-x
---
apiVersion: v1
kind: Pod
metadata:
  name: x-2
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
      resourceClaimTemplateName: subnet-x
---
apiVersion: v1
kind: Pod
metadata:
  name: y-1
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
      resourceClaimTemplateName: subnet-y
---
apiVersion: v1
kind: Pod
metadata:
  name: plain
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
      resourceClaimTemplateName: none
