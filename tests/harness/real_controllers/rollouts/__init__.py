"""Rollouts on small clusters, with the real controllers and the operator's shipped placement.

`situations` draws a cluster and a change of one workload from a seed, `releases` a change of several, and
`examples` has fixed ones. `player` asks `simulate`, applies the change, leaves it alone, and carries out one
of the `remedies` if a rollout stops. `trials` reads from the record what was said and what happened.
`judge` has the promises, `batch` plays situations side by side, and `figures` counts the outcomes.
"""
