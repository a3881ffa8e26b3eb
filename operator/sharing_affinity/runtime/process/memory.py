"""The memory limit of the process, and the part of it for caches."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

_ROOT: Final = Path("/")
_MOST: Final = 2 << 30
"""With more memory, larger caches are of no use."""
_LEAST: Final = 32 << 20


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
