# Cluster Autoscaler adds nodes for pods that wait for a NIC, and removes a node after its last holder. The template of
# its node group must have the label and the taint. First turn autoscaling on: see
# docs/tasks/autoscaling.md.
#
#   kubectl apply -f examples/node-group-cluster-autoscaler.yaml
apiVersion: sharingaffinity.dev/v1alpha1
kind: SharingAffinityNodeGroup
metadata:
  name: nics
spec:
  autoscaler: ClusterAutoscaler
  deviceClassNames: [shared-nic.sharingaffinity.dev]
  nodeSelector:
    example.com/node-group: nics
  tolerations:
    - {key: example.com/nics, operator: Exists, effect: NoSchedule}
  maxNodes: 10
