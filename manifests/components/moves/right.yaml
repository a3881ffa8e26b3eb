# The policy sharing-affinity-operator-pods limits patches to what a move needs. No policy sees the pod of an eviction.
- op: replace
  path: /rules
  value:
    - apiGroups: [""]
      resources: [pods]
      verbs: [get, patch]
    - apiGroups: [""]
      resources: [pods/eviction]
      verbs: [create]
