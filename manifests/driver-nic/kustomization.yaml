# The mock NIC driver on every node: DaemonSet, its rights, and the policy that keeps it to its own node.
# Apply ../driver-namespace first.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - rbac.yaml
  - policy.yaml
  - deviceclass.yaml
  - daemonset.yaml
  - service.yaml
