--- null # Only for "sharing-affinity simulate". This line makes kubectl refuse the file.
# Pods with different VLANs may share a NIC, but work better apart. red and green get a
# NIC each, because half of the NICs stay clean. With --clean-reserve=1, they share one.
# Only an adopted driver can have a preferred key. On a cluster, you need only the first
# object.
#
#   sharing-affinity simulate -f examples/preferred-key.yaml
#   sharing-affinity simulate -f examples/preferred-key.yaml --clean-reserve=1
---
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityDriver
metadata:
  name: nic.sharingaffinity.dev
spec:
  sharingAffinity:
    - name: subnet
      apiGroup: nic.sharingaffinity.dev
      kind: NICConfig
      field: subnet
    - name: vlan
      apiGroup: nic.sharingaffinity.dev
      kind: NICConfig
      field: vlan
      preferred: true
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: vlan-10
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
              vlan: 10
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: red
spec:
  replicas: 1
  selector:
    matchLabels: {app: red}
  template:
    metadata:
      labels: {app: red}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: vlan-10
---
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: vlan-20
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
              vlan: 20
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: green
spec:
  replicas: 1
  selector:
    matchLabels: {app: green}
  template:
    metadata:
      labels: {app: green}
    spec:
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            claims: [{name: nic}]
      resourceClaims:
        - name: nic
          resourceClaimTemplateName: vlan-20
---
apiVersion: v1
kind: Node
metadata:
  name: node-a
  labels: {kubernetes.io/hostname: node-a}
status:
  allocatable: {cpu: "8", memory: 32Gi, pods: "110"}
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata:
  name: node-a-nics
spec:
  driver: nic.sharingaffinity.dev
  nodeName: node-a
  pool: {name: node-a, generation: 1, resourceSliceCount: 1}
  devices:
    - {name: eth1, allowMultipleAllocations: true}
    - {name: eth2, allowMultipleAllocations: true}
    - {name: eth3, allowMultipleAllocations: true}
    - {name: eth4, allowMultipleAllocations: true}
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata:
  name: shared-nic.sharingaffinity.dev
spec:
  selectors:
    - cel:
        expression: device.driver == "nic.sharingaffinity.dev"
