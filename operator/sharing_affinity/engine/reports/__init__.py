"""Derives reports from the cluster state, for users and for admission policies.

Callers outside the engine get them from `Engine.reports` (:mod:`interface`).
"""
