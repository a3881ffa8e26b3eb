"""What ``kubectl apply`` makes of a stored object and a manifest.

A field of the manifest replaces the stored one. A stored field stays, unless the previous manifest had it and
this one does not. kubectl keeps the previous manifest in an annotation. For other tools, see
:mod:`removed_fields`. Status and identity always stay.

`simulate --cluster` merges in memory. A dry run on the server needs the right to write, and cannot see the
other new objects.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/kubectl/pkg/cmd/apply/patcher.go
"""

import json
from contextlib import suppress
from typing import Any, Final

from sharing_affinity.api.parsing import quantity
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.simulator.api_server import removed_fields
from sharing_affinity.simulator.api_server.merge_keys import by_key

_LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"
_SERVERS: Final = ("uid", "resourceVersion", "creationTimestamp", "deletionTimestamp", "generation")
"""The fields of metadata that only the API server sets."""
_DEFAULTS: Final = {
    "allocationMode": "ExactCount",
    "count": 1,
    "operator": "Equal",
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "volumeMode": "Filesystem",
    "status": {"phase": "Pending"},
    "expirationSeconds": 3600,
    "divisor": "0",
}
"""What the API server adds to the entries of those other lists."""
_IMMUTABLE: Final = {
    "ResourceClaim": ("",),
    "ResourceClaimTemplate": ("",),
    "Pod": ("resourceClaims", "nodeSelector", "affinity", "topologySpreadConstraints", "priorityClassName"),
    "Deployment": ("selector",),
    "ReplicaSet": ("selector",),
    "DaemonSet": ("selector",),
    "StatefulSet": ("selector", "volumeClaimTemplates"),
    "Job": ("template",),
}
"""Fields of the spec that bear on placement, and that the API server refuses to change."""


def without_nulls(value: Any) -> Any:
    """Remove the fields that are null. Opaque parameters keep theirs, as with server-side apply."""
    if isinstance(value, dict):
        return {
            field: item if field == "parameters" else without_nulls(item)
            for field, item in value.items()
            if item is not None
        }
    return [without_nulls(item) for item in value] if isinstance(value, list) else value


def created(manifest: JSON, now: str) -> JSON:
    """The object that a manifest creates, still without a UID. Only a Node brings its status."""
    raw = _writable(manifest)
    status = {"status": manifest.get("status")} if manifest["kind"] == "Node" else {}
    return {**raw, **status, "metadata": {**raw["metadata"], "creationTimestamp": now}}


def applied(stored: JSON, manifest: JSON) -> JSON:
    """The object after the manifest is applied."""
    given = _writable(manifest)
    merged: JSON = _merged(removed_fields.without_removed(stored, given), _previous(stored), given)
    return merged


def doubtful_fields(changed: JSON, manifest: JSON) -> list[str]:
    """The fields that `applied` has left in a workload, although the previous manifest may have had them."""
    return [] if _previous(changed) else removed_fields.kept(changed, manifest)


def _previous(stored: JSON) -> JSON | None:
    with suppress(KeyError, TypeError, ValueError, RecursionError):
        return _writable(json.loads(stored["metadata"]["annotations"][_LAST_APPLIED]))
    return None


def refused_field(stored: JSON, changed: JSON) -> str:
    """The path of an immutable field that differs, or an empty text."""
    before, after = stored.get("spec"), changed.get("spec")
    if not isinstance(before, dict) or not isinstance(after, dict):
        return ""
    for field in _IMMUTABLE.get(stored["kind"], ()):
        if (before.get(field) != after.get(field)) if field else before != after:
            return f"spec.{field}".rstrip(".")
    return ""


def _writable(manifest: JSON) -> JSON:
    metadata = {key: value for key, value in dict(manifest["metadata"]).items() if key not in _SERVERS}
    return {**{key: value for key, value in manifest.items() if key != "status"}, "metadata": metadata}


def _merged(stored: Any, previous: Any, given: Any, field: str = "", amounts: bool = False) -> Any:
    if isinstance(given, dict) and isinstance(stored, dict):
        before = previous if isinstance(previous, dict) else {}
        merged = {key: value for key, value in stored.items() if key not in before and key not in given}
        for key, value in given.items():
            # The API server does not store empty texts and lists.
            if value is not None and (key in stored or value not in ("", [])):
                merged[key] = _merged(
                    stored.get(key), before.get(key), value, key, amounts or _has_amounts(key, value)
                )
        return merged
    entries, wanted = by_key(stored, field), by_key(given, field)
    if entries is not None and wanted is not None:
        merged = _merged(entries, by_key(previous, field), wanted)
        # Without a change, the stored order stays.
        return stored if merged == entries else list(merged.values())
    given = without_nulls(given)
    return stored if _is_stored_as(stored, given, amounts) else given


def _is_stored_as(stored: Any, given: Any, amounts: bool) -> bool:
    """Whether the API server would turn the given value into the stored one, by defaults and spelling."""
    if isinstance(given, dict) and isinstance(stored, dict):
        added = ((key, value) for key, value in stored.items() if key not in given)
        return all(_DEFAULTS.get(key, ...) == value for key, value in added) and all(
            _is_stored_as(stored[key], value, amounts or _has_amounts(key, value))
            if key in stored
            else not value
            for key, value in given.items()
        )
    if isinstance(given, list) and isinstance(stored, list):
        pairs = zip(stored, given, strict=False)
        return len(given) == len(stored) and all(_is_stored_as(*pair, amounts) for pair in pairs)
    if amounts and stored != given:
        with suppress(quantity.QuantityError):
            return quantity.parse(str(stored)).nano == quantity.parse(str(given)).nano
    return bool(stored == given)


def _has_amounts(key: str, value: Any) -> bool:
    return key == "sizeLimit" or (key in ("requests", "limits", "overhead") and isinstance(value, dict))
