# The operator reads the label sharingaffinity.dev/strategy on claims. kube-controller-manager gives a claim the labels in
# spec.metadata of its template, so the first policy copies the label there from the template's own metadata.
#
# The spec of a template is immutable. An update gets the copy only if the stored spec has it, so that `kubectl replace`
# with the original manifest works. Other templates must not match, because a mutation rewrites the bytes of opaque
# parameters.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: sharing-affinity-strategy-templates
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  failurePolicy: Fail
  reinvocationPolicy: Never
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [resource.k8s.io]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE]
        resources: [resourceclaimtemplates]
        scope: "*"
  matchConditions:
    - name: only-the-template-has-the-label
      expression: >-
        'sharingaffinity.dev/strategy' in object.metadata.?labels.orValue({}) &&
        !('sharingaffinity.dev/strategy' in object.spec.?metadata.?labels.orValue({}))
    - name: the-spec-can-have-it
      expression: oldObject == null || 'sharingaffinity.dev/strategy' in oldObject.spec.?metadata.?labels.orValue({})
  mutations:
    - patchType: ApplyConfiguration
      applyConfiguration:
        expression: >-
          Object{spec: Object.spec{metadata: Object.spec.metadata{labels: {
            'sharingaffinity.dev/strategy': string(object.metadata.labels['sharingaffinity.dev/strategy'])}}}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-strategy-templates
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-strategy-templates
---
# Refuses a label that would not do what it says. An update that leaves the label alone is never refused.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-strategy
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [resource.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [resourceclaims, resourceclaimtemplates]
        scope: "*"
  variables:
    - name: own
      expression: object.metadata.?labels[?'sharingaffinity.dev/strategy']
    - name: unchanged
      expression: oldObject != null && oldObject.metadata.?labels[?'sharingaffinity.dev/strategy'] == variables.own
    # The strategy of the claim, or of the claims of the template.
    - name: strategy
      expression: >-
        (request.kind.kind == 'ResourceClaim' ? variables.own : dyn(object.spec).?metadata.?labels[?'sharingaffinity.dev/strategy'])
        .orValue(oldObject == null ? variables.own.orValue('CanSetLock') : 'CanSetLock')
  validations:
    - expression: variables.unchanged || variables.strategy in ['CanSetLock', 'NeverSetLock']
      messageExpression: >-
        'the label sharingaffinity.dev/strategy has the unknown value "' + string(variables.strategy) +
        '"; use NeverSetLock or CanSetLock'
    - expression: >-
        variables.unchanged || (oldObject == null && !variables.own.hasValue()) ||
        variables.own.orValue('CanSetLock') == variables.strategy
      messageExpression: >-
        'the claims of this template have the strategy ' + string(variables.strategy) +
        ', and its spec is immutable; to change the label sharingaffinity.dev/strategy, recreate the template with one value'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-strategy
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-strategy
  validationActions: [Deny]
