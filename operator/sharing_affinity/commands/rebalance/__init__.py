"""Moves running pods to better devices, by the rules and steps of `engine/features/moves`.

:mod:`planning` reads the objects that a plan needs, and :mod:`procedure` carries plans out. A move is either
:mod:`new_pod_first` or :mod:`old_pod_first`. :mod:`owner` has the API requests of both. :mod:`remedy`
tells other commands whether a run would serve a waiting pod.
"""
