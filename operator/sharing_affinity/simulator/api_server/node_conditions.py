"""Imitates the node lifecycle controller, which taints a node whose condition Ready is not True."""

from __future__ import annotations

from typing import Final

from sharing_affinity.api.core.nodes import NOT_READY, UNREACHABLE, parse_node
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.simulator.files.documents import JSON

_TAINTS: Final = {"False": NOT_READY, "Unknown": UNREACHABLE}


def tainted(raw: JSON) -> JSON:
    """Add the taint for its condition to a Node of a file that lacks it. Raises `BadObject`."""
    for condition in Reader.document_of(raw, "Node").obj("status").each("conditions"):
        # Without quotes, YAML reads False as a boolean.
        key = _TAINTS.get(str(condition.data.get("status")))
        if condition.data.get("type") == "Ready" and key is not None and not parse_node(raw).is_down:
            spec = raw.get("spec") or {}
            taints = [*(spec.get("taints") or ()), {"key": key, "effect": "NoSchedule"}]
            return {**raw, "spec": {**spec, "taints": taints}}
    return raw
