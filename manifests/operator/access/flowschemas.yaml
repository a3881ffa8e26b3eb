# Priority of the operator's requests in the API server. Without these, they share a queue with all other
# ServiceAccounts, and a busy one can cost the operator its Lease.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: sharing-affinity-leader-election
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  # Before sharing-affinity-operator, as workload-leader-election is before the schemas of whole clients.
  matchingPrecedence: 200
  priorityLevelConfiguration:
    name: leader-election
  distinguisherMethod:
    type: ByUser
  rules:
    - subjects:
        - kind: ServiceAccount
          serviceAccount:
            name: sharing-affinity-operator
            namespace: sharing-affinity-system
      resourceRules:
        - apiGroups: [coordination.k8s.io]
          resources: [leases]
          verbs: [get, create, update]
          namespaces: ["*"]
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: sharing-affinity-operator
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  matchingPrecedence: 900
  priorityLevelConfiguration:
    name: workload-high
  distinguisherMethod:
    type: ByUser
  rules:
    - subjects:
        - kind: ServiceAccount
          serviceAccount:
            name: sharing-affinity-operator
            namespace: sharing-affinity-system
      resourceRules:
        - apiGroups: ["*"]
          resources: ["*"]
          verbs: ["*"]
          clusterScope: true
          namespaces: ["*"]
      nonResourceRules:
        - nonResourceURLs: ["*"]
          verbs: ["*"]
