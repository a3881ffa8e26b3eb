"""Helps a workload to replace its pods on a full cluster. :mod:`feature` attaches to the core.

:mod:`restarts` reserves the devices of old pods for new pods. :mod:`costs` lets old pods leave device by
device.

:mod:`stalls` observes the workloads with pending pods. :mod:`verdict` says whether a rollout is the reason,
from the status of each rollout (:mod:`course`). It suggests only those :mod:`remedies` with which the rollout
finishes in a forecast (:mod:`forecast`). All of these try out changes in a :mod:`simulation`.
"""
