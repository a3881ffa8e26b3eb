"""Phase 3: apply kube-scheduler's filters to a node, and search its devices."""
