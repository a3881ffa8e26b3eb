# Starts the operator with --move-pods=false, which also turns repacking off. The default installation does not need it.
# It empties the binding, not the role, so that the right to move stays away even if repacking comes later in the list.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: ClusterRoleBinding, name: sharing-affinity-moves}
    patch: |-
      - {op: remove, path: /subjects}
  - target: {kind: Deployment, name: sharing-affinity-operator}
    patch: |-
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --move-pods=false}
