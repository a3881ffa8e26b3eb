"""Rollouts on small clusters, with the real controllers and the operator's shipped placement.

`situations` draws a cluster and a change from a seed, and `examples` has fixed ones. `player` asks
`simulate`, applies the change, and carries out one of the `remedies` if the rollout stops.
`judge` has the promises, `batch` plays situations side by side, and `figures` counts the outcomes.
"""
