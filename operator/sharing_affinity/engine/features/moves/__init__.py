"""The rules for moving a running pod. All features that move pods, and the advice of commands, use them.

* Who may move: :mod:`movers`, and :mod:`budgets` for the PodDisruptionBudgets.
* Whether the new pod may start first: :mod:`overlap`, and :mod:`quotas`.
* Where to: :mod:`baseline` and :mod:`memory` say which places are no worse. :mod:`destinations` finds one.
* When: :mod:`side_by_side`, and :mod:`rollouts` for a pending pod that needs no move.
* In which steps: :mod:`steps`. :mod:`unfinished` finds the moves whose next step is due.
* In which words: :mod:`reasons`.

Why a pod moves, and which pod, is for the callers to decide.
"""
