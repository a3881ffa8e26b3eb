# Adopts the example NIC driver, which must run with --no-affinity. Pods then share a NIC
# only if their subnet and their VLAN are equal.
---
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityDriver
metadata:
  name: nic.sharingaffinity.dev
spec:
  sharingAffinity:
    - name: subnet
      kind: NICConfig
      field: subnet
    - name: vlan
      kind: NICConfig
      field: vlan # a number
      default: "1" # for claims that name no VLAN
