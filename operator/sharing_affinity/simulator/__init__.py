"""Runs the engine on objects without changing a cluster, for ``simulate`` and the other commands.

:mod:`files` reads manifests, :mod:`api_server` admits them, and :mod:`workloads` makes their pods.
:mod:`loading` fills the engine, and :mod:`offline` runs the :mod:`simulation`.
"""
