# While a pod waits for preemption or for its gang, its claim is reserved for the operator's guard. Some drivers refuse
# a claim with a second consumer. kube-scheduler has to reserve the claim for the pod before it binds the pod, and this
# policy removes the guard in the same write. Other updates must not match, because a mutation rewrites the bytes of
# opaque parameters. The operator writes allocations in the form that this gives.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: sharing-affinity-guard
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  # No bind may fail because of this policy. The operator removes a guard that stays.
  failurePolicy: Ignore
  reinvocationPolicy: Never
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
  matchConditions:
    - name: a-consumer-joins-the-guard
      expression: >-
        [oldObject, object].all(claim, claim.?status.?reservedFor.orValue([]).exists(c, c.uid == 'sharing-affinity-guard')) &&
        object.status.reservedFor.size() > oldObject.status.reservedFor.size()
    # A mutation could change the bytes of a driver's data, and kube-scheduler's write would then be refused.
    - name: no-driver-has-written-data
      expression: object.status.?devices.orValue([]).all(device, !has(dyn(device).data))
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          [JSONPatch{op: 'remove', path: '/status/reservedFor/' +
            string(object.status.reservedFor.map(c, string(c.uid)).indexOf('sharing-affinity-guard'))}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-guard
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  policyName: sharing-affinity-guard
