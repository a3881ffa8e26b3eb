# The operator writes down on a claim what it allocated it with, and goes by it when it frees unused allocations and
# when extractors change. Nobody else may set, change or remove sharingaffinity.dev/ annotations on claims, by way of
# the status subresource neither; and a template may not bring them along.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-record-claims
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
        operations: [CREATE, UPDATE]
        resources: [resourceclaims, resourceclaims/status]
        scope: "*"
  matchConditions:
    # The command line evaluates the policies on files. There it has no request, and no authorizer.
    - name: is-a-request
      expression: has(request.resource)
  variables:
    # kustomize cannot change a namespace inside an expression. So the operator is the ServiceAccount of this name
    # that may patch the claims of all namespaces. A tenant can take the name, but cannot grant that right.
    - name: operator
      expression: >-
        request.userInfo.username.matches('^system:serviceaccount:[^:]+:sharing-affinity-operator$') &&
        authorizer.group('resource.k8s.io').resource('resourceclaims').check('patch').allowed()
    - name: before
      expression: "oldObject != null && has(oldObject.metadata.annotations) ? oldObject.metadata.annotations : {}"
    - name: after
      expression: "has(object.metadata.annotations) ? object.metadata.annotations : {}"
  validations:
    - expression: >-
        variables.operator || (
          variables.after.all(k, !k.startsWith('sharingaffinity.dev/') ||
            (k in variables.before && variables.before[k] == variables.after[k])) &&
          variables.before.all(k, !k.startsWith('sharingaffinity.dev/') || k in variables.after))
      reason: Forbidden
      message: >-
        annotations sharingaffinity.dev/ on claims are written by the sharing-affinity operator alone. Keep them as they
        are stored: use kubectl apply, or replace the claim with a manifest that has no metadata.creationTimestamp
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-record-claims
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-record-claims
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-record-templates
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
        operations: [CREATE, UPDATE]
        resources: [resourceclaimtemplates]
        scope: "*"
  variables:
    - name: unchanged
      expression: oldObject != null && oldObject.spec == object.spec
    - name: annotations
      expression: >-
        has(object.spec.metadata) && has(object.spec.metadata.annotations) ? object.spec.metadata.annotations : {}
  validations:
    - expression: variables.unchanged || variables.annotations.all(k, !k.startsWith('sharingaffinity.dev/'))
      reason: Forbidden
      message: annotations sharingaffinity.dev/ on claims are written by the operator; a template may not carry them
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-record-templates
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-record-templates
  validationActions: [Deny]
---
# Backup tools such as Velero create claims with their old annotations, but without status. The record is removed, not
# allowed: on an unallocated claim it would hold devices. Other claims must not match, because a mutation rewrites the
# bytes of opaque parameters.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: sharing-affinity-restored-claims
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
        operations: [CREATE]
        resources: [resourceclaims]
        scope: "*"
  matchConditions:
    - name: has-a-record
      expression: "'sharingaffinity.dev/allocation' in object.metadata.?annotations.orValue({})"
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: "[JSONPatch{op: 'remove', path: '/metadata/annotations/sharingaffinity.dev~1allocation'}]"
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-restored-claims
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-restored-claims
---
# `kubectl replace`, and Argo CD with Replace=true, send a manifest instead of a changed copy of the stored claim. The
# allocation stays, so the record has to stay too. So does the finalizer: without it, the claim could be deleted under
# its pod, and its lock with it. A manifest has no creationTimestamp. Other updates must not match, as above.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: sharing-affinity-replaced-claims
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
        operations: [UPDATE]
        resources: [resourceclaims]
        scope: "*"
  matchConditions:
    - name: a-manifest-replaces-a-record
      expression: >-
        dyn(object.metadata).?creationTimestamp.orValue(null) == null &&
        'sharingaffinity.dev/allocation' in oldObject.metadata.?annotations.orValue({})
  mutations:
    - patchType: ApplyConfiguration
      applyConfiguration:
        expression: >-
          Object{metadata: Object.metadata{
            annotations: {
              'sharingaffinity.dev/allocation': string(oldObject.metadata.annotations['sharingaffinity.dev/allocation'])},
            finalizers: oldObject.metadata.?finalizers.orValue([]).filter(name,
              name == 'resource.kubernetes.io/delete-protection')}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-replaced-claims
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-replaced-claims
