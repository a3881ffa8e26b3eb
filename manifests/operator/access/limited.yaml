# The operator's rights that an admission policy limits.
#
# They are separate from the operator's role, which the policy sharing-affinity-in-use protects. kubectl deletes the
# policies also if that protection refuses the uninstall, so these rights have to go too. The operator allocates without them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-limited
  labels:
    app.kubernetes.io/part-of: sharing-affinity
rules:
  # The rules that fence devices. Some clusters, such as OpenShift, ask for delete when a rule gets another owner.
  # The policy sharing-affinity-operator-rules limits what the rules may be, and refuses deletions.
  - apiGroups: [resource.k8s.io]
    resources: [devicetaintrules]
    verbs: [create, update, delete]
  # The condition of pods that wait (--pod-conditions), the marks that wake a preempting pod, and deletion costs.
  # The policy sharing-affinity-operator-pods limits the fields.
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: sharing-affinity-limited
  labels:
    app.kubernetes.io/part-of: sharing-affinity
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: sharing-affinity-limited
subjects:
  - kind: ServiceAccount
    name: sharing-affinity-operator
    namespace: sharing-affinity-system
