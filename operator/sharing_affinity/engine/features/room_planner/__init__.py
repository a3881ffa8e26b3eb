"""The one search for the pods that have to move so that another pod fits.

The operator, `rebalance`, `explain`, `capacity` and the advice to drain all ask :mod:`planner`. They differ
in their :mod:`policy`: who may leave, in which way, and where to.

:mod:`survey` finds the devices whose pods may fit elsewhere, and :mod:`options` lists the sets of them that
would help one pod. :mod:`leaving` finds the pods that need no move. :mod:`on_demand` serves all pending pods
at once, for commands. :mod:`urgency` says which pending pod is first.
"""
