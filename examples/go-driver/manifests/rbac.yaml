apiVersion: v1
kind: ServiceAccount
metadata: {name: radio-driver, namespace: radio-driver}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: radio-driver}
rules:
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims]
    verbs: [get]
  - apiGroups: [resource.k8s.io]
    resources: [resourceslices]
    verbs: [list, watch, create, update, delete]
  - apiGroups: [""]
    resources: [nodes] # the Node owns the slices
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: radio-driver}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: radio-driver}
subjects:
  - {kind: ServiceAccount, name: radio-driver, namespace: radio-driver}
