"""Histories in which kube-scheduler fills a cluster, and an administrator then keeps its tiers apart.

`situations` draws the cluster, `workloads` runs its pods, and `administrator` follows the page on tiers,
with `rebalancing`. `judge` has the promises, and `batch` starts the operator once the clusters are full.
"""
