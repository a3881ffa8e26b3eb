# The policy sharing-affinity-operator-templates limits what the templates may be.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-extended-resources
  labels:
    app.kubernetes.io/part-of: sharing-affinity
rules:
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaimtemplates]
    verbs: [get, create, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: sharing-affinity-extended-resources
  labels:
    app.kubernetes.io/part-of: sharing-affinity
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: sharing-affinity-extended-resources
subjects:
  - kind: ServiceAccount
    name: sharing-affinity-operator
    namespace: sharing-affinity-system
