"""Finds the fields that Helm or server-side apply removes, because the new manifest lacks them.

These tools leave no previous manifest in the object, but ``managedFields`` says which fields each has set.
The manifest is taken to come from the manager that owns most of its fields. A field stays if another manager
owns it too.

Helm 3 patches, so it also owns the API server's defaults. Those come back, and to remove one from a pod
template would look like a rollout. So there, only fields without a default go.
"""

import json
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from sharing_affinity.api.apps.added_labels import TEMPLATE_HASH
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.simulator.api_server.merge_keys import MERGE_KEYS, by_key

type Path = tuple[str, ...]
"""Names of fields. The entry of a list has the value of its merge key."""

_HELM: Final = ("helm", "helm.exe", "helm-controller", "terraform-provider-helm")
_PLACING: Final = frozenset(
    """affinity claims hostNetwork initContainers labels limits nodeName nodeSelector priorityClassName
    requests resourceClaims runtimeClassName schedulerName schedulingGates schedulingGroup tolerations
    topologySpreadConstraints volumes""".split()  # noqa: SIM905
)
_WITHOUT_DEFAULT: Final = _PLACING.union(
    MERGE_KEYS,
    ("annotations", "args", "command", "envFrom", "lifecycle", "securityContext", "serviceAccountName"),
)
_STRATEGY_DEFAULTS: Final = {"strategy": ("RollingUpdate", "25%"), "updateStrategy": ("RollingUpdate", 0, 1)}


def without_removed(stored: JSON, manifest: JSON) -> JSON:
    """Return the stored object without the fields that the manifest's manager gives up."""
    entries = stored["metadata"].get("managedFields")
    if not isinstance(entries, list) or _is_partial(stored, manifest):
        return stored
    stated = {path for path, _ in _fields(manifest)}
    managers = [(one, set(_owned(one.get("fieldsV1")))) for one in entries if isinstance(one, dict)]
    nobody: tuple[JSON, set[Path]] = {}, set()
    entry, own = max(managers, key=lambda one: (len(one[1] & stated), _removes(one[0])), default=nobody)
    if not _removes(entry) or own.isdisjoint(stated):
        return stored
    others = {path for one, paths in managers if one.get("manager") != entry.get("manager") for path in paths}

    def goes(path: Path) -> bool:
        if path[0] != "spec" and path[:2] != ("metadata", "labels"):
            return False
        in_pod = path[1:2] == ("template",) or stored["kind"] == "Pod"
        may_be_default = in_pod and not (_is_of(path, _WITHOUT_DEFAULT) or path[-1].endswith("Probe"))
        if may_be_default and entry.get("operation") != "Apply":
            return False
        owned = path[:-1] if path[-2:-1] == ("nodeSelector",) else path  # this map is owned as a whole
        return path not in stated and owned in own and owned not in others

    pruned: JSON = _without(stored, goes)
    return pruned


def kept(applied: JSON, manifest: JSON) -> list[str]:
    """Name the fields of a workload that bear on placement, and that it has only from the stored object."""
    if _is_partial(applied, manifest) or applied["kind"] == "Job":  # its template cannot change
        return []
    stated, found = {path for path, _ in _fields(manifest)}, list[Path]()
    for path, value in _fields(applied.get("spec"), ("spec",)):
        if path in stated or _is_unset(value) or (found and path[: len(found[-1])] == found[-1]):
            continue
        if path[1] in _STRATEGY_DEFAULTS:
            if not isinstance(value, dict) and value not in _STRATEGY_DEFAULTS[path[1]]:
                found.append(path)
        elif path[1] == "template" and (path[-2] == "containers" or _is_of(path, _PLACING)):
            found.append(path)
    return [".".join(path) for path in found if path[-1] != TEMPLATE_HASH]


def _is_partial(stored: JSON, manifest: JSON) -> bool:
    """Check for a manifest that can only be meant as a patch, such as one with nothing but the replicas."""
    had, has = (_children(one.get("spec"), ()) for one in (stored, manifest))
    return "template" in had and (
        "template" not in has or (stored["kind"] != "Job" and "selector" not in has)
    )


def _is_of(path: Path, fields: frozenset[str]) -> bool:
    """Check for one of these fields, or an entry of one. A container may have the name of a field."""
    return path[-1] in fields or (len(path) > 2 and path[-2] in fields and path[-3] not in MERGE_KEYS)


def _is_unset(value: Any) -> bool:
    return value in (None, {}, "default-scheduler")


def _removes(entry: JSON) -> bool:
    is_helm = str(entry.get("manager")).partition("_")[0] in _HELM
    return not entry.get("subresource") and (is_helm or entry.get("operation") == "Apply")


def _children(value: Any, path: Path) -> Mapping[str, Any]:
    return value if isinstance(value, dict) else by_key(value, path[-1] if path else "") or {}


def _fields(value: Any, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    for name, child in _children(value, path).items():
        yield (*path, name), child
        yield from _fields(child, (*path, name))


def _owned(fields: Any, path: Path = ()) -> Iterator[Path]:
    if not isinstance(fields, dict):
        return
    for step, below in fields.items():
        kind, _, name = step.partition(":")
        if kind == "k":
            with suppress(LookupError, TypeError, ValueError, RecursionError):
                kind, name = "f", str(json.loads(name)[MERGE_KEYS[path[-1]]])
        if kind == "f":
            yield (*path, name)
            yield from _owned(below, (*path, name))


def _without(value: Any, goes: Callable[[Path], bool], path: Path = ()) -> Any:
    if not (children := _children(value, path)):
        return value
    left = {
        name: _without(child, goes, (*path, name))
        for name, child in children.items()
        if _is_unset(child) or not goes((*path, name))
    }
    return left if isinstance(value, dict) else list(left.values())
