"""Phase 4: rank the feasible nodes, and choose one."""
