"""Judges what moves do to workloads, for `rebalance` and for repacking.

`traits` draws zones and the rules of workloads, `judge` has the promises, and `repacking` has histories for
them. The adoption histories have those of `rebalance`.
"""
