# Apart from the operator's, which is "restricted": drivers are node components and need the kubelet's folders.
# Apart from other drivers too, because `kubectl delete -k` deletes the namespace.
apiVersion: v1
kind: Namespace
metadata:
  name: sharing-affinity-drivers
  labels:
    app.kubernetes.io/part-of: sharing-affinity
    pod-security.kubernetes.io/enforce: privileged
