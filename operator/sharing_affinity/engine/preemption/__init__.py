"""Gets devices for pods that wait for locks: close, then evict.

:mod:`outcome` plays a plan, :mod:`planner` finds one for a pod, :mod:`admission` decides which pods get one,
:mod:`supervisor` carries plans to their end, and :mod:`outlook` describes them. `state/plans.py` has the
rules of closed devices.
"""
