"""Helps a workload to replace its pods on a full cluster. :mod:`feature` attaches to the core.

:mod:`restarts` reserves its devices, and :mod:`costs` lets old pods leave device by device. :mod:`stalls`
finds the rollouts that cannot finish, and :mod:`remedies` what would finish them, by a :mod:`rehearsal`.
"""
