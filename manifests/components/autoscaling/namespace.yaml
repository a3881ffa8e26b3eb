# Holds nothing but placeholders. Deleting it removes them all, with or without an operator.
apiVersion: v1
kind: Namespace
metadata:
  name: sharing-affinity-placeholders
  labels:
    app.kubernetes.io/part-of: sharing-affinity
    # `sharing-affinity doctor` finds the namespace by this label.
    app.kubernetes.io/component: placeholders
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
    # The policy would refuse a pod with a sidecar.
    istio-injection: disabled
  annotations:
    linkerd.io/inject: disabled
    # OpenShift would add the cluster's default node selector, which the nodes of a group need not match.
    openshift.io/node-selector: ""
