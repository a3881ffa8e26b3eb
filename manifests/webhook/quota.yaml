# GKE admits pods of a system priority class only in a namespace that has a quota for the class. This one sets no limit.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: sharing-affinity-webhook
  namespace: sharing-affinity-system
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  scopeSelector:
    matchExpressions:
      - scopeName: PriorityClass
        operator: In
        values: [system-cluster-critical]
