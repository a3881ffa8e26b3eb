# What people need, to bind to whom they like. `sharing-affinity locks` and `explain` ask with the caller's own rights.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-view
  labels:
    app.kubernetes.io/part-of: sharing-affinity
    # Whoever may view a cluster sees its locks. Nodes and volumes stay out of it, since view does not show them.
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [sharingaffinity.dev]
    resources: [sharingaffinityslices, sharingaffinitypools, sharingaffinitydrivers, sharingaffinitynodegroups]
    verbs: [get, list, watch]
  - apiGroups: [resource.k8s.io]
    resources: [resourceslices, resourceclaims, deviceclasses, devicetaintrules]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [pods, persistentvolumeclaims]
    verbs: [list]
  - apiGroups: [""]
    resources: [namespaces, services, resourcequotas]
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list]
  - apiGroups: [scheduling.k8s.io]
    resources: [podgroups]
    verbs: [list]
  # Which pods a drain or repacking could move.
  - apiGroups: [apps]
    resources: [deployments, replicasets, statefulsets, daemonsets]
    verbs: [get]
  - apiGroups: [""]
    resources: [replicationcontrollers]
    verbs: [get]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get]
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaimtemplates]
    verbs: [get, list]
  # The namespace of the operator, and whether one leads.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings]
    resourceNames: [sharing-affinity-operator]
    verbs: [get]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [sharing-affinity-operator]
    verbs: [get]
---
# All that `explain`, `doctor` and `preflight -f` look at, and the objects that administrators write.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-admin
  labels:
    app.kubernetes.io/part-of: sharing-affinity
rules:
  - apiGroups: [sharingaffinity.dev]
    resources: [sharingaffinityslices, sharingaffinitydrivers]
    verbs: [get, list, watch, create, update, patch, delete]
  # A node group can cost money: see SECURITY.md.
  - apiGroups: [sharingaffinity.dev]
    resources: [sharingaffinitynodegroups]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [sharingaffinity.dev]
    resources: [sharingaffinitypools]
    verbs: [get, list, watch, delete]
  - apiGroups: [resource.k8s.io]
    resources: [resourceslices, resourceclaims, deviceclasses, devicetaintrules]
    verbs: [get, list, watch]
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaimtemplates]
    verbs: [get, list]
  # Which pods a drain or repacking could move.
  - apiGroups: [apps]
    resources: [deployments, replicasets, statefulsets, daemonsets]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [replicationcontrollers]
    verbs: [get, list]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list]
  # For `preflight -f`, which also reads workloads that have no pod now.
  - apiGroups: [batch]
    resources: [cronjobs]
    verbs: [list]
  - apiGroups: [""]
    resources: [pods, nodes, persistentvolumes, persistentvolumeclaims]
    verbs: [list]
  - apiGroups: [""]
    resources: [namespaces, services]
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list]
  - apiGroups: [scheduling.k8s.io]
    resources: [podgroups]
    verbs: [list]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses, csinodes, csidrivers, csistoragecapacities, volumeattachments]
    verbs: [list]
  # Which pods may move, and which of these would stop counting an extended resource that is converted.
  - apiGroups: [""]
    resources: [resourcequotas, limitranges]
    verbs: [list]
  # For `simulate --cluster`.
  - apiGroups: [node.k8s.io]
    resources: [runtimeclasses]
    verbs: [list]
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    verbs: [list]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings]
    resourceNames: [sharing-affinity-operator]
    verbs: [get]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [sharing-affinity-operator]
    verbs: [get]
  - apiGroups: [admissionregistration.k8s.io]
    resources:
      - validatingadmissionpolicies
      - validatingadmissionpolicybindings
      - mutatingadmissionpolicies
      - mutatingadmissionpolicybindings
    verbs: [list]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations]
    resourceNames: [sharing-affinity, sharing-affinity-pod-webhook]
    verbs: [get]
  - apiGroups: [flowcontrol.apiserver.k8s.io]
    resources: [flowschemas]
    resourceNames: [sharing-affinity-pod-webhook]
    verbs: [get]
  # Which guards the operator cannot remove.
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
  # Which autoscaler runs, with which settings, and whether pause pods can be created.
  - apiGroups: [karpenter.sh]
    resources: [nodepools]
    verbs: [list]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [cluster-autoscaler-status]
    verbs: [get]
  - apiGroups: [scheduling.k8s.io]
    resources: [priorityclasses]
    resourceNames: [sharing-affinity-placeholder]
    verbs: [get]
  # Where Kueue runs, and which of its settings conflict with locks.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [localqueues.kueue.x-k8s.io]
    verbs: [get]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [kueue-manager-config]
    verbs: [get]
  - apiGroups: [kueue.x-k8s.io]
    resources: [resourceflavors, topologies, workloads]
    verbs: [list]
---
# For `drain` and `uncordon`. It is no part of sharing-affinity-admin, because it can end any pod: whoever may create a
# DeviceTaintRule may also create one with the effect NoExecute, which ignores PodDisruptionBudgets.
# And a patch of a pod can change its image.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-drain
  labels:
    app.kubernetes.io/part-of: sharing-affinity
rules:
  - apiGroups: [resource.k8s.io]
    resources: [devicetaintrules]
    verbs: [get, list, create, delete]
  # `drain node` cordons the node.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, patch]
  # The rest is for moves, as in sharing-affinity-rebalance.
  # It deletes no pod. But with OwnerReferencesPermissionEnforcement, a change of owners needs that right.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, patch, delete]
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  # Where the operator would put a replacement. Events say whether a quota refuses its claim.
  - apiGroups: [sharingaffinity.dev]
    resources: [sharingaffinityslices, sharingaffinitypools, sharingaffinitydrivers, sharingaffinitynodegroups]
    verbs: [list]
  - apiGroups: [resource.k8s.io]
    resources: [resourceslices, resourceclaims, resourceclaimtemplates, deviceclasses, devicetaintrules]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [nodes, namespaces, services, persistentvolumes, persistentvolumeclaims, events]
    verbs: [list]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses, csinodes, csidrivers, csistoragecapacities, volumeattachments]
    verbs: [list]
  - apiGroups: [scheduling.k8s.io]
    resources: [podgroups]
    verbs: [list]
  # Which pods may move.
  - apiGroups: [""]
    resources: [resourcequotas]
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list]
  - apiGroups: [apps]
    resources: [deployments, replicasets, statefulsets, daemonsets]
    verbs: [get]
  - apiGroups: [""]
    resources: [replicationcontrollers]
    verbs: [get]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get]
  # Which workloads have no pod now, and keep room for their next one.
  - apiGroups: [apps]
    resources: [deployments, statefulsets]
    verbs: [list]
  - apiGroups: [batch]
    resources: [jobs, cronjobs]
    verbs: [list]
  # To tell owners why their pod moves.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
  # Whether an operator leads, and its settings.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings]
    resourceNames: [sharing-affinity-operator]
    verbs: [get]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [sharing-affinity-operator]
    verbs: [get]
---
# For `rebalance`. It is no part of another role, because a patch of a pod can change its image.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-rebalance
  labels:
    app.kubernetes.io/part-of: sharing-affinity
rules:
  # It deletes no pod. But with OwnerReferencesPermissionEnforcement, a change of owners needs that right.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, patch, delete]
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  # Where the operator would put a replacement. Events say whether a quota refuses its claim.
  - apiGroups: [sharingaffinity.dev]
    resources: [sharingaffinityslices, sharingaffinitypools, sharingaffinitydrivers, sharingaffinitynodegroups]
    verbs: [list]
  - apiGroups: [resource.k8s.io]
    resources: [resourceslices, resourceclaims, resourceclaimtemplates, deviceclasses, devicetaintrules]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [nodes, namespaces, services, persistentvolumes, persistentvolumeclaims, events]
    verbs: [list]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses, csinodes, csidrivers, csistoragecapacities, volumeattachments]
    verbs: [list]
  - apiGroups: [scheduling.k8s.io]
    resources: [podgroups]
    verbs: [list]
  # Which pods may move.
  - apiGroups: [""]
    resources: [resourcequotas]
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list]
  - apiGroups: [apps]
    resources: [deployments, replicasets, statefulsets, daemonsets]
    verbs: [get]
  - apiGroups: [""]
    resources: [replicationcontrollers]
    verbs: [get]
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get]
  # Which workloads have no pod now, and keep room for their next one.
  - apiGroups: [apps]
    resources: [deployments, statefulsets]
    verbs: [list]
  - apiGroups: [batch]
    resources: [jobs, cronjobs]
    verbs: [list]
  # To tell owners why their pod moves.
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
  # Whether an operator leads, and its settings.
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [clusterrolebindings]
    resourceNames: [sharing-affinity-operator]
    verbs: [get]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [sharing-affinity-operator]
    verbs: [get]
