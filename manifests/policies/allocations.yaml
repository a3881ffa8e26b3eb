# The second fence. The taint stops only schedulers that heed it; this policy refuses a new allocation of a fenced
# device from everybody but the operator. Admin access, reservations, device status and deallocation pass.
#
# The operator names the drivers in the DeviceClass sharing-affinity-fence. Without it, nothing is refused.
# operator/sharing_affinity/api/sharing/policy_parameter.py has the format.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-fence-allocations
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  # Allocations of other drivers must not fail because the parameter cannot be read.
  failurePolicy: Ignore
  paramKind:
    apiVersion: resource.k8s.io/v1
    kind: DeviceClass
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [resource.k8s.io]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [resourceclaims/status]
        scope: "*"
      # Not even a dry run can write the status of a claim that does not exist. So `doctor` tries the policy with a
      # new claim whose label names the driver.
      - apiGroups: [resource.k8s.io]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [resourceclaims]
        scope: "*"
  matchConditions:
    - name: is-an-allocation
      expression: >-
        oldObject == null
          ? object.metadata.?labels[?'sharingaffinity.dev/probe'].hasValue() && request.?dryRun.orValue(false)
          : object.?status.?allocation.hasValue() && !oldObject.?status.?allocation.hasValue()
    # record.yaml says why the operator is known by its name and this right.
    - name: is-another-user
      expression: >-
        oldObject == null ||
        !request.userInfo.username.matches('^system:serviceaccount:[^:]+:sharing-affinity-operator$') ||
        !authorizer.group('resource.k8s.io').resource('resourceclaims').check('patch').allowed()
  variables:
    # Namespaces, comma-separated, whose claims any scheduler may allocate, to debug a device without the operator.
    - name: exemptNamespaces
      expression: "''"
    - name: exempt
      expression: variables.exemptNamespaces.split(',').exists(n, n.trim() == request.namespace)
    # `verify --yes`. A tenant may be able to choose the name of a namespace, but not the field manager of a scheduler.
    - name: verifies
      expression: >-
        request.namespace.startsWith('sharing-affinity-verify-') &&
        request.options.?fieldManager.orValue('') == 'sharing-affinity-verify'
    - name: results
      expression: >-
        oldObject == null
          ? dyn([{'driver': string(object.metadata.labels['sharingaffinity.dev/probe']), 'pool': '-'}])
          : dyn(object.status.allocation.?devices.?results.orValue([]).filter(r, !r.?adminAccess.orValue(false)))
    - name: listed
      expression: params.metadata.annotations
    - name: owners
      expression: params.metadata.?ownerReferences.orValue([]).map(owner, owner.uid)
    - name: refused
      expression: >-
        variables.results.filter(r,
          variables.listed[?('owners.sharingaffinity.dev/' + r.driver)].orValue('').split(',').exists(uid,
            uid in variables.owners) &&
          !(r.pool in variables.listed[?('open-pools.sharingaffinity.dev/' + r.driver)].orValue('').split(',')))
  validations:
    - expression: variables.refused.size() == 0 || variables.exempt || variables.verifies
      reason: Forbidden
      messageExpression: >-
        'only the sharing-affinity operator allocates devices of driver ' + string(variables.refused[0].driver) +
        '. For details run `kubectl sharing-affinity explain pod NAME`'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-fence-allocations
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-fence-allocations
  validationActions: [Deny]
  paramRef:
    selector:
      matchLabels:
        sharingaffinity.dev/parameter: fence
    parameterNotFoundAction: Allow
