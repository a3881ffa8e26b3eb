"""Reports to users with Events, conditions, SharingAffinityPools and metrics. No decision depends on them."""
