# What the driver may do. Which objects of these kinds it may touch is narrowed further by policy.yaml, since RBAC
# cannot tell one node's slices from another's.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: affinity-driver-fpga
  namespace: sharing-affinity-drivers-fpga
  labels:
    app.kubernetes.io/part-of: sharing-affinity
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: affinity-driver-fpga
  labels:
    app.kubernetes.io/part-of: sharing-affinity
rules:
  # Prepare reads the claim the kubelet names; never lists.
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims]
    verbs: [get]
  # status.devices of claims (KEP-4817). From 1.36 on the API server asks for the verb of the second rule too: it lets a driver
  # write its own entries only, and only of claims that are allocated on the node its token is bound to.
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims/status]
    verbs: [patch]
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims/driver]
    resourceNames: [fpga.sharingaffinity.dev]
    verbs: ["associated-node:patch"]
  # Both kinds of objects of its pool.
  - apiGroups: [resource.k8s.io]
    resources: [resourceslices]
    verbs: [get, list, watch, create, update, delete]
  - apiGroups: [sharingaffinity.dev]
    resources: [sharingaffinityslices]
    verbs: [get, list, watch, create, update, delete]
  # The condition Published, by server-side apply beside the operator's conditions.
  - apiGroups: [sharingaffinity.dev]
    resources: [sharingaffinityslices/status]
    verbs: [patch]
  # The Node's uid, to make it the owner of both.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
  # Warnings about the Node, where a person has to act (dropped fields, a set-aside checkpoint), and about claims that
  # cannot be prepared.
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: affinity-driver-fpga
  labels:
    app.kubernetes.io/part-of: sharing-affinity
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: affinity-driver-fpga
subjects:
  - kind: ServiceAccount
    name: affinity-driver-fpga
    namespace: sharing-affinity-drivers-fpga
