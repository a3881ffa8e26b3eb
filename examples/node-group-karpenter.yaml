# Karpenter adds nodes of the NodePool "nics" for pods that wait for a NIC.
# First turn autoscaling on: see docs/tasks/autoscaling.md.
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityNodeGroup
metadata:
  name: nics
spec:
  autoscaler: Karpenter
  deviceClassNames: [shared-nic.sharingaffinity.dev]
  nodeSelector:
    karpenter.sh/nodepool: nics
  maxNodes: 10
