# From anywhere, because API servers are no pods and cannot be selected.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sharing-affinity-pod-webhook
  namespace: sharing-affinity-system
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-operator
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: 9443, protocol: TCP}
