{{- /* Made by tools/chart.py from manifests/policies: change it there. */ -}}
{{- if .Values.policies.enabled }}
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: sharing-affinity-guard
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Ignore
  matchConditions:
  - expression: '[oldObject, object].all(claim, claim.?status.?reservedFor.orValue([]).exists(c, c.uid == ''sharing-affinity-guard'')) && object.status.reservedFor.size() > oldObject.status.reservedFor.size()'
    name: a-consumer-joins-the-guard
  - expression: object.status.?devices.orValue([]).all(device, !has(dyn(device).data))
    name: no-driver-has-written-data
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - resource.k8s.io
      apiVersions:
      - v1
      operations:
      - UPDATE
      resources:
      - resourceclaims/status
      scope: '*'
  mutations:
  - jsonPatch:
      expression: |-
        [JSONPatch{op: 'remove', path: '/status/reservedFor/' +

          string(object.status.reservedFor.map(c, string(c.uid)).indexOf('sharing-affinity-guard'))}]
    patchType: JSONPatch
  reinvocationPolicy: Never
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: sharing-affinity-replaced-claims
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Fail
  matchConditions:
  - expression: dyn(object.metadata).?creationTimestamp.orValue(null) == null && 'sharingaffinity.dev/allocation' in oldObject.metadata.?annotations.orValue({})
    name: a-manifest-replaces-a-record
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - resource.k8s.io
      apiVersions:
      - '*'
      operations:
      - UPDATE
      resources:
      - resourceclaims
      scope: '*'
  mutations:
  - applyConfiguration:
      expression: |-
        Object{metadata: Object.metadata{

          annotations: {
            'sharingaffinity.dev/allocation': string(oldObject.metadata.annotations['sharingaffinity.dev/allocation'])},
          finalizers: oldObject.metadata.?finalizers.orValue([]).filter(name,
            name == 'resource.kubernetes.io/delete-protection')}}
    patchType: ApplyConfiguration
  reinvocationPolicy: Never
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: sharing-affinity-restored-claims
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Fail
  matchConditions:
  - expression: '''sharingaffinity.dev/allocation'' in object.metadata.?annotations.orValue({})'
    name: has-a-record
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - resource.k8s.io
      apiVersions:
      - '*'
      operations:
      - CREATE
      resources:
      - resourceclaims
      scope: '*'
  mutations:
  - jsonPatch:
      expression: '[JSONPatch{op: ''remove'', path: ''/metadata/annotations/sharingaffinity.dev~1allocation''}]'
    patchType: JSONPatch
  reinvocationPolicy: Never
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: sharing-affinity-strategy-templates
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Fail
  matchConditions:
  - expression: '''sharingaffinity.dev/strategy'' in object.metadata.?labels.orValue({}) && !(''sharingaffinity.dev/strategy'' in object.spec.?metadata.?labels.orValue({}))'
    name: only-the-template-has-the-label
  - expression: oldObject == null || 'sharingaffinity.dev/strategy' in oldObject.spec.?metadata.?labels.orValue({})
    name: the-spec-can-have-it
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - resource.k8s.io
      apiVersions:
      - '*'
      operations:
      - CREATE
      - UPDATE
      resources:
      - resourceclaimtemplates
      scope: '*'
  mutations:
  - applyConfiguration:
      expression: |-
        Object{spec: Object.spec{metadata: Object.spec.metadata{labels: {

          'sharingaffinity.dev/strategy': string(object.metadata.labels['sharingaffinity.dev/strategy'])}}}}
    patchType: ApplyConfiguration
  reinvocationPolicy: Never
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-guard
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  policyName: sharing-affinity-guard
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-replaced-claims
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  policyName: sharing-affinity-replaced-claims
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-restored-claims
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  policyName: sharing-affinity-restored-claims
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-strategy-templates
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  policyName: sharing-affinity-strategy-templates
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-fence-allocations
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Ignore
  matchConditions:
  - expression: |-
      oldObject == null

        ? object.metadata.?labels[?'sharingaffinity.dev/probe'].hasValue() && request.?dryRun.orValue(false)
        : object.?status.?allocation.hasValue() && !oldObject.?status.?allocation.hasValue()
    name: is-an-allocation
  - expression: oldObject == null || !request.userInfo.username.matches('^system:serviceaccount:[^:]+:sharing-affinity-operator$') || !authorizer.group('resource.k8s.io').resource('resourceclaims').check('patch').allowed()
    name: is-another-user
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - resource.k8s.io
      apiVersions:
      - v1
      operations:
      - UPDATE
      resources:
      - resourceclaims/status
      scope: '*'
    - apiGroups:
      - resource.k8s.io
      apiVersions:
      - v1
      operations:
      - CREATE
      resources:
      - resourceclaims
      scope: '*'
  paramKind:
    apiVersion: resource.k8s.io/v1
    kind: DeviceClass
  validations:
  - expression: variables.refused.size() == 0 || variables.exempt || variables.verifies
    messageExpression: '''only the sharing-affinity operator allocates devices of driver '' + string(variables.refused[0].driver) + ''. For details run `kubectl sharing-affinity explain pod NAME`'''
    reason: Forbidden
  variables:
  - expression: {{ printf "'%s'" .Values.policies.exemptNamespaces | quote }}
    name: exemptNamespaces
  - expression: variables.exemptNamespaces.split(',').exists(n, n.trim() == request.namespace)
    name: exempt
  - expression: request.namespace.startsWith('sharing-affinity-verify-') && request.options.?fieldManager.orValue('') == 'sharing-affinity-verify'
    name: verifies
  - expression: |-
      oldObject == null

        ? dyn([{'driver': string(object.metadata.labels['sharingaffinity.dev/probe']), 'pool': '-'}])
        : dyn(object.status.allocation.?devices.?results.orValue([]).filter(r, !r.?adminAccess.orValue(false)))
    name: results
  - expression: params.metadata.annotations
    name: listed
  - expression: params.metadata.?ownerReferences.orValue([]).map(owner, owner.uid)
    name: owners
  - expression: |-
      variables.results.filter(r,

        variables.listed[?('owners.sharingaffinity.dev/' + r.driver)].orValue('').split(',').exists(uid,
          uid in variables.owners) &&
        !(r.pool in variables.listed[?('open-pools.sharingaffinity.dev/' + r.driver)].orValue('').split(',')))
    name: refused
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-fence-claims
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Fail
  matchConditions:
  - expression: dyn(object.spec).?devices.?requests.orValue(null) != null
    name: has-requests
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - resource.k8s.io
      apiVersions:
      - v1
      operations:
      - CREATE
      - UPDATE
      resources:
      - resourceclaims
      scope: '*'
  validations:
  - expression: |-
      variables.exempt || variables.unchanged || variables.requests.all(r, r.?tolerations.orValue([]).all(t,

        t.?key.orValue('') != 'sharingaffinity.dev/managed' || !(t.?effect.orValue('') in ['', 'NoSchedule'])))
    message: 'requests must not tolerate the taint sharingaffinity.dev/managed: only the sharing-affinity operator allocates devices with this taint'
    reason: Forbidden
  variables:
  - expression: {{ printf "'%s'" .Values.policies.exemptNamespaces | quote }}
    name: exemptNamespaces
  - expression: variables.exemptNamespaces.split(',').exists(n, n.trim() == request.namespace)
    name: exempt
  - expression: oldObject != null && oldObject.spec == object.spec
    name: unchanged
  - expression: |-
      object.spec.?devices.?requests.orValue([]).map(r,

        has(r.exactly) ? dyn([r.exactly]) : dyn(r.?firstAvailable.orValue([]))
      ).flatten().filter(r, !r.?adminAccess.orValue(false))
    name: requests
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-fence-templates
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Fail
  matchConditions:
  - expression: dyn(object.spec).spec.?devices.?requests.orValue(null) != null
    name: has-requests
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - resource.k8s.io
      apiVersions:
      - v1
      operations:
      - CREATE
      - UPDATE
      resources:
      - resourceclaimtemplates
      scope: '*'
  validations:
  - expression: |-
      variables.exempt || variables.unchanged || variables.requests.all(r, r.?tolerations.orValue([]).all(t,

        t.?key.orValue('') != 'sharingaffinity.dev/managed' || !(t.?effect.orValue('') in ['', 'NoSchedule'])))
    message: 'requests must not tolerate the taint sharingaffinity.dev/managed: only the sharing-affinity operator allocates devices with this taint'
    reason: Forbidden
  variables:
  - expression: {{ printf "'%s'" .Values.policies.exemptNamespaces | quote }}
    name: exemptNamespaces
  - expression: variables.exemptNamespaces.split(',').exists(n, n.trim() == request.namespace)
    name: exempt
  - expression: oldObject != null && oldObject.spec == object.spec
    name: unchanged
  - expression: |-
      object.spec.spec.?devices.?requests.orValue([]).map(r,

        has(r.exactly) ? dyn([r.exactly]) : dyn(r.?firstAvailable.orValue([]))
      ).flatten().filter(r, !r.?adminAccess.orValue(false))
    name: requests
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-fence-tolerations
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - resource.k8s.io
      apiVersions:
      - v1
      operations:
      - CREATE
      resources:
      - resourceclaims
      - resourceclaimtemplates
      scope: '*'
  paramKind:
    apiVersion: resource.k8s.io/v1
    kind: DeviceClass
  validations:
  - expression: variables.exempt || variables.refused.size() == 0
    messageExpression: '''requests for DeviceClass '' + variables.refused[0] + '' must not tolerate every taint: the class matches devices '' + ''that only the sharing-affinity operator allocates. Name the taints to tolerate'''
    reason: Forbidden
  variables:
  - expression: {{ printf "'%s'" .Values.policies.exemptNamespaces | quote }}
    name: exemptNamespaces
  - expression: variables.exemptNamespaces.split(',').exists(n, n.trim() == request.namespace)
    name: exempt
  - expression: '(request.kind.kind == ''ResourceClaimTemplate'' ? dyn(object).spec.spec : dyn(object).spec) .?devices.?requests.orValue(null)'
    name: listed
  - expression: |-
      (variables.listed == null ? [] : variables.listed).map(r,

        has(r.exactly) ? dyn([r.exactly]) : dyn(r.?firstAvailable.orValue([]))
      ).flatten().filter(r, !r.?adminAccess.orValue(false))
    name: requests
  - expression: params.metadata.annotations['sharingaffinity.dev/fenced-classes'].split(',')
    name: fencedClasses
  - expression: |-
      variables.requests.filter(r, r.?tolerations.orValue([]).exists(t,

        t.?key.orValue('') == '' && t.?effect.orValue('') in ['', 'NoSchedule'])
      ).map(r, r.deviceClassName).filter(name, name in variables.fencedClasses)
    name: refused
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-in-use
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) (fromJson `{"argocd.argoproj.io/sync-wave": "-1", "kustomize.toolkit.fluxcd.io/prune": "disabled"}`) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: NotIn
        values:
        - sharing-affinity-placeholders
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - ''
      - apps
      - rbac.authorization.k8s.io
      apiVersions:
      - v1
      operations:
      - DELETE
      resourceNames:
      - sharing-affinity-operator
      resources:
      - deployments
      - serviceaccounts
      - clusterroles
      - clusterrolebindings
      - roles
      - rolebindings
      scope: '*'
    - apiGroups:
      - ''
      apiVersions:
      - v1
      operations:
      - DELETE
      resourceNames:
      - {{ include "sharing-affinity.namespace" . }}
      resources:
      - namespaces
      scope: '*'
    - apiGroups:
      - apiextensions.k8s.io
      apiVersions:
      - v1
      operations:
      - DELETE
      resourceNames:
      - sharingaffinitydrivers.sharingaffinity.dev
      - sharingaffinitynodegroups.sharingaffinity.dev
      - sharingaffinitypools.sharingaffinity.dev
      - sharingaffinityslices.sharingaffinity.dev
      resources:
      - customresourcedefinitions
      scope: '*'
    - apiGroups:
      - ''
      apiVersions:
      - v1
      operations:
      - CREATE
      resourceNames:
      - sharing-affinity-uninstall
      resources:
      - configmaps
      scope: '*'
  paramKind:
    apiVersion: resource.k8s.io/v1
    kind: DeviceClass
  validations:
  - expression: size(variables.adopted) == 0
    messageExpression: '''without the operator, no pod would get a device of '' + variables.adopted.join('', '') + ''. First run `kubectl delete sharingaffinitydriver '' + variables.adopted.join('' '') + ''` (docs/tasks/uninstall.md). To keep the operator, apply its manifests again'''
    reason: Forbidden
  variables:
  - expression: params.metadata.?ownerReferences.orValue([]).filter(owner, owner.kind == 'SharingAffinityDriver') .map(owner, string(owner.name))
    name: adopted
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-keep-rules
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Fail
  matchConditions:
  - expression: oldObject.metadata.name == 'sharing-affinity-' + oldObject.spec.?deviceSelector.?driver.orValue('') && oldObject.spec.taint.key == 'sharingaffinity.dev/managed' && oldObject.spec.taint.effect == 'NoSchedule'
    name: is-a-fence
  - expression: oldObject.metadata.?annotations[?'sharingaffinity.dev/unprotected'].orValue('') != 'true'
    name: is-protected
  - expression: |-
      !request.userInfo.username.matches('^system:serviceaccount:[^:]+:sharing-affinity-operator$') && !(request.userInfo.username in [

        'system:serviceaccount:kube-system:generic-garbage-collector',
        'system:kube-controller-manager'])
    name: is-neither-operator-nor-garbage-collector
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - resource.k8s.io
      apiVersions:
      - '*'
      operations:
      - UPDATE
      - DELETE
      resources:
      - devicetaintrules
      scope: '*'
  validations:
  - expression: request.operation == 'UPDATE' && variables.sameTaint && variables.noNewOwner
    message: without this rule, kube-scheduler puts pods with different settings on one device. To renew the rule, set spec.taint.timeAdded to null. To turn sharing affinity off, follow docs/tasks/uninstall.md and delete the SharingAffinityDriver. To override this check, first annotate the rule with sharingaffinity.dev/unprotected=true
    reason: Forbidden
  variables:
  - expression: object.spec.?deviceSelector == oldObject.spec.?deviceSelector && object.spec.taint.key == oldObject.spec.taint.key && object.spec.taint.effect == oldObject.spec.taint.effect
    name: sameTaint
  - expression: object.metadata.?ownerReferences.orValue([]).all(o, o in oldObject.metadata.?ownerReferences.orValue([]))
    name: noNewOwner
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-operator-pods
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
  - expression: request.userInfo.username.matches('^system:serviceaccount:[^:]+:sharing-affinity-operator$')
    name: is-the-operator
  - expression: request.operation != 'DELETE' || request.namespace != 'sharing-affinity-placeholders'
    name: deletes-no-placeholder
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - ''
      apiVersions:
      - v1
      operations:
      - UPDATE
      - DELETE
      resources:
      - pods
      - pods/status
      scope: Namespaced
  validations:
  - expression: variables.isStatus || variables.hasClaims && (variables.controllers.exists(kind, kind in ['ReplicaSet', 'Deployment']) || 'sharingaffinity.dev/moving' in oldObject.metadata.?labels.orValue({}))
    message: the operator may change only the pods of Deployments that have ResourceClaims
    reason: Forbidden
  - expression: request.operation != 'DELETE'
    message: the operator may delete no pod
    reason: Forbidden
  - expression: request.operation == 'DELETE' || variables.isStatus || object.spec == oldObject.spec && variables.metadataIsAllowed
    message: the operator may change only the labels, annotations and owners that a move needs
    reason: Forbidden
  - expression: '!variables.isStatus || variables.metadataIsAllowed'
    message: through pods/status, the operator may change only its own labels and annotations
    reason: Forbidden
  - expression: |-
      !variables.isStatus || variables.statuses.all(status, status.all(field,

        variables.statuses[0][?field] == variables.statuses[1][?field] || field == 'conditions' ||
        field == 'nominatedNodeName' && object.status.?nominatedNodeName.orValue('') in ['', 'waking.sharingaffinity.invalid']))
    message: in the status of a pod, the operator may change only conditions, and the mark that wakes the pod
    reason: Forbidden
  - expression: |-
      !variables.isStatus || variables.conditionsOfOthers.all(conditions, conditions.all(c, variables.conditionsOfOthers.all(others,

        c in others || c.type == 'PodScheduled' &&
        others.exists(o, o.type == c.type && o.status == c.status && o.?reason == c.?reason))))
    message: the operator may change only its own conditions, and the message of PodScheduled
    reason: Forbidden
  variables:
  - expression: has(oldObject.spec.resourceClaims) || oldObject.?status.?extendedResourceClaimStatus.hasValue()
    name: hasClaims
  - expression: oldObject.metadata.?ownerReferences.orValue([]).filter(o, o.?controller.orValue(false)).map(o, string(o.kind))
    name: controllers
  - expression: request.?subResource.orValue('') == 'status'
    name: isStatus
  - expression: '[oldObject.metadata.?labels.orValue({}), object.metadata.?labels.orValue({})]'
    name: labels
  - expression: '[oldObject.metadata.?annotations.orValue({}), object.metadata.?annotations.orValue({})]'
    name: annotations
  - expression: '[dyn(oldObject.status), dyn(object.status)]'
    name: statuses
  - expression: variables.statuses.map(status, status.?conditions.orValue([]).filter(c, !c.type.startsWith('sharingaffinity.dev/')))
    name: conditionsOfOthers
  - expression: |-
      !variables.isStatus ? ['pod-template-hash', 'sharingaffinity.dev/moving'] : request.userInfo.username.split(':')[2] == request.namespace

        ? ['sharingaffinity.dev/waking', 'sharingaffinity.dev/leader'] : ['sharingaffinity.dev/waking']
    name: allowedLabels
  - expression: '[''controller.kubernetes.io/pod-deletion-cost''] + (!variables.isStatus ? [''sharingaffinity.dev/move''] : [''sharingaffinity.dev/keeps-node'', ''cluster-autoscaler.kubernetes.io/safe-to-evict'', ''karpenter.sh/do-not-disrupt''])'
    name: allowedAnnotations
  - expression: |-
      object.metadata.?finalizers == oldObject.metadata.?finalizers && (variables.labels[0] == variables.labels[1] || variables.labels.all(labels, labels.all(key,

        variables.labels[0][?key] == variables.labels[1][?key] || key in variables.allowedLabels))) &&
      (variables.annotations[0] == variables.annotations[1] || variables.annotations.all(annotations, annotations.all(key,

        variables.annotations[0][?key] == variables.annotations[1][?key] || key in variables.allowedAnnotations)))
    name: metadataIsAllowed
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-operator-rules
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
  - expression: request.userInfo.username.matches('^system:serviceaccount:[^:]+:sharing-affinity-operator$')
    name: is-the-operator
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - resource.k8s.io
      apiVersions:
      - '*'
      operations:
      - CREATE
      - UPDATE
      - DELETE
      resources:
      - devicetaintrules
      scope: '*'
  validations:
  - expression: |-
      request.operation != 'DELETE' && variables.driver != '' && object.metadata.name == 'sharing-affinity-' + variables.driver && !has(object.spec.deviceSelector.pool) && !has(object.spec.deviceSelector.device) && object.spec.taint.key == 'sharingaffinity.dev/managed' && object.spec.taint.effect == 'NoSchedule' && object.metadata.?ownerReferences.orValue([]).exists(o,

        o.kind == 'SharingAffinityDriver' && o.name == variables.driver)
    message: the operator may write only the DeviceTaintRule sharing-affinity-DRIVER of a SharingAffinityDriver, which taints the devices of this driver with sharingaffinity.dev/managed:NoSchedule
    reason: Forbidden
  variables:
  - expression: object.spec.?deviceSelector.?driver.orValue('')
    name: driver
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-record-claims
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Fail
  matchConditions:
  - expression: has(request.resource)
    name: is-a-request
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - resource.k8s.io
      apiVersions:
      - '*'
      operations:
      - CREATE
      - UPDATE
      resources:
      - resourceclaims
      - resourceclaims/status
      scope: '*'
  validations:
  - expression: |-
      variables.operator || (

        variables.after.all(k, !k.startsWith('sharingaffinity.dev/') ||
          (k in variables.before && variables.before[k] == variables.after[k])) &&
        variables.before.all(k, !k.startsWith('sharingaffinity.dev/') || k in variables.after))
    message: 'annotations sharingaffinity.dev/ on claims are written by the sharing-affinity operator alone. Keep them as they are stored: use kubectl apply, or replace the claim with a manifest that has no metadata.creationTimestamp'
    reason: Forbidden
  variables:
  - expression: request.userInfo.username.matches('^system:serviceaccount:[^:]+:sharing-affinity-operator$') && authorizer.group('resource.k8s.io').resource('resourceclaims').check('patch').allowed()
    name: operator
  - expression: 'oldObject != null && has(oldObject.metadata.annotations) ? oldObject.metadata.annotations : {}'
    name: before
  - expression: 'has(object.metadata.annotations) ? object.metadata.annotations : {}'
    name: after
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-record-templates
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - resource.k8s.io
      apiVersions:
      - '*'
      operations:
      - CREATE
      - UPDATE
      resources:
      - resourceclaimtemplates
      scope: '*'
  validations:
  - expression: variables.unchanged || variables.annotations.all(k, !k.startsWith('sharingaffinity.dev/'))
    message: annotations sharingaffinity.dev/ on claims are written by the operator; a template may not carry them
    reason: Forbidden
  variables:
  - expression: oldObject != null && oldObject.spec == object.spec
    name: unchanged
  - expression: 'has(object.spec.metadata) && has(object.spec.metadata.annotations) ? object.spec.metadata.annotations : {}'
    name: annotations
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-removal
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - sharingaffinity.dev
      apiVersions:
      - '*'
      operations:
      - UPDATE
      - DELETE
      resources:
      - sharingaffinitydrivers
      scope: '*'
  paramKind:
    apiVersion: resource.k8s.io/v1
    kind: DeviceClass
  validations:
  - expression: size(variables.removed) == 0
    messageExpression: '''this change removes '' + variables.removed.join('', '') + '', so pods that differ in it can share a device'''
  - expression: request.operation == 'UPDATE' || variables.keepsRule
    message: when a SharingAffinityDriver is deleted, kube-scheduler puts waiting pods on devices with other settings. docs/tasks/uninstall.md has a safe order. To replace a SharingAffinityDriver, delete it with --cascade=orphan
  variables:
  - expression: request.options.?propagationPolicy.orValue('') == 'Orphan'
    name: keepsRule
  - expression: 'request.operation != ''UPDATE'' ? [[], []] : [dyn(oldObject), dyn(object)].map(one, one.spec.sharingAffinity.filter(e, !e.?preferred.orValue(false)).map(e, ''key '' + string(e.name)) + (has(one.spec.shareWithin) ? [''shareWithin''] : []))'
    name: locks
  - expression: variables.locks[0].filter(name, !(name in variables.locks[1]))
    name: removed
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-strategy
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
    - apiGroups:
      - resource.k8s.io
      apiVersions:
      - v1
      operations:
      - CREATE
      - UPDATE
      resources:
      - resourceclaims
      - resourceclaimtemplates
      scope: '*'
  validations:
  - expression: variables.unchanged || variables.strategy in ['CanSetLock', 'NeverSetLock']
    messageExpression: '''the label sharingaffinity.dev/strategy has the unknown value "'' + string(variables.strategy) + ''"; use NeverSetLock or CanSetLock'''
  - expression: variables.unchanged || (oldObject == null && !variables.own.hasValue()) || variables.own.orValue('CanSetLock') == variables.strategy
    messageExpression: '''the claims of this template have the strategy '' + string(variables.strategy) + '', and its spec is immutable; to change the label sharingaffinity.dev/strategy, recreate the template with one value'''
  variables:
  - expression: object.metadata.?labels[?'sharingaffinity.dev/strategy']
    name: own
  - expression: oldObject != null && oldObject.metadata.?labels[?'sharingaffinity.dev/strategy'] == variables.own
    name: unchanged
  - expression: '(request.kind.kind == ''ResourceClaim'' ? variables.own : dyn(object.spec).?metadata.?labels[?''sharingaffinity.dev/strategy'']) .orValue(oldObject == null ? variables.own.orValue(''CanSetLock'') : ''CanSetLock'')'
    name: strategy
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-fence-allocations
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  paramRef:
    parameterNotFoundAction: Allow
    selector:
      matchLabels:
        sharingaffinity.dev/parameter: fence
  policyName: sharing-affinity-fence-allocations
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-fence-claims
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  policyName: sharing-affinity-fence-claims
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-fence-templates
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  policyName: sharing-affinity-fence-templates
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-fence-tolerations
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  paramRef:
    parameterNotFoundAction: Allow
    selector:
      matchLabels:
        sharingaffinity.dev/parameter: fence
  policyName: sharing-affinity-fence-tolerations
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-in-use
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) (fromJson `{"argocd.argoproj.io/sync-wave": "-1", "kustomize.toolkit.fluxcd.io/prune": "disabled"}`) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  paramRef:
    parameterNotFoundAction: Allow
    selector:
      matchLabels:
        sharingaffinity.dev/parameter: fence
  policyName: sharing-affinity-in-use
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-keep-rules
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  policyName: sharing-affinity-keep-rules
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-operator-pods
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) (fromJson `{"argocd.argoproj.io/sync-wave": "-1", "kustomize.toolkit.fluxcd.io/prune": "disabled"}`) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  policyName: sharing-affinity-operator-pods
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-operator-rules
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) (fromJson `{"argocd.argoproj.io/sync-wave": "-1", "kustomize.toolkit.fluxcd.io/prune": "disabled"}`) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  policyName: sharing-affinity-operator-rules
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-record-claims
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  policyName: sharing-affinity-record-claims
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-record-templates
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  policyName: sharing-affinity-record-templates
  validationActions:
  - Deny
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-removal
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  paramRef:
    parameterNotFoundAction: Allow
    selector:
      matchLabels:
        sharingaffinity.dev/parameter: fence
  policyName: sharing-affinity-removal
  validationActions:
  - Warn
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-strategy
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  policyName: sharing-affinity-strategy
  validationActions:
  - Deny
{{- end }}
