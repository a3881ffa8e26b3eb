# Least privilege: every rule below is exercised by a test with a token of this very ServiceAccount, and a test fails
# when one is not needed any more. A right that an admission policy limits belongs in limited.yaml.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: sharing-affinity-operator
  namespace: sharing-affinity-system
  labels:
    app.kubernetes.io/part-of: sharing-affinity
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-operator
  labels:
    app.kubernetes.io/part-of: sharing-affinity
rules:
  # Claims: the finalizer and the record are a patch of the claim (an update where its opaque parameters would not
  # survive a patch), the allocation is an update of its status.
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims]
    verbs: [get, list, watch, patch, update]
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims/status]
    verbs: [update]
  # Asked for, in the whole cluster, of whoever changes status.allocation (Kubernetes 1.36 and newer).
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims/binding]
    verbs: [update]
  # What decisions rest on.
  - apiGroups: [resource.k8s.io]
    resources: [resourceslices, deviceclasses]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [pods, nodes, persistentvolumes, persistentvolumeclaims]
    verbs: [list, watch]
  - apiGroups: [sharingaffinity.dev]
    resources: [sharingaffinityslices]
    verbs: [list, watch]
  # To choose the node that kube-scheduler would choose. Without these, the operator warns and still allocates.
  - apiGroups: [""]
    resources: [namespaces, services]
    verbs: [list, watch]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list, watch]
  # Whether a replacement could start beside the pod that it replaces.
  - apiGroups: [""]
    resources: [resourcequotas]
    verbs: [list, watch]
  - apiGroups: [scheduling.k8s.io]
    resources: [podgroups]
    verbs: [list, watch]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses, csinodes, csidrivers, csistoragecapacities, volumeattachments]
    verbs: [list, watch]
  # Whether the cluster uses priorities. Without this, an unbound pod keeps its devices from a more important one.
  - apiGroups: [scheduling.k8s.io]
    resources: [priorityclasses]
    verbs: [list, watch]
  # Drivers that a SharingAffinityDriver names, and the rule that fences their devices.
  - apiGroups: [sharingaffinity.dev]
    resources: [sharingaffinitydrivers]
    verbs: [get, list, watch]
  - apiGroups: [resource.k8s.io]
    resources: [devicetaintrules]
    verbs: [get, list, watch]
  # The parameter of the admission policies, and its lasting owner.
  # Some clusters, such as OpenShift, ask for delete when an object gets another owner.
  - apiGroups: [resource.k8s.io]
    resources: [deviceclasses]
    resourceNames: [sharing-affinity-fence]
    verbs: [get, create, patch, delete]
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [sharingaffinityslices.sharingaffinity.dev]
    verbs: [get]
  # Templates that the fence affects are named before it is made. The right to write those of extended resources comes
  # with manifests/components/extended-resources.
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaimtemplates]
    verbs: [get, list]
  # Which pod a controller would make now. Without these, repacking moves nothing, and rollouts get less help. List is
  # for a new leader, which may know a controller only by its UID, and for workloads without pods before an adoption.
  - apiGroups: [apps]
    resources: [deployments, daemonsets, replicasets, statefulsets]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [replicationcontrollers]
    verbs: [get, list]
  # Whether another project's controller, such as a JobSet, owns a Job, and whether its pods run together.
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list]
  - apiGroups: [batch]
    resources: [cronjobs]
    verbs: [list]
  # Node groups. The right to create their pause pods comes with manifests/components/autoscaling.
  - apiGroups: [sharingaffinity.dev]
    resources: [sharingaffinitynodegroups]
    verbs: [get, list, watch]
  - apiGroups: [sharingaffinity.dev]
    resources: [sharingaffinitynodegroups/status]
    verbs: [patch]
  # What people read.
  - apiGroups: [sharingaffinity.dev]
    resources: [sharingaffinityslices/status, sharingaffinitypools/status, sharingaffinitydrivers/status]
    verbs: [patch]
  - apiGroups: [sharingaffinity.dev]
    resources: [sharingaffinitypools]
    verbs: [list, create, patch, delete]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: sharing-affinity-operator
  labels:
    app.kubernetes.io/part-of: sharing-affinity
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: sharing-affinity-operator
subjects:
  - kind: ServiceAccount
    name: sharing-affinity-operator
    namespace: sharing-affinity-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: sharing-affinity-operator
  namespace: sharing-affinity-system
  labels:
    app.kubernetes.io/part-of: sharing-affinity
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [sharing-affinity-operator]
    verbs: [get, update]
  # Only ever with dryRun=All: a claim whose fields show which feature gates the API server has.
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: sharing-affinity-operator
  namespace: sharing-affinity-system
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
