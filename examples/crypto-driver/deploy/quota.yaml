# GKE admits pods of a system priority class only in a namespace that has a quota for the class. This one sets no limit.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: crypto-driver
  namespace: crypto-driver
spec:
  scopeSelector:
    matchExpressions:
      - scopeName: PriorityClass
        operator: In
        values: [system-node-critical]
