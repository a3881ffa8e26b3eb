{{- /*
While a driver is adopted, the policy sharing-affinity-in-use refuses this hook, so `helm uninstall` deletes nothing.
Helm would still mark the release as being uninstalled, and then refuse to upgrade it. The policy here prevents that.
*/ -}}
{{- if .Values.policies.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: sharing-affinity-uninstall
  namespace: {{ include "sharing-affinity.namespace" . }}
  annotations:
    helm.sh/hook: pre-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-helm-release
  labels:
    {{- mergeOverwrite (dict) (.Values.commonLabels | default dict) (dict "app.kubernetes.io/part-of" "sharing-affinity") | toYaml | nindent 4 }}
spec:
  failurePolicy: Ignore
  paramKind:
    apiVersion: resource.k8s.io/v1
    kind: DeviceClass
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
    objectSelector:
      matchLabels:
        owner: helm
        name: {{ .Release.Name | quote }}
        status: uninstalling
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [secrets, configmaps]
        scope: "*"
  validations:
    - expression: "!params.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == 'SharingAffinityDriver')"
      message: the release stays installed while a driver is adopted
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-helm-release
  labels:
    {{- mergeOverwrite (dict) (.Values.commonLabels | default dict) (dict "app.kubernetes.io/part-of" "sharing-affinity") | toYaml | nindent 4 }}
spec:
  policyName: sharing-affinity-helm-release
  paramRef:
    selector:
      matchLabels:
        sharingaffinity.dev/parameter: fence
    parameterNotFoundAction: Allow
  validationActions: [Deny]
{{- end }}
