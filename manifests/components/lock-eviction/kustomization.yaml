# Starts the operator with --lock-preemption=evict, and lets it evict pods. SECURITY.md says what that right means.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: ClusterRole, name: sharing-affinity-operator}
    path: right.yaml
  - target: {kind: Deployment, name: sharing-affinity-operator}
    patch: |-
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --lock-preemption=evict}
