"""Gets devices for pods that wait for locks: repack, close or evict.

:mod:`outcome` plays a plan, :mod:`planner` finds one for a pod, :mod:`admission` decides which pods get one,
:mod:`supervisor` carries plans to their end, and :mod:`outlook` describes them. `state/plans.py` has the
rules of closed devices. :mod:`repacker` and :mod:`moving` add what repacking needs to planner and supervisor.
"""
