--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# Claims that accept any of several subnets: one entry of firstAvailable for each subnet, with a config of its own.
# Each pod has the name of its template.
#
#   only-b   locks eth1 to subnet-b.
#   b-or-a   joins it.
#   a-or-b   locks eth2 to subnet-a, although it could join eth1: the order of the entries wins over packing.
#   c-or-b   finds no device for subnet-c, and joins eth1.
#   c-or-d   waits.
#
#   sharing-affinity simulate -f examples/any-subnet.yaml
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
      expression: 'parameters.?subnet.orValue("")'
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
  name: only-b
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly: {deviceClassName: shared-nic}
      config:
        - opaque:
            driver: nic.example.com
            parameters: {apiVersion: nic.example.com/v1, kind: NICConfig, subnet: subnet-b}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: b-or-a
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: nic
          firstAvailable:
            - {name: b, deviceClassName: shared-nic}
            - {name: a, deviceClassName: shared-nic}
      config:
        - requests: [nic/b]
          opaque:
            driver: nic.example.com
            parameters: {apiVersion: nic.example.com/v1, kind: NICConfig, subnet: subnet-b}
        - requests: [nic/a]
          opaque:
            driver: nic.example.com
            parameters: {apiVersion: nic.example.com/v1, kind: NICConfig, subnet: subnet-a}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: a-or-b
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: nic
          firstAvailable:
            - {name: a, deviceClassName: shared-nic}
            - {name: b, deviceClassName: shared-nic}
      config:
        - requests: [nic/a]
          opaque:
            driver: nic.example.com
            parameters: {apiVersion: nic.example.com/v1, kind: NICConfig, subnet: subnet-a}
        - requests: [nic/b]
          opaque:
            driver: nic.example.com
            parameters: {apiVersion: nic.example.com/v1, kind: NICConfig, subnet: subnet-b}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: c-or-b
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: nic
          firstAvailable:
            - {name: c, deviceClassName: shared-nic}
            - {name: b, deviceClassName: shared-nic}
      config:
        - requests: [nic/c]
          opaque:
            driver: nic.example.com
            parameters: {apiVersion: nic.example.com/v1, kind: NICConfig, subnet: subnet-c}
        - requests: [nic/b]
          opaque:
            driver: nic.example.com
            parameters: {apiVersion: nic.example.com/v1, kind: NICConfig, subnet: subnet-b}
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: c-or-d
  namespace: default
spec:
  spec:
    devices:
      requests:
        - name: nic
          firstAvailable:
            - {name: c, deviceClassName: shared-nic}
            - {name: d, deviceClassName: shared-nic}
      config:
        - requests: [nic/c]
          opaque:
            driver: nic.example.com
            parameters: {apiVersion: nic.example.com/v1, kind: NICConfig, subnet: subnet-c}
        - requests: [nic/d]
          opaque:
            driver: nic.example.com
            parameters: {apiVersion: nic.example.com/v1, kind: NICConfig, subnet: subnet-d}
---
apiVersion: v1
kind: Pod
metadata:
  name: only-b
  namespace: default
  creationTimestamp: "2026-01-01T00:00:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: only-b
---
apiVersion: v1
kind: Pod
metadata:
  name: b-or-a
  namespace: default
  creationTimestamp: "2026-01-01T00:01:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: b-or-a
---
apiVersion: v1
kind: Pod
metadata:
  name: a-or-b
  namespace: default
  creationTimestamp: "2026-01-01T00:02:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: a-or-b
---
apiVersion: v1
kind: Pod
metadata:
  name: c-or-b
  namespace: default
  creationTimestamp: "2026-01-01T00:03:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: c-or-b
---
apiVersion: v1
kind: Pod
metadata:
  name: c-or-d
  namespace: default
  creationTimestamp: "2026-01-01T00:04:00Z"
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: c-or-d
