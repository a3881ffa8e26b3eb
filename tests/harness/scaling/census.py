"""The nodes and pods of one node pool, now and ever. Watches feed it, so no short-lived node is missed."""

import time
from typing import Any

Json = dict[str, Any]


class Census:
    """Objects by UID. One thread writes; other threads copy a dictionary before they iterate."""

    def __init__(self) -> None:
        self.nodes: dict[str, Json] = {}
        self.pods: dict[str, Json] = {}
        """Placeholders too."""
        self.created: dict[str, Json] = {}
        """All nodes that ever existed."""
        self.seen: dict[str, Json] = {}
        """All pods that ever existed."""
        self.evicted: dict[str, Json] = {}
        self.bound: dict[str, Json] = {}
        """All pods that ever had a node."""
        self.history: list[str] = []
        self._began = time.monotonic()
        self._states: dict[str, str] = {}

    def see_node(self, node: Json, there: bool) -> None:
        self.created[node["metadata"]["uid"]] = node
        taints = sorted(taint["key"] for taint in node["spec"].get("taints") or ())
        self._keep(self.nodes, node, there, f"has the taints {taints}")

    def see_pod(self, pod: Json, there: bool) -> None:
        self.seen[pod["metadata"]["uid"]] = pod
        state = f"waits with {pod['spec']['containers'][0]['resources']}"
        if node := pod["spec"].get("nodeName"):
            self.bound[pod["metadata"]["uid"]] = pod
            state = f"is on {node}"
        if any(one["type"] == "DisruptionTarget" for one in pod["status"].get("conditions") or ()):
            self.evicted[pod["metadata"]["uid"]] = pod
            state = "is evicted"
        self._keep(self.pods, pod, there, state)

    def note(self, text: str) -> None:
        self.history.append(f"{time.monotonic() - self._began:6.1f} s  {text}")

    def _keep(self, present: dict[str, Json], raw: Json, there: bool, state: str) -> None:
        uid = raw["metadata"]["uid"]
        if there:
            present[uid] = raw
        else:
            present.pop(uid, None)
            state = "is gone"
        if self._states.get(uid) != state:
            self._states[uid] = state
            self.note(f"{raw['metadata']['name']} {state}")
