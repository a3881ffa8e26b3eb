"""Compiler settings that make a cold build short. README.md in this folder has their effect."""

import contextlib
import os
from pathlib import Path

#: Set to 1 for binaries with all of Go's optimisations. Benchmarks set it themselves.
OPTIMISED = "E2E_OPTIMISED"
#: Every request to an API server runs through these packages, so they keep inlining.
HOT = (
    "std",
    "github.com/google/cel-go/...",
    "github.com/json-iterator/...",
    "github.com/modern-go/...",
    "golang.org/x/net/...",
    "k8s.io/apimachinery/...",
    "sigs.k8s.io/json/...",
    "sigs.k8s.io/structured-merge-diff/...",
)
MIB = 1 << 20
SMALLEST_HEAP, LARGEST_HEAP = 768 * MIB, 2048 * MIB


def compiler_flags() -> list[str]:
    """Return the flags for every component. Only builds with equal flags share Go's cache."""
    if os.environ.get(OPTIMISED) == "1":
        return []
    # The last pattern that matches a package decides.
    return ["-gcflags=all=-dwarf=false -l", *(f"-gcflags={pattern}=-dwarf=false" for pattern in HOT)]


def share(cores: int, memory: int) -> tuple[int, int]:
    """Return how many compilers run at once, and the heap in bytes at which each collects garbage.

    Together with the go command, they get half of the memory.
    """
    jobs = max(1, min(cores, memory // 2 // SMALLEST_HEAP - 1))
    return jobs, min(LARGEST_HEAP, memory // 2 // (jobs + 1))


def machine() -> tuple[int, int]:
    """Return the cores and the bytes of memory that this process may use."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    # A container has these files. Without a limit they say "max".
    for name in ("memory.max", "memory/memory.limit_in_bytes"):
        with contextlib.suppress(OSError, ValueError):
            memory = min(memory, int(Path("/sys/fs/cgroup", name).read_text()))
    with contextlib.suppress(OSError, ValueError):
        quota, period = map(int, Path("/sys/fs/cgroup/cpu.max").read_text().split())
        cores = min(cores, max(1, quota // period))
    return cores, memory
