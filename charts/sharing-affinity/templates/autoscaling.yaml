{{- /* Made by tools/chart.py from manifests/components/autoscaling: change it there. */ -}}
{{- if (.Values.autoscaling).enabled }}
apiVersion: v1
kind: Namespace
metadata:
  name: sharing-affinity-placeholders
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/component": "placeholders", "app.kubernetes.io/part-of": "sharing-affinity", "istio-injection": "disabled", "pod-security.kubernetes.io/enforce": "restricted", "pod-security.kubernetes.io/warn": "restricted"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) (fromJson `{"linkerd.io/inject": "disabled", "openshift.io/node-selector": ""}`) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: sharing-affinity-operator
  namespace: sharing-affinity-placeholders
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
  - create
  - delete
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: sharing-affinity-operator
  namespace: sharing-affinity-placeholders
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
apiVersion: scheduling.k8s.io/v1
description: Placeholder pods of SharingAffinityNodeGroups. They give way to other pods and preempt none.
kind: PriorityClass
metadata:
  name: sharing-affinity-placeholder
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
preemptionPolicy: Never
value: -1
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-pause-pods
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) (fromJson `{"argocd.argoproj.io/sync-wave": "-1", "kustomize.toolkit.fluxcd.io/prune": "disabled"}`) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Fail
  matchConditions:
  - expression: request.operation == 'CREATE' || request.?subResource.orValue('') == 'ephemeralcontainers' || object.spec.containers.map(c, c.image) != oldObject.spec.containers.map(c, c.image) || object.spec.?initContainers.orValue([]).map(c, c.image) != oldObject.spec.?initContainers.orValue([]).map(c, c.image)
    name: changes-what-runs
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: sharing-affinity-placeholders
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - ''
      apiVersions:
      - v1
      operations:
      - CREATE
      - UPDATE
      resources:
      - pods
      - pods/ephemeralcontainers
      scope: Namespaced
  validations:
  - expression: size(object.spec.containers) == 1
    message: a placeholder has one container. Turn the injection of sidecars off for this namespace
    reason: Forbidden
  - expression: variables.container.image == variables.image
    messageExpression: '''a placeholder has the image '' + variables.image + '', not '' + variables.container.image + ''. docs/tasks/autoscaling.md says how to choose another one'''
    reason: Forbidden
  - expression: size(variables.otherPodFields) == 0
    messageExpression: '''a placeholder has no '' + variables.otherPodFields.map(field, ''spec.'' + field).sort().join('', '') + ''. If a webhook adds this, exempt this namespace from it'''
    reason: Forbidden
  - expression: size(variables.otherContainerFields) == 0
    messageExpression: '''the container of a placeholder has no '' + variables.otherContainerFields.map(field, string(field)).sort().join('', '') + ''. If a webhook adds this, exempt this namespace from it'''
    reason: Forbidden
  - expression: '!object.spec.?automountServiceAccountToken.orValue(true) && object.spec.?serviceAccountName.orValue(''default'') == ''default'''
    message: a placeholder has the ServiceAccount default, and no token
    reason: Forbidden
  - expression: '!variables.container.?securityContext.?allowPrivilegeEscalation.orValue(true) && !variables.container.?securityContext.?capabilities.?add.hasValue()'
    message: a placeholder has no privileges
    reason: Forbidden
  - expression: object.spec.?priorityClassName.orValue('') == 'sharing-affinity-placeholder'
    message: a placeholder has the PriorityClass sharing-affinity-placeholder
    reason: Forbidden
  - expression: '!object.spec.?affinity.?podAffinity.hasValue() && !variables.antiAffinity.?preferredDuringSchedulingIgnoredDuringExecution.hasValue() && variables.antiAffinity.?requiredDuringSchedulingIgnoredDuringExecution.orValue([]).all(term, !has(term.namespaces) && !has(term.namespaceSelector))'
    message: a placeholder has no pod affinity, and only a required anti-affinity within its own namespace
    reason: Forbidden
  - expression: object.metadata.?labels[?'sharingaffinity.dev/placeholder'].orValue('') in ['keep', 'ask', 'block'] && size(object.metadata.?ownerReferences.orValue([])) == 1 && object.metadata.ownerReferences.all(owner, owner.kind == 'SharingAffinityNodeGroup' && owner.name == object.metadata.?labels[?'sharingaffinity.dev/node-group'].orValue(''))
    message: a placeholder is owned by its SharingAffinityNodeGroup alone, and has the labels of its group and role
    reason: Forbidden
  variables:
  - expression: {{ printf "'%s'" (.Values.autoscaling.image | default `registry.k8s.io/pause:3.10`) | quote }}
    name: image
  - expression: object.spec.containers[0]
    name: container
  - expression: dyn(object.spec).filter(field, !(field in [ 'containers', 'priorityClassName', 'terminationGracePeriodSeconds', 'automountServiceAccountToken', 'enableServiceLinks', 'securityContext', 'nodeName', 'nodeSelector', 'tolerations', 'affinity', 'restartPolicy', 'dnsPolicy', 'schedulerName', 'serviceAccountName', 'serviceAccount', 'priority', 'preemptionPolicy', 'imagePullSecrets', 'dnsConfig', 'topologySpreadConstraints', 'schedulingGates', 'os']))
    name: otherPodFields
  - expression: dyn(variables.container).filter(field, !(field in [ 'name', 'image', 'resources', 'securityContext', 'imagePullPolicy', 'terminationMessagePath', 'terminationMessagePolicy', 'resizePolicy']))
    name: otherContainerFields
  - expression: dyn(object.spec).?affinity.?podAntiAffinity.orValue({})
    name: antiAffinity
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-pause-pods
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) (fromJson `{"argocd.argoproj.io/sync-wave": "-1", "kustomize.toolkit.fluxcd.io/prune": "disabled"}`) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  policyName: sharing-affinity-pause-pods
  validationActions:
  - Deny
{{- end }}
