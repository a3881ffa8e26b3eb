"""Helps a workload to replace its pods on a full cluster.

:mod:`costs` lets old pods leave device by device.
"""
