"""Predicts how a SharingAffinityDriver affects workloads, for `preflight -f` and `OthersAffected`."""
