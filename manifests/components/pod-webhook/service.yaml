# While this Service exists, the leader serves the webhook, and gives its own pod the second label.
apiVersion: v1
kind: Service
metadata:
  name: sharing-affinity-pod-webhook
  namespace: sharing-affinity-system
  labels:
    app.kubernetes.io/part-of: sharing-affinity
spec:
  selector:
    app.kubernetes.io/name: sharing-affinity-operator
    sharingaffinity.dev/leader: "true"
  ports:
    - name: admission
      port: 9443
