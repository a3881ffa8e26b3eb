"""The Namespaces, Services and PodDisruptionBudgets of the cluster."""

from __future__ import annotations

from sharing_affinity.engine.state.nodes import NodeTracker
from sharing_affinity.engine.state.routes import Route
from sharing_affinity.nodes import Usage


class SurroundingsTracker:
    def __init__(self, nodes: NodeTracker, usage: Usage) -> None:
        self.routes: dict[str, Route] = {}
