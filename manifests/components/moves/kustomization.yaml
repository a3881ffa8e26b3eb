# Starts the operator with --move-pods=true, and lets it patch and evict pods. SECURITY.md says what these rights mean.
# Use it only together with manifests/policies.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: ClusterRole, name: sharing-affinity-moves}
    path: right.yaml
  - target: {kind: Deployment, name: sharing-affinity-operator}
    patch: |-
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --move-pods=true}
