"""Keeps and carries out the plans of pending pods. A plan is stored in its pod, and survives a failover.

A plan closes devices, evicts pods of lower priority, or *repacks*: it evicts pods whose replacements have a
reserved place. Nothing here searches. :mod:`preemption` and :mod:`take_back` find the pods and the devices.

* :mod:`plan` and :mod:`repack_plan` say what a plan reserves, and :mod:`table` has all plans.
* :mod:`admission` and :mod:`repack_admission` say which plans may begin.
* :mod:`supervisor` carries plans out, with the steps of :mod:`execution` and :mod:`repack_execution`.
"""
