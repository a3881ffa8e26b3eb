# RBAC can grant a write only for all pods and all their fields. So this policy limits the operator's account:
#
# * To move a pod, the operator changes its labels, annotations and owners. It may delete none. Its role has that verb
#   only because OwnerReferencesPermissionEnforcement demands it for a change of owners.
# * Through pods/status, the operator writes its own conditions, labels and annotations. That subresource could also
#   change the fields by which this policy knows a pod that may move, and those by which Services and controllers do.
#
# A policy does not see the pod of an eviction, so it cannot limit the right to evict.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-operator-pods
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
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE, DELETE]
        resources: [pods, pods/status]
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
    - name: isStatus
      expression: request.?subResource.orValue('') == 'status'
    # Each list has the old and the new value.
    - name: labels
      expression: "[oldObject.metadata.?labels.orValue({}), object.metadata.?labels.orValue({})]"
    - name: annotations
      expression: "[oldObject.metadata.?annotations.orValue({}), object.metadata.?annotations.orValue({})]"
    - name: statuses
      expression: "[dyn(oldObject.status), dyn(object.status)]"
    - name: conditionsOfOthers
      expression: >-
        variables.statuses.map(status, status.?conditions.orValue([]).filter(c, !c.type.startsWith('sharingaffinity.dev/')))
    # The operator's own pods are in the namespace of its account.
    - name: allowedLabels
      expression: >-
        !variables.isStatus ? ['pod-template-hash', 'sharingaffinity.dev/moving'] :
        request.userInfo.username.split(':')[2] == request.namespace
          ? ['sharingaffinity.dev/waking', 'sharingaffinity.dev/leader'] : ['sharingaffinity.dev/waking']
    - name: allowedAnnotations
      expression: >-
        ['controller.kubernetes.io/pod-deletion-cost'] + (!variables.isStatus ? ['sharingaffinity.dev/move'] :
        ['sharingaffinity.dev/keeps-node', 'cluster-autoscaler.kubernetes.io/safe-to-evict', 'karpenter.sh/do-not-disrupt'])
    - name: metadataIsAllowed
      expression: >-
        object.metadata.?finalizers == oldObject.metadata.?finalizers &&
        (variables.labels[0] == variables.labels[1] || variables.labels.all(labels, labels.all(key,
          variables.labels[0][?key] == variables.labels[1][?key] || key in variables.allowedLabels))) &&
        (variables.annotations[0] == variables.annotations[1] || variables.annotations.all(annotations, annotations.all(key,
          variables.annotations[0][?key] == variables.annotations[1][?key] || key in variables.allowedAnnotations)))
  validations:
    # A pod that 0.7.0 has released has no controller.
    - expression: >-
        variables.isStatus ||
        variables.hasClaims && (variables.controllers.exists(kind, kind in ['ReplicaSet', 'Deployment']) ||
        'sharingaffinity.dev/moving' in oldObject.metadata.?labels.orValue({}))
      reason: Forbidden
      message: the operator may change only the pods of Deployments that have ResourceClaims
    - expression: request.operation != 'DELETE'
      reason: Forbidden
      message: the operator may delete no pod
    - expression: >-
        request.operation == 'DELETE' || variables.isStatus || object.spec == oldObject.spec && variables.metadataIsAllowed
      reason: Forbidden
      message: the operator may change only the labels, annotations and owners that a move needs
    # The API server itself keeps the spec and the owners.
    - expression: "!variables.isStatus || variables.metadataIsAllowed"
      reason: Forbidden
      message: through pods/status, the operator may change only its own labels and annotations
    # Fields are allowed by name. To wake kube-scheduler, the operator nominates a node that does not exist.
    - expression: >-
        !variables.isStatus || variables.statuses.all(status, status.all(field,
          variables.statuses[0][?field] == variables.statuses[1][?field] || field == 'conditions' ||
          field == 'nominatedNodeName' && object.status.?nominatedNodeName.orValue('') in ['', 'waking.sharingaffinity.invalid']))
      reason: Forbidden
      message: in the status of a pod, the operator may change only conditions, and the mark that wakes the pod
    # The operator replaces the message of PodScheduled, so that kube-scheduler writes its next refusal.
    - expression: >-
        !variables.isStatus ||
        variables.conditionsOfOthers.all(conditions, conditions.all(c, variables.conditionsOfOthers.all(others,
          c in others || c.type == 'PodScheduled' &&
          others.exists(o, o.type == c.type && o.status == c.status && o.?reason == c.?reason))))
      reason: Forbidden
      message: the operator may change only its own conditions, and the message of PodScheduled
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-operator-pods
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: sharing-affinity-operator-pods
  validationActions: [Deny]
