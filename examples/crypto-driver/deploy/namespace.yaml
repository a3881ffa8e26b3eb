# The driver mounts folders of the node, which only the level "privileged" allows.
apiVersion: v1
kind: Namespace
metadata:
  name: crypto-driver
  labels:
    pod-security.kubernetes.io/enforce: privileged
