# kind creates the objects of this file in place of kindnet, and fails if there is none.
apiVersion: v1
kind: ConfigMap
metadata:
  name: no-kindnet
  namespace: kube-system
