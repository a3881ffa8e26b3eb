# For Prometheus: the ServiceMonitor of manifests/monitoring looks for this label in every namespace.
apiVersion: v1
kind: Service
metadata:
  name: affinity-driver-fpga-metrics
  namespace: sharing-affinity-drivers-fpga
  labels:
    app.kubernetes.io/name: sharing-affinity-metrics
    app.kubernetes.io/part-of: sharing-affinity
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: affinity-driver-fpga
  ports:
    - name: metrics
      port: 8080
      targetPort: 8080
