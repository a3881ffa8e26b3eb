"""Finds out why a pod has no device, or does not start.

:mod:`explanation` answers for a pod, or :mod:`reported` with rights in one namespace. :mod:`workload_pods`
and :mod:`grouped_answers` extend that to workloads. Each other module finds one cause.
"""
