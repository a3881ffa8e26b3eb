"""The programs `kind` and `kubectl` for this host's system and architecture.

Each is the binary of its pinned release, checked by SHA-256. A build would need Go, which `make kind-up` does
not.
"""

import hashlib
import sys
import time
import urllib.request
from http.client import HTTPException, HTTPResponse
from pathlib import Path
from typing import BinaryIO

from e2e import paths, versions
from e2e.errors import ClusterError
from e2e.locking import exclusive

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


def download(url: str, sha256: str, target: Path) -> Path:
    """Fetch a program into `target` unless it is there; a file with another checksum is refused."""
    with exclusive(paths.cache_dir() / "locks" / ".kind", "another download is running"):
        if target.exists():
            return target
        target.parent.mkdir(parents=True, exist_ok=True)
        partial = target.with_name(f"{target.name}.partial")
        try:
            with urllib.request.urlopen(url, timeout=30) as answer, partial.open("wb") as file:
                found = _copy(answer, file, url.rpartition("/")[2])
        except (OSError, HTTPException) as error:
            raise ClusterError(f"cannot download {url}: {error}") from None
        if found != sha256:
            raise ClusterError(f"{url} has the SHA-256 {found} instead of {sha256}")
        partial.chmod(0o755)
        partial.rename(target)
    return target


def _copy(answer: HTTPResponse, file: BinaryIO, name: str) -> str:
    """Copy a download, saying its size, and on a terminal how much has come; returns its SHA-256."""
    digest, done, shown = hashlib.sha256(), 0, 0.0
    size = int(answer.headers.get("Content-Length") or 0) / 1e6
    print(f"downloading {name}, {size:.1f} MB", flush=True)
    while block := answer.read(1 << 16):
        digest.update(block)
        file.write(block)
        done += len(block)
        if sys.stdout.isatty() and time.monotonic() - shown > 0.2:
            shown = time.monotonic()
            print(f"\r{done / 1e6:.0f} of {size:.0f} MB", end="\r", flush=True)
    return digest.hexdigest()
