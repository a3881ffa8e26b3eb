{{- /* Made by tools/chart.py from manifests/webhook: change it there. */ -}}
{{- if .Values.webhook.enabled }}
{{- if and .Values.webhook.priorityClassName (dig "enabled" true (.Values.resourceQuota | default dict)) }}
apiVersion: v1
kind: ResourceQuota
metadata:
  name: sharing-affinity-webhook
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
      - {{ quote .Values.webhook.priorityClassName }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: sharing-affinity-webhook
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
  name: sharing-affinity-webhook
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
  - ''
  resourceNames:
  - sharing-affinity-webhook
  resources:
  - secrets
  verbs:
  - get
  - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-webhook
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
  verbs:
  - list
  - watch
- apiGroups:
  - admissionregistration.k8s.io
  resourceNames:
  - sharing-affinity
  resources:
  - validatingwebhookconfigurations
  verbs:
  - get
  - patch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: sharing-affinity-webhook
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
  name: sharing-affinity-webhook
subjects:
- kind: ServiceAccount
  name: sharing-affinity-webhook
  namespace: {{ include "sharing-affinity.namespace" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: sharing-affinity-webhook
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
  name: sharing-affinity-webhook
subjects:
- kind: ServiceAccount
  name: sharing-affinity-webhook
  namespace: {{ include "sharing-affinity.namespace" . }}
---
apiVersion: v1
kind: Secret
metadata:
  name: sharing-affinity-webhook
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
type: Opaque
---
apiVersion: v1
kind: Service
metadata:
  name: sharing-affinity-webhook
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/name": "sharing-affinity-webhook", "app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  ports:
  - name: admission
    port: 443
    targetPort: admission
  selector:
    app.kubernetes.io/name: sharing-affinity-webhook
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sharing-affinity-webhook
  namespace: {{ include "sharing-affinity.namespace" . }}
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/name": "sharing-affinity-webhook", "app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  replicas: {{ .Values.webhook.replicas }}
  selector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-webhook
  template:
    metadata:
      {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (.Values.webhook.podLabels | default dict) (fromJson `{"app.kubernetes.io/name": "sharing-affinity-webhook", "app.kubernetes.io/part-of": "sharing-affinity"}`) }}
      labels:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) (.Values.webhook.podAnnotations | default dict) }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      containers:
      - args: {{- include "sharing-affinity.webhookArgs" . | nindent 8 }}
        image: {{ include "sharing-affinity.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
        name: webhook
        ports:
        - containerPort: 9443
          name: admission
        - containerPort: 8080
          name: http
        readinessProbe:
          httpGet:
            path: /readyz
            port: http
          periodSeconds: 5
          timeoutSeconds: 5
        resources: {{- toYaml .Values.webhook.resources | nindent 10 }}
        securityContext: {{- mergeOverwrite (dict) (fromJson `{"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": true}`) (.Values.webhook.securityContext | default dict) | toYaml | nindent 10 }}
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
      priorityClassName: {{ .Values.webhook.priorityClassName }}
      securityContext: {{- mergeOverwrite (dict) (fromJson `{"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}}`) (.Values.webhook.podSecurityContext | default dict) | toYaml | nindent 8 }}
      serviceAccountName: sharing-affinity-webhook
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: sharing-affinity-webhook
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir:
          medium: Memory
          sizeLimit: 16Mi
        name: tmp
      {{- with .Values.webhook.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.webhook.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.webhook.affinity }}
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
  name: sharing-affinity-webhook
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
      app.kubernetes.io/name: sharing-affinity-webhook
  unhealthyPodEvictionPolicy: AlwaysAllow
---
{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sharing-affinity-webhook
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
    - port: admission
      protocol: TCP
  - ports:
    - port: http
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-webhook
  policyTypes:
  - Ingress
  - Egress
{{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: sharing-affinity
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
webhooks:
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: sharing-affinity-webhook
      namespace: {{ include "sharing-affinity.namespace" . }}
      path: /slices
      port: 443
  failurePolicy: Ignore
  matchPolicy: Equivalent
  name: slices.webhook.sharingaffinity.dev
  rules:
  - apiGroups:
    - sharingaffinity.dev
    apiVersions:
    - v1alpha1
    operations:
    - CREATE
    - UPDATE
    resources:
    - sharingaffinityslices
    scope: Cluster
  sideEffects: None
  timeoutSeconds: 5
- admissionReviewVersions:
  - v1
  clientConfig:
    service:
      name: sharing-affinity-webhook
      namespace: {{ include "sharing-affinity.namespace" . }}
      path: /drivers
      port: 443
  failurePolicy: Ignore
  matchPolicy: Equivalent
  name: drivers.webhook.sharingaffinity.dev
  rules:
  - apiGroups:
    - sharingaffinity.dev
    apiVersions:
    - v1alpha1
    operations:
    - CREATE
    - UPDATE
    resources:
    - sharingaffinitydrivers
    scope: Cluster
  sideEffects: None
  timeoutSeconds: 5
{{- end }}
