"""Helps a workload to replace its pods on a full cluster. :mod:`feature` attaches to the core.

:mod:`restarts` reserves its devices, and :mod:`costs` lets old pods leave device by device.

:mod:`stalls` observes the workloads with waiting pods, and asks for a :mod:`verdict`. That needs the
:mod:`course` of each rollout, and names :mod:`remedies`, with which a :mod:`play` has finished. All of them
suppose changes in a :mod:`simulation`.
"""
