apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: sharing-affinity-operator
  namespace: sharing-affinity-placeholders
  labels:
    app.kubernetes.io/part-of: sharing-affinity
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, create, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: sharing-affinity-operator
  namespace: sharing-affinity-placeholders
  labels:
    app.kubernetes.io/part-of: sharing-affinity
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: sharing-affinity-operator
subjects:
  - kind: ServiceAccount
    name: sharing-affinity-operator
    namespace: sharing-affinity-system
