# A driver pod writes slices of its own driver on its own node only. The node comes from the token, which the API
# server bound to the pod (or, outside of a cluster, to the Node object) when it was issued; it cannot be claimed.
# Both kinds are covered: whoever could write another node's SharingAffinitySlice could lock out or open its devices.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: affinity-driver-fpga-own-node
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  # The limit has to outlast the right: Argo CD deletes it last, and Flux leaves it.
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  failurePolicy: Fail
  # With all defaults: server-side apply compares this field as a whole.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [resource.k8s.io]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE, DELETE]
        resources: [resourceslices]
        scope: "*"
      - apiGroups: [sharingaffinity.dev]
        apiVersions: ["*"]
        operations: [CREATE, UPDATE, DELETE]
        resources: [sharingaffinityslices, sharingaffinityslices/status]
        scope: "*"
  matchConditions:
    - name: is-the-driver
      expression: >-
        request.userInfo.username.matches("^system:serviceaccount:[^:]+:affinity-driver-fpga$")
  variables:
    - name: node
      expression: >-
        request.userInfo.extra[?"authentication.kubernetes.io/node-name"][0].orValue("")
    - name: slice
      expression: >-
        request.operation == "DELETE" ? oldObject : object
  validations:
    - expression: variables.node != ""
      message: the token of the driver is bound to no node; run it as a pod, or with a token bound to a Node
      reason: Forbidden
    # The pool as well: a slice with a higher generation makes all others of its pool obsolete, on every node.
    - expression: >-
        variables.slice.spec.?nodeName.orValue("") == variables.node && variables.slice.spec.pool.name == variables.node
      messageExpression: >-
        "this driver runs on node " + variables.node + " and may write slices of that node only: nodeName and pool.name "
        + "must be " + variables.node
      reason: Forbidden
    - expression: variables.slice.spec.driver == "fpga.sharingaffinity.dev"
      message: this driver may write slices of driver fpga.sharingaffinity.dev only
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: affinity-driver-fpga-own-node
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: affinity-driver-fpga-own-node
  validationActions: [Deny]
