"""Phase 5: explain why a pod is unschedulable, and find its queueing hints."""
