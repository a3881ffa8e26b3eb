"""Files from the internet, each checked by its SHA-256 and kept in the cache."""

import hashlib
import sys
import time
import urllib.request
from http.client import HTTPException, HTTPResponse
from pathlib import Path
from typing import BinaryIO

from e2e import paths
from e2e.errors import ClusterError
from e2e.locking import exclusive


def download(url: str, sha256: str, target: Path) -> Path:
    """Fetch a file into `target` unless it is there; one with another checksum is refused."""
    with exclusive(paths.cache_dir() / "locks" / ".download", "another download is running"):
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
