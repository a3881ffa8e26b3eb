"""Identifies the entries of lists, as the API server does when it merges a manifest."""

from typing import Any, Final

from sharing_affinity.api.parsing.json_types import JSON

MERGE_KEYS: Final = {
    **dict.fromkeys(("containers", "initContainers", "env", "volumes", "resourceClaims"), "name"),
    **dict.fromkeys(("imagePullSecrets", "schedulingGates"), "name"),
    "ports": "containerPort",
    "volumeMounts": "mountPath",
    "topologySpreadConstraints": "topologyKey",
}
"""The lists of pods that are merged entry by entry. All others are replaced as a whole."""


def by_key(entries: Any, field: str) -> JSON | None:
    """Return the entries of a field by their merge key. None: the field is replaced as a whole."""
    key = MERGE_KEYS.get(field, "")
    if not key or not isinstance(entries, list) or not all(isinstance(e, dict) and key in e for e in entries):
        return None
    found = {str(entry[key]): entry for entry in entries}
    return found if len(found) == len(entries) else None
