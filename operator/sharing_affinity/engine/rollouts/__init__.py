"""Helps a workload to replace its pods on a full cluster.

:mod:`costs` lets old pods leave device by device. :mod:`stalls` finds the rollouts that cannot finish, and
:mod:`remedies` what would finish them, by a :mod:`rehearsal`. :mod:`clean_devices` counts devices for that.
"""
