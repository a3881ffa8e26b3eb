# Starts the operator with --move-pods=false, and takes away its right to patch and delete pods.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: ClusterRole, name: sharing-affinity-operator}
    patch: |-
      - {op: test, path: /rules/0, value: {apiGroups: [""], resources: [pods], verbs: [get, patch, delete]}}
      - {op: remove, path: /rules/0}
  - target: {kind: Deployment, name: sharing-affinity-operator}
    patch: |-
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: --move-pods=false}
