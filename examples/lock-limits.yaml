# A namespace may lock one NIC, and only two subnets are accepted. So once db has a NIC,
# web waits beside a clean one (first command), and alarm is refused for its subnet-c
# (second command).
#
#   sharing-affinity simulate -f examples/cluster.yaml examples/lock-limits.yaml examples/deployment.yaml examples/second-deployment.yaml
#   sharing-affinity simulate -f examples/cluster.yaml examples/lock-limits.yaml examples/preemption.yaml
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
  lockLimits:
    default: 1 # devices for each namespace
    namespaces: {kube-system: 8} # exceptions
  acceptedValues:
    subnet: [subnet-a, subnet-b]
