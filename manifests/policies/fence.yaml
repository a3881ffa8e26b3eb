# Devices of affinity pools carry the taint sharingaffinity.dev/managed. Only the sharing-affinity operator allocates
# them. A claim that tolerates this taint would let kube-scheduler allocate them as well: two allocators for one device.
#
# Claims that tolerate the taint by name are refused. Claims that tolerate every taint are refused only if their
# DeviceClass matches such devices: the operator lists these classes in the DeviceClass sharing-affinity-fence, the
# parameter of sharing-affinity-fence-tolerations. All other claims are left alone.
#
# Requests with adminAccess may tolerate anything, since they hold no device. Tolerations for another effect than
# NoSchedule do not matter. An update that leaves the spec alone is never refused.
#
# The policies see every request as v1 (matchPolicy Equivalent). Do not add other versions: their fields differ.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-fence-claims
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  failurePolicy: Fail
  # With all defaults: server-side apply compares this field as a whole.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [resource.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [resourceclaims]
        scope: "*"
  matchConditions:
    # A missing list of requests is null, unlike other missing fields.
    - name: has-requests
      expression: dyn(object.spec).?devices.?requests.orValue(null) != null
  variables:
    # Namespaces, comma-separated, whose claims may tolerate the taint, to debug a device without the operator.
    - name: exemptNamespaces
      expression: "''"
    - name: exempt
      expression: variables.exemptNamespaces.split(',').exists(n, n.trim() == request.namespace)
    - name: unchanged
      expression: oldObject != null && oldObject.spec == object.spec
    # The requests, and every alternative of firstAvailable as a request of its own.
    - name: requests
      expression: >-
        object.spec.?devices.?requests.orValue([]).map(r,
          has(r.exactly) ? dyn([r.exactly]) : dyn(r.?firstAvailable.orValue([]))
        ).flatten().filter(r, !r.?adminAccess.orValue(false))
  validations:
    - expression: >-
        variables.exempt || variables.unchanged || variables.requests.all(r, r.?tolerations.orValue([]).all(t,
          t.?key.orValue('') != 'sharingaffinity.dev/managed' || !(t.?effect.orValue('') in ['', 'NoSchedule'])))
      reason: Forbidden
      message: >-
        requests must not tolerate the taint sharingaffinity.dev/managed: only the sharing-affinity operator allocates
        devices with this taint
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-fence-claims
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-fence-claims
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-fence-templates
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
        resources: [resourceclaimtemplates]
        scope: "*"
  matchConditions:
    - name: has-requests
      expression: dyn(object.spec).spec.?devices.?requests.orValue(null) != null
  variables:
    # Namespaces, comma-separated, whose claims may tolerate the taint, to debug a device without the operator.
    - name: exemptNamespaces
      expression: "''"
    - name: exempt
      expression: variables.exemptNamespaces.split(',').exists(n, n.trim() == request.namespace)
    - name: unchanged
      expression: oldObject != null && oldObject.spec == object.spec
    # The requests, and every alternative of firstAvailable as a request of its own.
    - name: requests
      expression: >-
        object.spec.spec.?devices.?requests.orValue([]).map(r,
          has(r.exactly) ? dyn([r.exactly]) : dyn(r.?firstAvailable.orValue([]))
        ).flatten().filter(r, !r.?adminAccess.orValue(false))
  validations:
    - expression: >-
        variables.exempt || variables.unchanged || variables.requests.all(r, r.?tolerations.orValue([]).all(t,
          t.?key.orValue('') != 'sharingaffinity.dev/managed' || !(t.?effect.orValue('') in ['', 'NoSchedule'])))
      reason: Forbidden
      message: >-
        requests must not tolerate the taint sharingaffinity.dev/managed: only the sharing-affinity operator allocates
        devices with this taint
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-fence-templates
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-fence-templates
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-fence-tolerations
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  # Claims of other drivers must not fail because the parameter cannot be read.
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
        operations: [CREATE]
        resources: [resourceclaims, resourceclaimtemplates]
        scope: "*"
  variables:
    # Namespaces, comma-separated, whose claims may tolerate the taint, to debug a device without the operator.
    - name: exemptNamespaces
      expression: "''"
    - name: exempt
      expression: variables.exemptNamespaces.split(',').exists(n, n.trim() == request.namespace)
    - name: listed
      expression: >-
        (request.kind.kind == 'ResourceClaimTemplate' ? dyn(object).spec.spec : dyn(object).spec)
        .?devices.?requests.orValue(null)
    # The requests, and every alternative of firstAvailable as a request of its own.
    - name: requests
      expression: >-
        (variables.listed == null ? [] : variables.listed).map(r,
          has(r.exactly) ? dyn([r.exactly]) : dyn(r.?firstAvailable.orValue([]))
        ).flatten().filter(r, !r.?adminAccess.orValue(false))
    - name: fencedClasses
      expression: params.metadata.annotations['sharingaffinity.dev/fenced-classes'].split(',')
    # Classes of requests that tolerate every taint: a toleration without a key.
    - name: refused
      expression: >-
        variables.requests.filter(r, r.?tolerations.orValue([]).exists(t,
          t.?key.orValue('') == '' && t.?effect.orValue('') in ['', 'NoSchedule'])
        ).map(r, r.deviceClassName).filter(name, name in variables.fencedClasses)
  validations:
    - expression: variables.exempt || variables.refused.size() == 0
      reason: Forbidden
      messageExpression: >-
        'requests for DeviceClass ' + variables.refused[0] + ' must not tolerate every taint: the class matches devices '
        + 'that only the sharing-affinity operator allocates. Name the taints to tolerate'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-fence-tolerations
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-fence-tolerations
  validationActions: [Deny]
  # Made by the operator. Without it nothing is refused.
  paramRef:
    selector:
      matchLabels:
        sharingaffinity.dev/parameter: fence
    parameterNotFoundAction: Allow
