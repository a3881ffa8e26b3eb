# Removing sharing affinity gives waiting pods to kube-scheduler, which does not compare their settings. It has to stay
# possible without an operator, so this policy only warns. It also warns when a change takes a key out of the lock.
# Rejected: a finalizer, and a later repair, which kube-scheduler outruns.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-removal
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  failurePolicy: Ignore
  # The operator writes the parameter. Until it has run once, there is no sharing affinity to lose.
  paramKind:
    apiVersion: resource.k8s.io/v1
    kind: DeviceClass
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [sharingaffinity.dev]
        apiVersions: ["*"]
        operations: [UPDATE, DELETE]
        resources: [sharingaffinitydrivers]
        scope: "*"
  variables:
    - name: keepsRule
      expression: >-
        request.options.?propagationPolicy.orValue('') == 'Orphan'
    - name: locks
      expression: >-
        request.operation != 'UPDATE' ? [[], []] : [dyn(oldObject), dyn(object)].map(one,
        one.spec.sharingAffinity.filter(e, !e.?preferred.orValue(false)).map(e, 'key ' + string(e.name)) +
        (has(one.spec.shareWithin) ? ['shareWithin'] : []))
    - name: removed
      expression: variables.locks[0].filter(name, !(name in variables.locks[1]))
  validations:
    - expression: size(variables.removed) == 0
      messageExpression: >-
        'this change removes ' + variables.removed.join(', ') + ', so pods that differ in it can share a device'
    - expression: request.operation == 'UPDATE' || variables.keepsRule
      message: >-
        when a SharingAffinityDriver is deleted, kube-scheduler puts waiting pods on devices with other settings.
        docs/tasks/uninstall.md has a safe order. To replace a SharingAffinityDriver, delete it with --cascade=orphan
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-removal
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-removal
  paramRef:
    selector:
      matchLabels:
        sharingaffinity.dev/parameter: fence
    parameterNotFoundAction: Allow
  validationActions: [Warn]
