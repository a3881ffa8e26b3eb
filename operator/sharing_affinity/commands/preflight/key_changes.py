"""Warns of what a change takes out of the lock, as `manifests/policies/removal.yaml` does."""

from __future__ import annotations

from collections.abc import Iterator

from sharing_affinity.api import AffinityDriver
from sharing_affinity.api.sharing.custom_objects import SHARE_WITHIN
from sharing_affinity.checks.findings import WARNING, Finding, driver_ref


def findings(stored: AffinityDriver, proposed: AffinityDriver) -> Iterator[Finding]:
    def warning(problem: str, remedy: str) -> Finding:
        found = f"driver {stored.meta.name}: {problem} can share a device"
        return Finding("keys", WARNING, found, remedy, driver_ref(stored.meta.name))

    lost = sorted({one.name for one in stored.required} - {one.name for one in proposed.required})
    scope = [SHARE_WITHIN] if stored.by_namespace and not proposed.by_namespace else []
    preferred = {one.name for one in proposed.preferred}
    for key in filter(preferred.__contains__, lost):
        remedy = "if they must not, require it again when no device is mixed"
        yield warning(f"key {key} becomes preferred, so its values", remedy)
    for name in (*(f"key {key}" for key in lost if key not in preferred), *scope):
        remedy = "keep it in the manifest, unless that is intended"
        yield warning(f"the change removes {name}, so pods that differ in it", remedy)
