# Karpenter adds nodes of the NodePool "nics" for pods that wait for a NIC, and removes a node after its last holder.
# The operator needs the right to create pause pods: see docs/tasks/autoscaling.md.
#
#   kubectl apply -f examples/node-group-karpenter.yaml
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
