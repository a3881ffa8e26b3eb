# The mock FPGA driver on every node: DaemonSet, its rights, and the policy that keeps it to its own node.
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
