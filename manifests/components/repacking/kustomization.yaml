# Starts the operator with --repack=true, and lets it evict pods. SECURITY.md says what that right means.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: ClusterRole, name: sharing-affinity-operator}
    patch: |-
      - {op: add, path: /rules/-, value: {apiGroups: [""], resources: [pods/eviction], verbs: [create]}}
  - target: {kind: Deployment, name: sharing-affinity-operator}
    patch: |-
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --repack=true}
