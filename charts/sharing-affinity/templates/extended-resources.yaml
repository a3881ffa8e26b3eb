{{- /* Made by tools/chart.py from manifests/components/extended-resources: change it there. */ -}}
{{- if (.Values.extendedResources).enabled }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: sharing-affinity-extended-resources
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
  - resourceclaimtemplates
  verbs:
  - get
  - create
  - delete
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: sharing-affinity-extended-resources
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
  name: sharing-affinity-extended-resources
subjects:
- kind: ServiceAccount
  name: sharing-affinity-operator
  namespace: {{ include "sharing-affinity.namespace" . }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: sharing-affinity-extended-resources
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
  - expression: request.operation == 'UPDATE' || !has(object.spec.nodeName)
    name: is-scheduled
  - expression: |-
      request.operation == 'CREATE' &&

        !object.?status.?message.orValue('').contains('[convert ' + params.metadata.name + ']') ||
      (object.spec.containers + object.spec.?initContainers.orValue([])).exists(container,

        container.?resources.?requests.orValue({}).exists(resource,
          resource == params.spec.?extendedResourceName.orValue('') ||
          resource == 'deviceclass.resource.kubernetes.io/' + params.metadata.name))
    name: is-unmarked-or-names-a-resource-of-the-class
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
      - key: sharingaffinity.dev/extended-resources
        operator: NotIn
        values:
        - keep
    objectSelector:
      matchExpressions:
      - key: sharingaffinity.dev/extended-resources
        operator: NotIn
        values:
        - keep
      - key: sharingaffinity.dev/placeholder
        operator: DoesNotExist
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
      - pods/resize
      scope: Namespaced
  mutations:
  - jsonPatch:
      expression: |-
        request.operation == 'CREATE' && !variables.marks.contains(variables.mark) ?

          [JSONPatch{op: 'add', path: '/status/message', value: variables.marks + variables.mark}] :
        !variables.applies ? [] : variables.removals.map(path, JSONPatch{op: 'remove', path: path}) + (request.operation == 'UPDATE' || size(variables.requestStarts) == 0 ? [] :

          (size(variables.entries) > 0 ? [] : [JSONPatch{op: 'add', path: '/spec/resourceClaims', value: []}]) +
          [JSONPatch{op: 'add', path: '/spec/resourceClaims/-',
            value: {'name': variables.entry, 'resourceClaimTemplateName': variables.template}}] +
          variables.uses.transformList(i, numbers, size(numbers) > 0,
            (has(variables.containers[i].resources.claims) ? [] :
              [JSONPatch{op: 'add', path: variables.paths[i] + 'claims', value: []}]) +
            numbers.map(n, JSONPatch{op: 'add', path: variables.paths[i] + 'claims/-',
              value: {'name': variables.entry, 'request': 'request-' + string(n)}})).flatten())
    patchType: JSONPatch
  paramKind:
    apiVersion: resource.k8s.io/v1
    kind: DeviceClass
  reinvocationPolicy: IfNeeded
  variables:
  - expression: string(params.metadata.name)
    name: deviceClass
  - expression: '''[convert '' + variables.deviceClass + '']'''
    name: mark
  - expression: string(object.?status.?message.orValue(''))
    name: marks
  - expression: '(has(params.spec.extendedResourceName) ? [string(params.spec.extendedResourceName)] : []) + [''deviceclass.resource.kubernetes.io/'' + variables.deviceClass]'
    name: resources
  - expression: dyn(object.spec).?initContainers.orValue([])
    name: initContainers
  - expression: variables.initContainers + dyn(object.spec).containers
    name: containers
  - expression: lists.range(size(variables.initContainers)).map(i, '/spec/initContainers/%d/resources/'.format([i])) + lists.range(size(object.spec.containers)).map(i, '/spec/containers/%d/resources/'.format([i]))
    name: paths
  - expression: dyn(object.spec).?resourceClaims.orValue([])
    name: entries
  - expression: |-
      variables.resources.map(resource, variables.containers.map(container,

        quantity(string(container.?resources.?requests[?resource].orValue('0'))).asInteger()))
    name: amounts
  - expression: |-
      variables.resources.all(r, resource, variables.amounts[r].all(i, amount, amount == 0 || amount > 0 &&

        variables.containers[i].resources.?limits[?resource]
          .optMap(limit, quantity(string(limit)).compareTo(quantity(string(amount)))).orValue(1)
        in (r == size(variables.resources) - 1 ? [0, 1] : [0])))
    name: isValid
  - expression: |-
      variables.containers.map(container, ([0] + container.?resources.?claims.orValue([]).map(claim,

        variables.entries.map(entry, entry.name == claim.name &&
          entry.?resourceClaimTemplateName.orValue('').matches('^extended(-[1-9][0-9]?)+[.]') &&
          entry.resourceClaimTemplateName.split('.', 2)[1] == variables.deviceClass,
          entry.resourceClaimTemplateName.split('.', 2)[0].split('-').transformList(n, count,
            n > 0 && claim.?request.orValue('') in ['', 'request-' + string(n - 1)], int(count))).flatten()).flatten()).sum())
    name: held
  - expression: |-
      variables.amounts.map(row, row.transformList(i, amount,

        request.operation == 'CREATE' && variables.held[i] > 0 ? 0 : amount))
    name: needs
  - expression: |-
      variables.needs.map(row, row.transformList(i, amount,

        i >= size(variables.initContainers) || variables.containers[i].?restartPolicy.orValue('') == 'Always' ? amount : 0))
    name: owned
  - expression: |-
      variables.owned.transformList(r, row, row + [([0] + variables.needs[r].transformList(i, amount,

        amount - row.slice(i, size(row)).sum())).max()]).flatten()
    name: line
  - expression: variables.line.transformList(place, count, variables.line.slice(0, place).sum())
    name: starts
  - expression: variables.line.transformList(place, count, count > 0, variables.starts[place])
    name: requestStarts
  - expression: '''extended-'' + variables.line.filter(count, count > 0).map(count, string(count)).join(''-'') + ''.'' + variables.deviceClass'
    name: template
  - expression: |-
      lists.range(size(variables.entries) + 1).map(n, 'extended-' + string(n))

        .filter(name, !variables.entries.exists(entry, entry.name == name))[0]
    name: entry
  - expression: |-
      lists.range(size(variables.containers)).map(i, variables.needs.transformList(r, row, row[i] > 0,

        variables.requestStarts.transformList(n, start,
          start - variables.starts[r * (size(row) + 1) + i] in lists.range(row[i]), n)).flatten())
    name: uses
  - expression: |-
      lists.range(size(variables.containers)).map(i,

        variables.resources.transformList(r, resource, variables.amounts[r][i] > 0, resource))
    name: asked
  - expression: |-
      variables.asked.transformList(i, names, size(names) > 0,

        ['requests', 'limits'].map(side, side in variables.containers[i].resources,
          variables.containers[i].resources[side].all(name, name in names) ? [variables.paths[i] + side] :
          names.map(name, name in variables.containers[i].resources[side],
            variables.paths[i] + side + '/' + name.replace('/', '~1'))).flatten()).flatten()
    name: removals
  - expression: lists.range(size(variables.containers)).map(i, variables.amounts.map(row, row[i]).sum())
    name: totals
  - expression: |-
      variables.totals.all(i, total, total in [0, variables.held[i]] || total < variables.held[i] &&

        variables.entries.exists(entry, entry.?resourceClaimTemplateName.orValue('') == variables.template)) &&
      (oldObject.spec.containers + oldObject.spec.?initContainers.orValue([])).all(container,

        variables.resources.all(resource, string(container.?resources.?requests[?resource].orValue('0')) == '0'))
    name: isRepeated
  - expression: variables.isValid && variables.line.sum() <= 32 && size(variables.template) <= 253 && (request.operation == 'CREATE' || variables.isRepeated)
    name: applies
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-extended-resources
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
        sharingaffinity.dev/extended-resources: convert
  policyName: sharing-affinity-extended-resources
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-operator-templates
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
      - v1
      operations:
      - CREATE
      - DELETE
      resources:
      - resourceclaimtemplates
      scope: '*'
  validations:
  - expression: variables.isOurs
    message: the operator may create and delete only its own templates, with names such as extended-1.CLASS
    reason: Forbidden
  - expression: |-
      request.operation == 'DELETE' || !variables.isOurs || ( size(object.spec.?metadata.?labels.orValue({})) + size(object.spec.?metadata.?annotations.orValue({})) == 0 && dyn(object.spec.spec).all(field, field == 'devices') && dyn(object.spec.spec.devices).all(field, field == 'requests') && object.spec.spec.devices.requests.all(one, has(one.exactly) && one.exactly.deviceClassName == variables.parts[1] &&

        dyn(one.exactly).all(field, field in ['deviceClassName', 'allocationMode', 'count', 'capacity'])) &&
      variables.parts[0] == 'extended-' + object.spec.spec.devices.requests.map(one,

        string(one.exactly.?count.orValue(0))).join('-'))
    message: a template of the operator has nothing but the requests that its name lists, for the DeviceClass of its name
    reason: Forbidden
  - expression: request.operation == 'DELETE' || !variables.isOurs || (!has(variables.metadata.finalizers) && variables.metadata.?ownerReferences.orValue([]).map(owner, owner.kind + ' ' + owner.name) == ['DeviceClass ' + variables.parts[1]])
    message: a template of the operator is owned by its DeviceClass alone, and has no finalizer
    reason: Forbidden
  variables:
  - expression: 'dyn(request.operation == ''DELETE'' ? oldObject : object).metadata'
    name: metadata
  - expression: string(variables.metadata.name).split('.', 2)
    name: parts
  - expression: variables.metadata.name.matches('^extended(-[1-9][0-9]?)+[.]') && variables.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'sharing-affinity-operator'
    name: isOurs
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-operator-templates
  {{- with mergeOverwrite (dict) (.Values.commonLabels | default dict) (fromJson `{"app.kubernetes.io/part-of": "sharing-affinity"}`) }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with mergeOverwrite (dict) (.Values.commonAnnotations | default dict) (fromJson `{"argocd.argoproj.io/sync-wave": "-1", "kustomize.toolkit.fluxcd.io/prune": "disabled"}`) }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  policyName: sharing-affinity-operator-templates
  validationActions:
  - Deny
{{- end }}
