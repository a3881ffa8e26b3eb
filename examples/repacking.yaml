--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# Two running replicas, as in a dump, that lock one NIC each. So db waits. With repacking,
# one replica moves to the other's NIC, and db starts.
# docs/tasks/density.md has the steps for a cluster.
#
#   sharing-affinity simulate -f examples/cluster.yaml examples/repacking.yaml examples/second-deployment.yaml
#   sharing-affinity simulate -f examples/cluster.yaml examples/repacking.yaml examples/second-deployment.yaml --repack
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: cache-subnet-a
spec:
  spec:
    devices:
      requests:
        - name: nic
          exactly:
            deviceClassName: shared-nic.sharingaffinity.dev
      config:
        - opaque:
            driver: nic.sharingaffinity.dev
            parameters:
              apiVersion: nic.sharingaffinity.dev/v1
              kind: NICConfig
              subnet: subnet-a
---
apiVersion: apps/v1
kind: ReplicaSet
metadata:
  name: cache
  uid: cache
spec:
  replicas: 2
  selector:
    matchLabels: {app: cache}
  template:
    metadata:
      labels: {app: cache}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: cache-subnet-a
---
apiVersion: v1
kind: Pod
metadata:
  name: cache-1
  uid: pod-1
  labels: {app: cache}
  ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: cache, uid: cache, controller: true}
spec:
  nodeName: node-a
  containers:
    - {name: main, image: "registry.k8s.io/pause:3.10", resources: {claims: [{name: nic}]}}
  resourceClaims: [{name: nic, resourceClaimTemplateName: cache-subnet-a}]
status:
  phase: Running
  resourceClaimStatuses: [{name: nic, resourceClaimName: cache-1}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata:
  name: cache-1
  ownerReferences:
    - {apiVersion: v1, kind: Pod, name: cache-1, uid: pod-1, controller: true}
spec:
  devices:
    requests: [{name: nic, exactly: {deviceClassName: shared-nic.sharingaffinity.dev}}]
    config:
      - opaque: &subnet
          driver: nic.sharingaffinity.dev
          parameters: {apiVersion: nic.sharingaffinity.dev/v1, kind: NICConfig, subnet: subnet-a}
status:
  reservedFor: [{resource: pods, name: cache-1, uid: pod-1}]
  allocation:
    devices:
      config: [{source: FromClaim, opaque: *subnet}]
      results:
        - request: nic
          driver: nic.sharingaffinity.dev
          pool: node-a
          device: eth1
          shareID: 00000000-0000-0000-0000-000000000001
          consumedCapacity: {slots: "1"}
---
apiVersion: v1
kind: Pod
metadata:
  name: cache-2
  uid: pod-2
  labels: {app: cache}
  ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: cache, uid: cache, controller: true}
spec:
  nodeName: node-a
  containers:
    - {name: main, image: "registry.k8s.io/pause:3.10", resources: {claims: [{name: nic}]}}
  resourceClaims: [{name: nic, resourceClaimTemplateName: cache-subnet-a}]
status:
  phase: Running
  resourceClaimStatuses: [{name: nic, resourceClaimName: cache-2}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata:
  name: cache-2
  ownerReferences:
    - {apiVersion: v1, kind: Pod, name: cache-2, uid: pod-2, controller: true}
spec:
  devices:
    requests: [{name: nic, exactly: {deviceClassName: shared-nic.sharingaffinity.dev}}]
    config:
      - opaque: &subnet
          driver: nic.sharingaffinity.dev
          parameters: {apiVersion: nic.sharingaffinity.dev/v1, kind: NICConfig, subnet: subnet-a}
status:
  reservedFor: [{resource: pods, name: cache-2, uid: pod-2}]
  allocation:
    devices:
      config: [{source: FromClaim, opaque: *subnet}]
      results:
        - request: nic
          driver: nic.sharingaffinity.dev
          pool: node-a
          device: eth2
          shareID: 00000000-0000-0000-0000-000000000002
          consumedCapacity: {slots: "1"}
