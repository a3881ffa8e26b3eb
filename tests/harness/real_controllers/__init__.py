"""Seeded histories of workloads, on a real control plane with hand-made nodes.

`steps` draws a history, `manifests` has its objects, and `player` carries it out. `kubelets` stands in for
the nodes, and `operator` for the operator's Deployment. `lanes` runs histories side by side, to one `clock`,
and `batch` reports on them. `launcher` scales the operator's durations to the `pace` of that clock.
`rollouts` plays single rollouts with the same parts, and `bounds` two teams.
`together` adds the `features` of a seed, and restarts beside rivals. `sick` adds lost nodes, stuck pods
and a kube-scheduler that is behind. `drains` runs the drains that `capacity` suggests. In `labels`, the
settings come from pod labels.

`record` keeps what the API server has reported. `moves` finds the plans and evictions in it, and `progress`
the state of a rollout. `judge` has the promises, `excuses` the inputs that may break one, and `timeline`
prints a history. These six modules do no I/O, and import nothing of the product.
"""
