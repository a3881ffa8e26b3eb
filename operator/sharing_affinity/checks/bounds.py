"""Reports the bounds that would guard nothing."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from sharing_affinity.api import AffinityDriver, names
from sharing_affinity.checks.verdicts import WRONG, Finding
from sharing_affinity.manifests.driver_bounds import without_effect
from sharing_affinity.pools import Pool

CHECK = "bounds"


def findings(declared: AffinityDriver, pools: Iterable[Pool]) -> Iterator[Finding]:
    for path, problem in without_effect(declared, (pool for pool in pools if pool.complete)):
        found = f"{names.DRIVER_KIND} {declared.meta.name}: {path}: {problem}"
        yield Finding(CHECK, WRONG, found, "correct or remove the field")
