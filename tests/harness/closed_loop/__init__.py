"""The pure engine in a model of a cluster, where each prediction is played out.

`workloads` draws the input, `cluster` plays Kubernetes, and `judge` says what fits, by code of its own.
`predictions` compares the engine's answers with what then happens. A `history` is one seeded run.
Its seed also draws the operator's `pace`: decisions and planning take time, while the cluster goes on.
In `restarts`, features meet at random, and `comebacks` judges whether restarting workloads return.
In `labels`, the same happens with keys from pod labels.
"""
