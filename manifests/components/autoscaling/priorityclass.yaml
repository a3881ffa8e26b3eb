apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: sharing-affinity-placeholder
  labels:
    app.kubernetes.io/part-of: sharing-affinity
# Below the pods of users. Cluster Autoscaler adds no node for a pod below -10.
value: -1
preemptionPolicy: Never
description: Placeholder pods of SharingAffinityNodeGroups. They give way to other pods and preempt none.
