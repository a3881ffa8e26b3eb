"""The backends by name, and the choice of one for a host."""

import os

from e2e import current, kind, local, probe
from e2e.cluster import Cluster
from e2e.errors import ClusterError
from e2e.options import Options

NAMES = ("local", "kind", "current")


def up(backend: str, options: Options) -> Cluster:
    """Start a cluster (for `current`: use the one that is there)."""
    if backend == "local":
        return local.up(options)
    if backend == "kind":
        return kind.up(options)
    if backend == "current":
        return current.attach()
    raise _unknown(backend)


def attach(backend: str, name: str) -> Cluster:
    """A cluster that is running already."""
    if backend == "local":
        return local.attach(name)
    if backend == "kind":
        return kind.attach(name)
    if backend == "current":
        return current.attach()
    raise _unknown(backend)


def down(backend: str, name: str) -> None:
    """Take a cluster down. The user's own cluster (`current`) is left alone."""
    if backend == "local":
        local.down(name)
    elif backend == "kind":
        kind.down(name)
    elif backend != "current":
        raise _unknown(backend)


def choose() -> tuple[str, int, list[str]]:
    """What shows most in the least time, as (backend, nodes, reasons): `kind` where it can run, else
    `local` with a node, else a control plane alone, with the reasons for having no nodes."""
    if (without_kind := kind.missing()) is None:
        return "kind", 1, []
    lacking = [str(reason) for reason in probe.missing()]
    return "local", 0 if lacking else 1, [without_kind, *lacking] if lacking else []


def of_tests() -> str:
    """Where tests get their nodes from: what `CLUSTER` says, else `local`, on which all of them can run, and
    `kind` only where it cannot."""
    choice = os.environ.get("CLUSTER", "")
    if choice in ("", "auto"):
        return "kind" if probe.missing() and kind.missing() is None else "local"
    if choice not in ("local", "kind"):
        raise ClusterError(f"CLUSTER={choice}: tests run on local or kind")
    return choice


def _unknown(backend: str) -> ClusterError:
    return ClusterError(f"no backend {backend}: there are {', '.join(NAMES)}")
