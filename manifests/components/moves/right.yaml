# The policy sharing-affinity-operator-pods limits this to what a move needs.
- op: replace
  path: /rules
  value:
    - apiGroups: [""]
      resources: [pods]
      verbs: [get, patch, delete]
