# Apart from the operator's, which is "restricted": drivers are node components and need the kubelet's folders.
# Apart from the NIC driver's too, because deleting a driver's manifests deletes its namespace.
apiVersion: v1
kind: Namespace
metadata:
  name: sharing-affinity-drivers-fpga
  labels:
    app.kubernetes.io/part-of: sharing-affinity
    pod-security.kubernetes.io/enforce: privileged
