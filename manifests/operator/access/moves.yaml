# The right to move pods. It is empty until manifests/components/moves or repacking fills it.
#
# The role is always installed, because `kubectl apply` deletes nothing: applying the default again empties it.
# The policy sharing-affinity-operator-pods limits the right. limited.yaml says why such a right needs its own role.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-moves
  labels:
    app.kubernetes.io/part-of: sharing-affinity
rules: null # not [], which differs from the stored value, and so conflicts with other field managers
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: sharing-affinity-moves
  labels:
    app.kubernetes.io/part-of: sharing-affinity
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: sharing-affinity-moves
subjects:
  - kind: ServiceAccount
    name: sharing-affinity-operator
    namespace: sharing-affinity-system
