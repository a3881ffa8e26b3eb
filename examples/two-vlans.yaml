# Three pods in one subnet. Two of them need VLAN 10, and one needs VLAN 20.
# After adopt-nic-driver.yaml, each VLAN gets a NIC of its own.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: nic-vlan-10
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
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata:
  name: nic-vlan-20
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
apiVersion: v1
kind: Pod
metadata:
  name: blue-1
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: nic-vlan-10
---
apiVersion: v1
kind: Pod
metadata:
  name: blue-2
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: nic-vlan-10
---
apiVersion: v1
kind: Pod
metadata:
  name: red
spec:
  containers:
    - name: main
      image: registry.k8s.io/pause:3.10
      resources:
        claims: [{name: nic}]
  resourceClaims:
    - name: nic
      resourceClaimTemplateName: nic-vlan-20
