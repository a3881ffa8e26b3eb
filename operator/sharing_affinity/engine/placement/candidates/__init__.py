"""Phase 2: find the nodes and devices that may serve the claims, from indexes."""
