apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: sharing-affinity
  namespace: sharing-affinity-system
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  # Drivers have their own namespaces and bring a Service with this label.
  namespaceSelector:
    any: true
  selector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-metrics
  # The job of rules and dashboard, whatever a Service is called.
  jobLabel: app.kubernetes.io/name
  endpoints:
    - port: metrics
      path: /metrics
      interval: 15s
      scrapeTimeout: 10s
---
# This one selects only its own namespace. Otherwise a tenant's Service with the label would be sent the token.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: sharing-affinity-namespaces
  namespace: sharing-affinity-system
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: sharing-affinity-metrics
  endpoints:
    - port: metrics
      path: /metrics/namespaces
      interval: 15s
      scrapeTimeout: 10s
      authorization:
        credentials: {name: sharing-affinity-metrics, key: token}
      relabelings:
        - action: keep
          sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_name]
          regex: sharing-affinity-operator
        # With the same job, both scrapes of a pod would write the same series `up`.
        - action: replace
          targetLabel: job
          replacement: sharing-affinity-namespaces
