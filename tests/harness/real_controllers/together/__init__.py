"""Histories in which the optional features meet each other, and workloads restart beside rivals.

`steps` draws them, and `player` carries them out, with the `cards` that have shared counters and with an
`autoscaler`. `judge` has the promises of the features, and `restarts` the promise to a workload that
restarts. Like the other judges, these two import nothing of the product.
"""
