# To move a pod, the operator changes its labels, annotations and owners, and later deletes it. RBAC can grant that only
# for all pods and all their fields. So this policy limits the operator's account to what a move needs.
#
# The operator asks for no right to evict, because a policy does not see the pod of an eviction.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-operator-pods
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE, DELETE]
        resources: [pods]
        scope: Namespaced
  matchConditions:
    - name: is-the-operator
      expression: >-
        request.userInfo.username.matches('^system:serviceaccount:[^:]+:sharing-affinity-operator$')
    - name: deletes-no-placeholder
      expression: request.operation != 'DELETE' || request.namespace != 'sharing-affinity-placeholders'
  variables:
    - name: hasClaims
      expression: has(oldObject.spec.resourceClaims) || oldObject.?status.?extendedResourceClaimStatus.hasValue()
    - name: controllers
      expression: >-
        oldObject.metadata.?ownerReferences.orValue([]).filter(o, o.?controller.orValue(false)).map(o, string(o.kind))
    - name: labels
      expression: "[oldObject.metadata.?labels.orValue({}), object.metadata.?labels.orValue({})]"
    - name: annotations
      expression: "[oldObject.metadata.?annotations.orValue({}), object.metadata.?annotations.orValue({})]"
  validations:
    # A pod that 0.7.0 has released has no controller.
    - expression: >-
        variables.hasClaims && (variables.controllers.exists(kind, kind in ['ReplicaSet', 'Deployment']) ||
        'sharingaffinity.dev/moving' in oldObject.metadata.?labels.orValue({}))
      reason: Forbidden
      message: the operator may change and delete only the pods of Deployments that have ResourceClaims
    - expression: request.operation != 'DELETE' || variables.controllers == ['Deployment']
      reason: Forbidden
      message: the operator may delete only a pod that it has released from its ReplicaSet
    - expression: >-
        request.operation == 'DELETE' || (
        object.spec == oldObject.spec &&
        object.metadata.?finalizers == oldObject.metadata.?finalizers &&
        variables.labels.all(labels, labels.all(key,
          key in ['pod-template-hash', 'sharingaffinity.dev/moving'] ||
          variables.labels[0][?key] == variables.labels[1][?key])) &&
        variables.annotations.all(annotations, annotations.all(key,
          key in ['sharingaffinity.dev/move', 'controller.kubernetes.io/pod-deletion-cost'] ||
          variables.annotations[0][?key] == variables.annotations[1][?key])))
      reason: Forbidden
      message: the operator may change only the labels, annotations and owners that a move needs
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-operator-pods
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-operator-pods
  validationActions: [Deny]
