"""What a SharingAffinityDriver does to the workloads of a cluster: `preflight -f`, and `OthersAffected`."""
