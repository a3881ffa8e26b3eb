# In: admission from anywhere (API servers are no pods and cannot be selected), metrics. Out: DNS, and TCP to the API
# server, whose address and port differ between clusters: narrow it where they are known.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: sharing-affinity-webhook
  namespace: sharing-affinity-system
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-webhook
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - {port: admission, protocol: TCP}
    - ports:
        - {port: http, protocol: TCP}
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
    - ports:
        - {port: 443, protocol: TCP}
        - {port: 6443, protocol: TCP}
