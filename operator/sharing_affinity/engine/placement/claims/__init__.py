"""Phase 1: read the ResourceClaims of a pod, and their affinity keys."""
