# Starts the operator with --repack=true, and lets it move and evict pods. SECURITY.md says what these rights mean.
# It does not include the component moves, whose flag would override an earlier no-moves.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: ClusterRole, name: sharing-affinity-moves}
    patch: |-
      - op: replace
        path: /rules
        value:
          - {apiGroups: [""], resources: [pods], verbs: [get, patch, delete]}
          - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
  - target: {kind: Deployment, name: sharing-affinity-operator}
    patch: |-
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --repack=true}
