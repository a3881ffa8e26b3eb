# The token for the metrics that name namespaces. The operator mounts this Secret, and Prometheus sends its token.
# The ServiceAccount has no rights. It exists so that Kubernetes fills the Secret, which kustomize cannot do.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: sharing-affinity-metrics
  namespace: sharing-affinity-system
  labels:
    app.kubernetes.io/part-of: sharing-affinity
---
apiVersion: v1
kind: Secret
metadata:
  name: sharing-affinity-metrics
  namespace: sharing-affinity-system
  labels:
    app.kubernetes.io/part-of: sharing-affinity
  annotations:
    kubernetes.io/service-account.name: sharing-affinity-metrics
type: kubernetes.io/service-account-token
