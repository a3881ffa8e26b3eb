# The rule for users of OpenShift's restricted-v2: a pod names no UID, or one of its namespace's range.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: uid-range}
spec:
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
  matchConditions:
    - {name: not-privileged, expression: "!request.namespace.startsWith('sharing-affinity-drivers')"}
  validations:
    - expression: >-
        ([object.spec.?securityContext.?runAsUser] + object.spec.containers.map(c, c.?securityContext.?runAsUser))
        .all(uid, !uid.hasValue() || (uid.value() >= 1000680000 && uid.value() < 1000690000))
      reason: Forbidden
      message: runAsUser is outside of the namespace's range
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: uid-range}
spec: {policyName: uid-range, validationActions: [Deny]}
