"""Moves running pods to better devices, by the rules and steps of `engine/features/moves`.

:mod:`planning` reads the objects that a plan needs, and :mod:`procedure` carries plans out. A move whose
new pod starts first is left to `runtime/moves/executor.py`, and any other to :mod:`old_pod_first`.
:mod:`remedy` tells other commands whether a run would serve a waiting pod.
"""
