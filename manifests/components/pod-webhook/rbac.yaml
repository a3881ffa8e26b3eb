apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-pod-webhook
  labels:
    app.kubernetes.io/part-of: sharing-affinity
rules:
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations]
    resourceNames: [sharing-affinity-pod-webhook]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: sharing-affinity-pod-webhook
  labels:
    app.kubernetes.io/part-of: sharing-affinity
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: sharing-affinity-pod-webhook
subjects:
  - kind: ServiceAccount
    name: sharing-affinity-operator
    namespace: sharing-affinity-system
