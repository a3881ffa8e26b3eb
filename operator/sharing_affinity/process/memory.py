"""The memory limit of the process, the part of it for caches, and when to look for old garbage.

Caches are limited in bytes. A compiled expression needs 2 KiB to 17 MiB, so counting entries does not help.
"""

import asyncio
import gc
import os
import sys
from collections.abc import Callable
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import Final

from sharing_affinity.api.parsing.reader import forget_parts

_ROOT: Final = Path("/")
_MOST: Final = 2 << 30
"""With more memory, larger caches are of no use."""
_LEAST: Final = 32 << 20
_TIDY: Final = 60.0
"""Seconds between two returns of unused memory."""
LOOK: Final = 600.0
GROWTH: Final = 1.02
"""Seconds between two looks at the process, and the growth after which all garbage is collected."""


async def collect_garbage(pods: Callable[[], int]) -> None:
    """Collect fully whenever the process has grown, until cancelled.

    The operator's own states have no reference cycles, but exceptions and libraries have. A full collection
    stops all threads, so a process that does not grow gets none. Pages count beside objects, because a closed
    connection has few objects and large buffers.
    """
    least = _size()
    while True:
        for _ in range(round(LOOK / _TIDY)):
            await asyncio.sleep(_TIDY)
            forget_parts(pods())
            _return_free_pages()
        if any(now > before * GROWTH for now, before in zip(_size(), least, strict=True)):
            gc.collect()
            least = _size()
        least = tuple(map(min, least, _size(), strict=True))


def _return_free_pages() -> None:
    """Ask glibc to return free pages, which it otherwise keeps. Do nothing with another C library."""
    with suppress(ImportError, AttributeError):
        import_module("ctypes").pythonapi.malloc_trim(0)


def _size() -> tuple[int, ...]:
    """The objects of the process, and its resident pages that belong to no file."""
    _, resident, of_files, *_ = map(int, (_read(_ROOT / "proc/self/statm") or "0 0 0").split())
    return sys.getallocatedblocks(), resident - of_files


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
