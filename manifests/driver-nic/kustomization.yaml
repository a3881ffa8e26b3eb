# The mock NIC driver on every node: DaemonSet, its rights, and the policy that keeps it to its own node.
# It shares no file with other folders, so that a copy works without the clone.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - quota.yaml
  - rbac.yaml
  - policy.yaml
  - deviceclass.yaml
  - daemonset.yaml
  - service.yaml
