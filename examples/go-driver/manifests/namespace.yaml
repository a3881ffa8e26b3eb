apiVersion: v1
kind: Namespace
metadata:
  name: radio-driver
  labels:
    pod-security.kubernetes.io/enforce: privileged # for the kubelet's folders
