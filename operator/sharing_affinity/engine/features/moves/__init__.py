"""The rules for moving a running pod. Rebalancing, repacking and the advice of commands all use them.

* Who may move: :mod:`movers`, and :mod:`budgets` for the PodDisruptionBudgets.
* Whether the new pod may start first: :mod:`overlap`.
* Where to: :mod:`baseline` says which places are no worse, and :mod:`destinations` finds one.
* In which steps: :mod:`steps`. :mod:`unfinished` reports the moves whose next step nobody takes.

Why a pod moves, and which pod, is for the callers to decide.
"""
