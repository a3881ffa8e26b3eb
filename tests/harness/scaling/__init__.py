"""Nodes that come and go on a control plane without kubelets.

`machines` plays the nodes, and `census` counts them. A `fleet.Fleet` is one test's node pool with its driver,
node group and apps. `karpenter` starts the real Karpenter, which adds and removes the nodes. `scenarios` runs
tests side by side.
"""
