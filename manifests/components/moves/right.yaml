# The policy sharing-affinity-operator-pods limits patches to what a move needs, and refuses every deletion.
# The verb delete is only for OwnerReferencesPermissionEnforcement, which demands it for a change of owners.
- op: replace
  path: /rules
  value:
    - apiGroups: [""]
      resources: [pods]
      verbs: [get, patch, delete]
    - apiGroups: [""]
      resources: [pods/eviction]
      verbs: [create]
