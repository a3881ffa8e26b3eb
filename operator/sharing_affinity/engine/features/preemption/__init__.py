"""Gets devices for pods that wait for locks, by closing devices and by evicting their holders.

:mod:`feature` attaches to the core. :mod:`admission` decides which pods get a plan, :mod:`planner` finds one,
:mod:`plans` reserves the plan's devices, and :mod:`supervisor` carries the plan out.
"""
