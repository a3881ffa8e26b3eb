# A rule of the operator's ClusterRole, and no role of its own: applying the default install again takes the right away.
- op: add
  path: /rules/-
  value:
    apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
