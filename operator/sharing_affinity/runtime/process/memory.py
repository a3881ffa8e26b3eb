"""The memory limit of the process, the part of it for caches, and when to look for old garbage."""

from __future__ import annotations

import asyncio
import gc
import os
import sys
from pathlib import Path
from typing import Final

_ROOT: Final = Path("/")
_MOST: Final = 2 << 30
"""With more memory, larger caches are of no use."""
_LEAST: Final = 32 << 20
LOOK: Final = 600.0
GROWTH: Final = 1.04
"""Seconds between two looks at the number of objects, and the growth after which all garbage is collected."""


async def collect_garbage() -> None:
    """Collect fully whenever the process has grown, until cancelled.

    The operator's own states have no reference cycles, but exceptions and libraries have. A full collection
    stops all threads, so a process that does not grow gets none.
    """
    least = sys.getallocatedblocks()
    while True:
        await asyncio.sleep(LOOK)
        if sys.getallocatedblocks() >= least * GROWTH:
            gc.collect()
            least = sys.getallocatedblocks()
        least = min(least, sys.getallocatedblocks())


def budget(root: Path = _ROOT) -> int:
    """The size of the engine's caches and index in bytes: a quarter of the limit.

    The rest is for the objects of the cluster, and for evaluations.
    """
    return max(_LEAST, min(limit(root), _MOST) // 4)


def limit(root: Path = _ROOT) -> int:
    """The memory limit in bytes: the lowest limit of the process's cgroups (v2 or v1), or the physical
    memory."""
    found = [os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")]
    for line in _read(root / "proc/self/cgroup").splitlines():
        # v2: "0::/path"; v1: "7:memory:/path".
        _, controllers, group = line.split(":", 2)
        if not controllers:
            mount, file = root / "sys/fs/cgroup", "memory.max"
        elif "memory" in controllers.split(","):
            mount, file = root / "sys/fs/cgroup/memory", "memory.limit_in_bytes"
        else:
            continue
        # In a container, the mount may begin at the container's own cgroup, while the path is that of the
        # host.
        path = mount / group.lstrip("/")
        for place in (path, *path.parents):
            value = _read(place / file).strip()
            if value.isdecimal():
                found.append(int(value))
            if place == mount:
                break
    return min(found)


def _read(path: Path) -> str:
    try:
        return path.read_text()
    except OSError:
        return ""
