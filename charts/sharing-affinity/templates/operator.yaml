{{- /* Made by tools/chart.py from manifests/operator: change it there. */ -}}
{{- if and .Values.operator.priorityClassName (dig "enabled" true (.Values.resourceQuota | default dict)) }}
apiVersion: v1
kind: ResourceQuota
metadata:
  name: sharing-affinity-operator
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  scopeSelector:
    matchExpressions:
    - operator: In
      scopeName: PriorityClass
      values:
      - {{ quote .Values.operator.priorityClassName }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: sharing-affinity-operator
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: sharing-affinity-operator
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
rules:
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  verbs:
  - create
- apiGroups:
  - coordination.k8s.io
  resourceNames:
  - sharing-affinity-operator
  resources:
  - leases
  verbs:
  - get
  - update
- apiGroups:
  - resource.k8s.io
  resources:
  - resourceclaims
  verbs:
  - create
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-admin
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
rules:
- apiGroups:
  - sharingaffinity.dev
  resources:
  - sharingaffinityslices
  - sharingaffinitydrivers
  verbs:
  - get
  - list
  - watch
  - create
  - update
  - patch
  - delete
- apiGroups:
  - sharingaffinity.dev
  resources:
  - sharingaffinitynodegroups
  verbs:
  - get
  - list
  - watch
  - create
  - update
  - patch
  - delete
- apiGroups:
  - sharingaffinity.dev
  resources:
  - sharingaffinitypools
  verbs:
  - get
  - list
  - watch
  - delete
- apiGroups:
  - resource.k8s.io
  resources:
  - resourceslices
  - resourceclaims
  - deviceclasses
  - devicetaintrules
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - resource.k8s.io
  resources:
  - resourceclaimtemplates
  verbs:
  - get
  - list
- apiGroups:
  - apps
  resources:
  - deployments
  - replicasets
  - statefulsets
  - daemonsets
  verbs:
  - get
  - list
- apiGroups:
  - ''
  resources:
  - replicationcontrollers
  verbs:
  - get
  - list
- apiGroups:
  - batch
  resources:
  - jobs
  verbs:
  - get
  - list
- apiGroups:
  - batch
  resources:
  - cronjobs
  verbs:
  - list
- apiGroups:
  - ''
  resources:
  - pods
  - nodes
  - persistentvolumes
  - persistentvolumeclaims
  verbs:
  - list
- apiGroups:
  - ''
  resources:
  - namespaces
  - services
  verbs:
  - list
- apiGroups:
  - policy
  resources:
  - poddisruptionbudgets
  verbs:
  - list
- apiGroups:
  - scheduling.k8s.io
  resources:
  - podgroups
  verbs:
  - list
- apiGroups:
  - storage.k8s.io
  resources:
  - storageclasses
  - csinodes
  - csidrivers
  - csistoragecapacities
  - volumeattachments
  verbs:
  - list
- apiGroups:
  - ''
  resources:
  - resourcequotas
  - limitranges
  verbs:
  - list
- apiGroups:
  - node.k8s.io
  resources:
  - runtimeclasses
  verbs:
  - list
- apiGroups:
  - autoscaling
  resources:
  - horizontalpodautoscalers
  verbs:
  - list
- apiGroups:
  - rbac.authorization.k8s.io
  resourceNames:
  - sharing-affinity-operator
  resources:
  - clusterrolebindings
  verbs:
  - get
- apiGroups:
  - coordination.k8s.io
  resourceNames:
  - sharing-affinity-operator
  resources:
  - leases
  verbs:
  - get
- apiGroups:
  - admissionregistration.k8s.io
  resources:
  - validatingadmissionpolicies
  - validatingadmissionpolicybindings
  - mutatingadmissionpolicies
  - mutatingadmissionpolicybindings
  verbs:
  - list
- apiGroups:
  - admissionregistration.k8s.io
  resourceNames:
  - sharing-affinity
  - sharing-affinity-pod-webhook
  resources:
  - validatingwebhookconfigurations
  verbs:
  - get
- apiGroups:
  - flowcontrol.apiserver.k8s.io
  resourceNames:
  - sharing-affinity-pod-webhook
  resources:
  - flowschemas
  verbs:
  - get
- apiGroups:
  - ''
  resources:
  - events
  verbs:
  - list
- apiGroups:
  - karpenter.sh
  resources:
  - nodepools
  verbs:
  - list
- apiGroups:
  - ''
  resourceNames:
  - cluster-autoscaler-status
  resources:
  - configmaps
  verbs:
  - get
- apiGroups:
  - scheduling.k8s.io
  resourceNames:
  - sharing-affinity-placeholder
  resources:
  - priorityclasses
  verbs:
  - get
- apiGroups:
  - apiextensions.k8s.io
  resourceNames:
  - localqueues.kueue.x-k8s.io
  resources:
  - customresourcedefinitions
  verbs:
  - get
- apiGroups:
  - ''
  resourceNames:
  - kueue-manager-config
  resources:
  - configmaps
  verbs:
  - get
- apiGroups:
  - kueue.x-k8s.io
  resources:
  - resourceflavors
  - topologies
  - workloads
  verbs:
  - list
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-drain
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
rules:
- apiGroups:
  - resource.k8s.io
  resources:
  - devicetaintrules
  verbs:
  - get
  - list
  - create
  - delete
- apiGroups:
  - ''
  resources:
  - nodes
  verbs:
  - get
  - patch
- apiGroups:
  - ''
  resources:
  - pods
  verbs:
  - get
  - list
  - patch
  - delete
- apiGroups:
  - ''
  resources:
  - pods/eviction
  verbs:
  - create
- apiGroups:
  - sharingaffinity.dev
  resources:
  - sharingaffinityslices
  - sharingaffinitypools
  - sharingaffinitydrivers
  - sharingaffinitynodegroups
  verbs:
  - list
- apiGroups:
  - resource.k8s.io
  resources:
  - resourceslices
  - resourceclaims
  - resourceclaimtemplates
  - deviceclasses
  - devicetaintrules
  verbs:
  - get
  - list
- apiGroups:
  - ''
  resources:
  - nodes
  - namespaces
  - services
  - persistentvolumes
  - persistentvolumeclaims
  - events
  verbs:
  - list
- apiGroups:
  - storage.k8s.io
  resources:
  - storageclasses
  - csinodes
  - csidrivers
  - csistoragecapacities
  - volumeattachments
  verbs:
  - list
- apiGroups:
  - scheduling.k8s.io
  resources:
  - podgroups
  verbs:
  - list
- apiGroups:
  - ''
  resources:
  - resourcequotas
  verbs:
  - list
- apiGroups:
  - policy
  resources:
  - poddisruptionbudgets
  verbs:
  - list
- apiGroups:
  - apps
  resources:
  - deployments
  - replicasets
  - statefulsets
  - daemonsets
  verbs:
  - get
- apiGroups:
  - ''
  resources:
  - replicationcontrollers
  verbs:
  - get
- apiGroups:
  - batch
  resources:
  - jobs
  verbs:
  - get
- apiGroups:
  - apps
  resources:
  - deployments
  - statefulsets
  verbs:
  - list
- apiGroups:
  - batch
  resources:
  - jobs
  - cronjobs
  verbs:
  - list
- apiGroups:
  - events.k8s.io
  resources:
  - events
  verbs:
  - create
- apiGroups:
  - rbac.authorization.k8s.io
  resourceNames:
  - sharing-affinity-operator
  resources:
  - clusterrolebindings
  verbs:
  - get
- apiGroups:
  - coordination.k8s.io
  resourceNames:
  - sharing-affinity-operator
  resources:
  - leases
  verbs:
  - get
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-limited
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
rules:
- apiGroups:
  - resource.k8s.io
  resources:
  - devicetaintrules
  verbs:
  - create
  - update
  - delete
- apiGroups:
  - ''
  resources:
  - pods/status
  verbs:
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-moves
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- if include "sharing-affinity.movesPods" . }}
rules:
- apiGroups:
  - ''
  resources:
  - pods
  verbs:
  - get
  - patch
  - delete
- apiGroups:
  - ''
  resources:
  - pods/eviction
  verbs:
  - create
{{- else }}
rules: null
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-operator
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
rules:
- apiGroups:
  - resource.k8s.io
  resources:
  - resourceclaims
  verbs:
  - get
  - list
  - watch
  - patch
  - update
- apiGroups:
  - resource.k8s.io
  resources:
  - resourceclaims/status
  verbs:
  - update
- apiGroups:
  - resource.k8s.io
  resources:
  - resourceclaims/binding
  verbs:
  - update
- apiGroups:
  - resource.k8s.io
  resources:
  - resourceslices
  - deviceclasses
  verbs:
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - pods
  - nodes
  - persistentvolumes
  - persistentvolumeclaims
  verbs:
  - list
  - watch
- apiGroups:
  - sharingaffinity.dev
  resources:
  - sharingaffinityslices
  verbs:
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - namespaces
  - services
  verbs:
  - list
  - watch
- apiGroups:
  - policy
  resources:
  - poddisruptionbudgets
  verbs:
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - resourcequotas
  verbs:
  - list
  - watch
- apiGroups:
  - scheduling.k8s.io
  resources:
  - podgroups
  verbs:
  - list
  - watch
- apiGroups:
  - storage.k8s.io
  resources:
  - storageclasses
  - csinodes
  - csidrivers
  - csistoragecapacities
  - volumeattachments
  verbs:
  - list
  - watch
- apiGroups:
  - scheduling.k8s.io
  resources:
  - priorityclasses
  verbs:
  - list
  - watch
- apiGroups:
  - sharingaffinity.dev
  resources:
  - sharingaffinitydrivers
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - resource.k8s.io
  resources:
  - devicetaintrules
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - resource.k8s.io
  resourceNames:
  - sharing-affinity-fence
  resources:
  - deviceclasses
  verbs:
  - get
  - create
  - patch
  - delete
- apiGroups:
  - apiextensions.k8s.io
  resourceNames:
  - sharingaffinityslices.sharingaffinity.dev
  resources:
  - customresourcedefinitions
  verbs:
  - get
- apiGroups:
  - resource.k8s.io
  resources:
  - resourceclaimtemplates
  verbs:
  - get
  - list
- apiGroups:
  - apps
  resources:
  - deployments
  - daemonsets
  - replicasets
  - statefulsets
  verbs:
  - get
  - list
- apiGroups:
  - ''
  resources:
  - replicationcontrollers
  verbs:
  - get
  - list
- apiGroups:
  - batch
  resources:
  - jobs
  verbs:
  - get
  - list
- apiGroups:
  - batch
  resources:
  - cronjobs
  verbs:
  - list
- apiGroups:
  - sharingaffinity.dev
  resources:
  - sharingaffinitynodegroups
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - sharingaffinity.dev
  resources:
  - sharingaffinitynodegroups/status
  verbs:
  - patch
- apiGroups:
  - sharingaffinity.dev
  resources:
  - sharingaffinityslices/status
  - sharingaffinitypools/status
  - sharingaffinitydrivers/status
  verbs:
  - patch
- apiGroups:
  - sharingaffinity.dev
  resources:
  - sharingaffinitypools
  verbs:
  - list
  - create
  - patch
  - delete
- apiGroups:
  - events.k8s.io
  resources:
  - events
  verbs:
  - create
  - patch
{{- if eq (include "sharing-affinity.lockPreemption" .) "evict" }}
- apiGroups:
  - ''
  resources:
  - pods/eviction
  verbs:
  - create
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-rebalance
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
rules:
- apiGroups:
  - ''
  resources:
  - pods
  verbs:
  - get
  - list
  - patch
  - delete
- apiGroups:
  - ''
  resources:
  - pods/eviction
  verbs:
  - create
- apiGroups:
  - sharingaffinity.dev
  resources:
  - sharingaffinityslices
  - sharingaffinitypools
  - sharingaffinitydrivers
  - sharingaffinitynodegroups
  verbs:
  - list
- apiGroups:
  - resource.k8s.io
  resources:
  - resourceslices
  - resourceclaims
  - resourceclaimtemplates
  - deviceclasses
  - devicetaintrules
  verbs:
  - get
  - list
- apiGroups:
  - ''
  resources:
  - nodes
  - namespaces
  - services
  - persistentvolumes
  - persistentvolumeclaims
  - events
  verbs:
  - list
- apiGroups:
  - storage.k8s.io
  resources:
  - storageclasses
  - csinodes
  - csidrivers
  - csistoragecapacities
  - volumeattachments
  verbs:
  - list
- apiGroups:
  - scheduling.k8s.io
  resources:
  - podgroups
  verbs:
  - list
- apiGroups:
  - ''
  resources:
  - resourcequotas
  verbs:
  - list
- apiGroups:
  - policy
  resources:
  - poddisruptionbudgets
  verbs:
  - list
- apiGroups:
  - apps
  resources:
  - deployments
  - replicasets
  - statefulsets
  - daemonsets
  verbs:
  - get
- apiGroups:
  - ''
  resources:
  - replicationcontrollers
  verbs:
  - get
- apiGroups:
  - batch
  resources:
  - jobs
  verbs:
  - get
- apiGroups:
  - apps
  resources:
  - deployments
  - statefulsets
  verbs:
  - list
- apiGroups:
  - batch
  resources:
  - jobs
  - cronjobs
  verbs:
  - list
- apiGroups:
  - events.k8s.io
  resources:
  - events
  verbs:
  - create
- apiGroups:
  - rbac.authorization.k8s.io
  resourceNames:
  - sharing-affinity-operator
  resources:
  - clusterrolebindings
  verbs:
  - get
- apiGroups:
  - coordination.k8s.io
  resourceNames:
  - sharing-affinity-operator
  resources:
  - leases
  verbs:
  - get
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-view
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity", "rbac.authorization.k8s.io/aggregate-to-view": "true"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
rules:
- apiGroups:
  - sharingaffinity.dev
  resources:
  - sharingaffinityslices
  - sharingaffinitypools
  - sharingaffinitydrivers
  - sharingaffinitynodegroups
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - resource.k8s.io
  resources:
  - resourceslices
  - resourceclaims
  - deviceclasses
  - devicetaintrules
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - ''
  resources:
  - pods
  - persistentvolumeclaims
  verbs:
  - list
- apiGroups:
  - ''
  resources:
  - namespaces
  - services
  - resourcequotas
  verbs:
  - list
- apiGroups:
  - policy
  resources:
  - poddisruptionbudgets
  verbs:
  - list
- apiGroups:
  - scheduling.k8s.io
  resources:
  - podgroups
  verbs:
  - list
- apiGroups:
  - apps
  resources:
  - deployments
  - replicasets
  - statefulsets
  - daemonsets
  verbs:
  - get
- apiGroups:
  - ''
  resources:
  - replicationcontrollers
  verbs:
  - get
- apiGroups:
  - batch
  resources:
  - jobs
  verbs:
  - get
- apiGroups:
  - resource.k8s.io
  resources:
  - resourceclaimtemplates
  verbs:
  - get
  - list
- apiGroups:
  - rbac.authorization.k8s.io
  resourceNames:
  - sharing-affinity-operator
  resources:
  - clusterrolebindings
  verbs:
  - get
- apiGroups:
  - coordination.k8s.io
  resourceNames:
  - sharing-affinity-operator
  resources:
  - leases
  verbs:
  - get
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: sharing-affinity-operator
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: sharing-affinity-operator
subjects:
- kind: ServiceAccount
  name: sharing-affinity-operator
  namespace: {{ include "sharing-affinity.namespace" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: sharing-affinity-limited
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: sharing-affinity-limited
subjects:
- kind: ServiceAccount
  name: sharing-affinity-operator
  namespace: {{ include "sharing-affinity.namespace" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: sharing-affinity-moves
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: sharing-affinity-moves
subjects:
- kind: ServiceAccount
  name: sharing-affinity-operator
  namespace: {{ include "sharing-affinity.namespace" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: sharing-affinity-operator
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: sharing-affinity-operator
subjects:
- kind: ServiceAccount
  name: sharing-affinity-operator
  namespace: {{ include "sharing-affinity.namespace" . }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sharing-affinity-operator
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/name": "sharing-affinity-operator", "app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  replicas: {{ .Values.operator.replicas }}
  selector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-operator
  template:
    metadata:
      {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (.Values.operator.podLabels | default dict) (fromJson `{"app.kubernetes.io/name": "sharing-affinity-operator", "app.kubernetes.io/part-of": "sharing-affinity"}`) }}
      labels:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) (.Values.operator.podAnnotations | default dict) }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      containers:
      - args: {{- include "sharing-affinity.operatorArgs" . | nindent 8 }}
        image: {{ include "sharing-affinity.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
        name: operator
        ports:
        - containerPort: 8080
          name: http
        readinessProbe:
          httpGet:
            path: /readyz
            port: http
          periodSeconds: 5
          timeoutSeconds: 5
        resources: {{- toYaml .Values.operator.resources | nindent 10 }}
        securityContext: {{- mergeOverwrite (dict) (fromJson `{"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": true}`) (.Values.operator.securityContext | default dict) | toYaml | nindent 10 }}
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /healthz
            port: http
          periodSeconds: 2
          timeoutSeconds: 5
        volumeMounts:
        - mountPath: /tmp
          name: tmp
        - mountPath: /etc/sharing-affinity/metrics
          name: metrics-token
          readOnly: true
      priorityClassName: {{ .Values.operator.priorityClassName }}
      securityContext: {{- mergeOverwrite (dict) (fromJson `{"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}}`) (.Values.operator.podSecurityContext | default dict) | toYaml | nindent 8 }}
      serviceAccountName: sharing-affinity-operator
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: sharing-affinity-operator
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir: {}
        name: tmp
      - name: metrics-token
        secret:
          optional: true
          secretName: sharing-affinity-metrics
      {{- with .Values.operator.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.operator.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.operator.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with include "sharing-affinity.pullSecrets" . | fromYamlArray }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: sharing-affinity-operator
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-operator
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: sharing-affinity-leader-election
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  distinguisherMethod:
    type: ByUser
  matchingPrecedence: 200
  priorityLevelConfiguration:
    name: leader-election
  rules:
  - resourceRules:
    - apiGroups:
      - coordination.k8s.io
      namespaces:
      - '*'
      resources:
      - leases
      verbs:
      - get
      - create
      - update
    subjects:
    - kind: ServiceAccount
      serviceAccount:
        name: sharing-affinity-operator
        namespace: {{ include "sharing-affinity.namespace" . }}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: sharing-affinity-operator
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  distinguisherMethod:
    type: ByUser
  matchingPrecedence: 900
  priorityLevelConfiguration:
    name: workload-high
  rules:
  - nonResourceRules:
    - nonResourceURLs:
      - '*'
      verbs:
      - '*'
    resourceRules:
    - apiGroups:
      - '*'
      clusterScope: true
      namespaces:
      - '*'
      resources:
      - '*'
      verbs:
      - '*'
    subjects:
    - kind: ServiceAccount
      serviceAccount:
        name: sharing-affinity-operator
        namespace: {{ include "sharing-affinity.namespace" . }}
---
{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sharing-affinity-operator
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  egress:
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
  - ports: {{- include "sharing-affinity.apiServerPorts" . | trim | nindent 4 }}
  ingress:
  - ports:
    - port: http
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-operator
  policyTypes:
  - Ingress
  - Egress
{{- end }}
