# While a driver is adopted, only the operator allocates its devices. So this policy refuses to delete what the operator
# needs. The parameter names the adoptions as its owners, and Kubernetes removes a deleted one also without an operator.
#
# No policy can protect policies. Argo CD deletes this one last because of its wave, and the chart has a hook for Helm.
# Flux would delete it first, so Flux leaves it to `sharing-affinity cleanup`.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: sharing-affinity-in-use
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  failurePolicy: Ignore
  paramKind:
    apiVersion: resource.k8s.io/v1
    kind: DeviceClass
  matchConstraints:
    matchPolicy: Equivalent
    # The Role for placeholders has the operator's name too. It has to go with the policy that limits it.
    namespaceSelector:
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: NotIn, values: [sharing-affinity-placeholders]}
    objectSelector: {}
    resourceRules:
      - apiGroups: ["", apps, rbac.authorization.k8s.io]
        apiVersions: [v1]
        operations: [DELETE]
        resourceNames: [sharing-affinity-operator]
        resources: [deployments, serviceaccounts, clusterroles, clusterrolebindings, roles, rolebindings]
        scope: "*"
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [DELETE]
        resourceNames: [sharing-affinity-system]
        resources: [namespaces]
        scope: "*"
      - apiGroups: [apiextensions.k8s.io]
        apiVersions: [v1]
        operations: [DELETE]
        resourceNames:
          - sharingaffinitydrivers.sharingaffinity.dev
          - sharingaffinitynodegroups.sharingaffinity.dev
          - sharingaffinitypools.sharingaffinity.dev
          - sharingaffinityslices.sharingaffinity.dev
        resources: [customresourcedefinitions]
        scope: "*"
      # Helm's hook. If it fails, Helm deletes nothing.
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resourceNames: [sharing-affinity-uninstall]
        resources: [configmaps]
        scope: "*"
  variables:
    - name: adopted
      expression: >-
        params.metadata.?ownerReferences.orValue([]).filter(owner, owner.kind == 'SharingAffinityDriver')
        .map(owner, string(owner.name))
  validations:
    - expression: size(variables.adopted) == 0
      messageExpression: >-
        'without the operator, no pod would get a device of ' + variables.adopted.join(', ') +
        '. First run `kubectl delete sharingaffinitydriver ' + variables.adopted.join(' ') +
        '` (docs/tasks/uninstall.md). To keep the operator, apply its manifests again'
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: sharing-affinity-in-use
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  policyName: sharing-affinity-in-use
  paramRef:
    selector:
      matchLabels:
        sharingaffinity.dev/parameter: fence
    parameterNotFoundAction: Allow
  validationActions: [Deny]
