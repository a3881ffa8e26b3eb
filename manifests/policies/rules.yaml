# The operator creates one DeviceTaintRule for each SharingAffinityDriver. A rule can taint any device of the cluster,
# and evict pods. So the operator's account may write only these rules, in the one form that they have.
# The override for a rule is an annotation, because administrators have every permission.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-operator-rules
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
        apiVersions: ["*"]
        operations: [CREATE, UPDATE, DELETE]
        resources: [devicetaintrules]
        scope: "*"
  matchConditions:
    - name: is-the-operator
      expression: >-
        request.userInfo.username.matches('^system:serviceaccount:[^:]+:sharing-affinity-operator$')
  variables:
    - name: driver
      expression: "object.spec.?deviceSelector.?driver.orValue('')"
  validations:
    - expression: >-
        request.operation != 'DELETE' &&
        variables.driver != '' && object.metadata.name == 'sharing-affinity-' + variables.driver &&
        !has(object.spec.deviceSelector.pool) && !has(object.spec.deviceSelector.device) &&
        object.spec.taint.key == 'sharingaffinity.dev/managed' && object.spec.taint.effect == 'NoSchedule' &&
        object.metadata.?ownerReferences.orValue([]).exists(o,
          o.kind == 'SharingAffinityDriver' && o.name == variables.driver)
      reason: Forbidden
      message: >-
        the operator may write only the DeviceTaintRule sharing-affinity-DRIVER of a SharingAffinityDriver, which taints
        the devices of this driver with sharingaffinity.dev/managed:NoSchedule
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-operator-rules
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: sharing-affinity-operator-rules
  validationActions: [Deny]
---
# kube-scheduler uses any gap in such a rule, however short, to put waiting pods on devices with other settings. So a
# rule can be neither deleted nor weakened. It goes with its SharingAffinityDriver, by the garbage collector.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-keep-rules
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
        apiVersions: ["*"]
        operations: [UPDATE, DELETE]
        resources: [devicetaintrules]
        scope: "*"
  matchConditions:
    # By name, because a restored rule has no owner.
    - name: is-a-fence
      expression: >-
        oldObject.metadata.name == 'sharing-affinity-' + oldObject.spec.?deviceSelector.?driver.orValue('') &&
        oldObject.spec.taint.key == 'sharingaffinity.dev/managed' && oldObject.spec.taint.effect == 'NoSchedule'
    - name: is-protected
      expression: "oldObject.metadata.?annotations[?'sharingaffinity.dev/unprotected'].orValue('') != 'true'"
    # The policy above limits every account with the operator's name.
    # The garbage collector has the last name if kube-controller-manager uses no ServiceAccounts.
    - name: is-neither-operator-nor-garbage-collector
      expression: >-
        !request.userInfo.username.matches('^system:serviceaccount:[^:]+:sharing-affinity-operator$') &&
        !(request.userInfo.username in [
          'system:serviceaccount:kube-system:generic-garbage-collector',
          'system:kube-controller-manager'])
  variables:
    - name: sameTaint
      expression: >-
        object.spec.?deviceSelector == oldObject.spec.?deviceSelector &&
        object.spec.taint.key == oldObject.spec.taint.key && object.spec.taint.effect == oldObject.spec.taint.effect
    # With an owner that does not exist, the garbage collector would delete the rule.
    - name: noNewOwner
      expression: >-
        object.metadata.?ownerReferences.orValue([]).all(o, o in oldObject.metadata.?ownerReferences.orValue([]))
  validations:
    - expression: request.operation == 'UPDATE' && variables.sameTaint && variables.noNewOwner
      reason: Forbidden
      message: >-
        without this rule, kube-scheduler puts pods with different settings on one device. To renew the rule, set
        spec.taint.timeAdded to null. To turn sharing affinity off, follow docs/tasks/uninstall.md and delete the
        SharingAffinityDriver. To override this check, first annotate the rule with sharingaffinity.dev/unprotected=true
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-keep-rules
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-keep-rules
  validationActions: [Deny]
