"""Gets devices for pods that wait for locks, by closing devices and by evicting their holders.

:mod:`feature` attaches to the core. :mod:`searches` takes the pending pods in turn, and :mod:`planner` finds
the devices and victims of one. The result is a plan, which :mod:`plans` carries out.
"""
