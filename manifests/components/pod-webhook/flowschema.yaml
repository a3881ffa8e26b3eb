# A delayed request keeps its seats in the API server. By default these are seats of workload-high, which
# kube-scheduler and the operator need. A new priority level would make all others smaller.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: sharing-affinity-pod-webhook
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  # Before kube-system-service-accounts.
  matchingPrecedence: 850
  priorityLevelConfiguration:
    name: workload-low
  distinguisherMethod:
    type: ByUser
  rules:
    - subjects:
        # Not a ServiceAccount, whose namespace kustomize would change.
        - kind: User
          user:
            name: system:serviceaccount:kube-system:resource-claim-controller
      resourceRules:
        - apiGroups: [""]
          resources: [pods/status]
          verbs: [patch]
          namespaces: ["*"]
