"""Probes for `skips.toml`. Each returns what is missing on this machine, or None.

A probe tries the tool that does the work, instead of looking at user id or platform.
"""

import shutil
import socket
import sys

from e2e import backends, build, kind, probe, revisions, toolchain, versions
from e2e.errors import ClusterError
from harness.machines import cgroups, conda


def no_control_plane() -> str | None:
    """etcd and the API server are plain Go programs on loopback ports: they run wherever Linux does."""
    return None if sys.platform == "linux" else f"this is {sys.platform}, the cluster tool needs Linux"


def no_nodes() -> str | None:
    """The cluster tool tries namespaces, mounts, control groups and the rest, each for a moment."""
    if backends.of_tests() == "kind":
        return kind.missing()
    return "; ".join(str(missing) for missing in probe.missing()) or None


def no_local_nodes() -> str | None:
    """On kind the nodes belong to Docker."""
    return "the nodes are kind's" if backends.of_tests() == "kind" else None


def no_go() -> str | None:
    """Go has to be on PATH."""
    try:
        toolchain.find_go()
    except ClusterError as error:
        return str(error).splitlines()[0]
    return None


def no_c_compiler() -> str | None:
    """NVIDIA's driver needs cgo, and the stand-in for its GPUs is a C library."""
    return None if shutil.which("cc") else "no cc on PATH"


def no_lua() -> str | None:
    """Argo CD runs its health checks as Lua 5.1. Debian's package is lua5.1."""
    return None if shutil.which("lua5.1") else "no lua5.1 on PATH"


def no_ipv6() -> str | None:
    """Containers often have IPv6 turned off."""
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError as error:
        return f"cannot listen on ::1: {error}"
    return None


def no_apt() -> str | None:
    """Debian, Ubuntu and their relatives have both programs."""
    return next((f"no {name}" for name in ("apt-get", "dpkg-deb") if shutil.which(name) is None), None)


def no_release_tools() -> str | None:
    """Images consist of apt's packages, and Syft and Trivy come from conda-forge."""
    return no_apt() or (None if shutil.which("micromamba") else "no micromamba on PATH")


def no_helm_3() -> str | None:
    """Helm 3 is installed into the cache here and now, if the machine has micromamba."""
    try:
        conda.helm_3()
    except ClusterError as error:
        return str(error).splitlines()[0]
    return None


def no_prometheus() -> str | None:
    """Prometheus and its promtool are built from their Go module, but only when asked for."""
    if build.is_built(versions.PROMETHEUS):
        return None
    return "prometheus is not built here: make build ARGS=--tools (takes minutes)"


def no_memory_limit() -> str | None:
    """A control group with a limit is made and removed again."""
    return cgroups.missing()


def no_earlier_revision() -> str | None:
    """An upgrade starts from the revision before, which a shallow clone does not have."""
    try:
        revisions.previous()
    except ClusterError as error:
        return str(error)
    return None
