# Cluster Autoscaler adds nodes for pods that wait for a NIC, and removes a node after its last holder. The template of
# its node group must have the label and the taint. The operator needs the right to create pause pods: see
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
