"""The programs `kind` and `kubectl` for this host's system and architecture.

Each is the binary of its pinned release, checked by SHA-256. A build would need Go, which `make kind-up` does
not.
"""

from pathlib import Path

from e2e import paths, versions
from e2e.downloads import download
from e2e.errors import ClusterError

RELEASE = f"https://github.com/kubernetes-sigs/kind/releases/download/v{versions.KIND.version}"
KUBECTL_RELEASE = f"https://dl.k8s.io/release/v{versions.KUBECTL}/bin"
SUPPORTED = "use Linux or macOS, on amd64 or arm64"


def find() -> Path:
    """Return the path of `kind`. The first call downloads it."""
    system, architecture = host = versions.host()
    if host not in versions.KIND_BINARIES:
        raise ClusterError(f"no download of kind for {system}/{architecture}: {SUPPORTED}")
    return download(f"{RELEASE}/kind-{system}-{architecture}", versions.KIND_BINARIES[host], cached())


def find_kubectl() -> Path:
    """Return the path of a `kubectl` that fits all node images. The first call downloads it."""
    system, architecture = host = versions.host()
    if host not in versions.KUBECTL_BINARIES:
        raise ClusterError(f"no download of kubectl for {system}/{architecture}: {SUPPORTED}")
    url = f"{KUBECTL_RELEASE}/{system}/{architecture}/kubectl"
    return download(url, versions.KUBECTL_BINARIES[host], cached("kubectl", versions.KUBECTL))


def cached(name: str = "kind", version: str = versions.KIND.version) -> Path:
    """Where a downloaded program is kept. Machines of different kinds can share a home folder."""
    return paths.cache_dir() / "bin" / "-".join((name, f"v{version}", *versions.host()))
