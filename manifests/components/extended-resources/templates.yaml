# A template decides which devices a pod gets, and how they are set up. So the operator's account may create only those
# of operator/sharing_affinity/api/sharing/extended_resources.py, whose name says all that they ask for, and delete no others.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-operator-templates
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  # The limit has to outlast the right: Argo CD deletes it last, and Flux leaves it.
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [resource.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, DELETE]
        resources: [resourceclaimtemplates]
        scope: "*"
  matchConditions:
    - name: is-the-operator
      expression: >-
        request.userInfo.username.matches('^system:serviceaccount:[^:]+:sharing-affinity-operator$')
  variables:
    - name: metadata
      expression: "dyn(request.operation == 'DELETE' ? oldObject : object).metadata"
    - name: parts
      expression: string(variables.metadata.name).split('.', 2)
    - name: isOurs
      expression: >-
        variables.metadata.name.matches('^extended(-[1-9][0-9]?)+[.]') &&
        variables.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'sharing-affinity-operator'
  validations:
    - expression: variables.isOurs
      reason: Forbidden
      message: the operator may create and delete only its own templates, with names such as extended-1.CLASS
    # Fields are allowed by name: a field that a later Kubernetes adds is refused.
    - expression: >-
        request.operation == 'DELETE' || !variables.isOurs || (
        size(object.spec.?metadata.?labels.orValue({})) + size(object.spec.?metadata.?annotations.orValue({})) == 0 &&
        dyn(object.spec.spec).all(field, field == 'devices') &&
        dyn(object.spec.spec.devices).all(field, field == 'requests') &&
        object.spec.spec.devices.requests.all(one, has(one.exactly) && one.exactly.deviceClassName == variables.parts[1] &&
          dyn(one.exactly).all(field, field in ['deviceClassName', 'allocationMode', 'count', 'capacity'])) &&
        variables.parts[0] == 'extended-' + object.spec.spec.devices.requests.map(one,
          string(one.exactly.?count.orValue(0))).join('-'))
      reason: Forbidden
      message: a template of the operator has nothing but the requests that its name lists, for the DeviceClass of its name
    - expression: >-
        request.operation == 'DELETE' || !variables.isOurs || (!has(variables.metadata.finalizers) &&
        variables.metadata.?ownerReferences.orValue([]).map(owner, owner.kind + ' ' + owner.name) ==
        ['DeviceClass ' + variables.parts[1]])
      reason: Forbidden
      message: a template of the operator is owned by its DeviceClass alone, and has no finalizer
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-operator-templates
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: sharing-affinity-operator-templates
  validationActions: [Deny]
