"""File systems of Debian machines, made from its packages once and kept in the cache."""

import hashlib
import subprocess
from collections.abc import Sequence
from pathlib import Path

from e2e import debian, paths

RELEASE = debian.IMAGE_RELEASE
#: A hook after which the file system trusts the certificate authorities of this machine.
TRUST_AS_HERE = "copy-in /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs"


def file_system(name: str, packages: str, hooks: Sequence[str] = ()) -> Path:
    """An archive with these packages installed; `hooks` are commands of mmdebstrap that finish it."""
    key = hashlib.sha256(f"{RELEASE} {packages} {hooks}".encode()).hexdigest()[:12]
    archive = paths.cache_dir() / f"{name}-{key}.tar"
    if not archive.exists():
        partial = archive.with_name(f"partial-{archive.name}")
        customize = [f"--customize-hook={hook}" for hook in hooks]
        command = ["mmdebstrap", "--variant=minbase", f"--include={packages}", *customize]
        subprocess.run([*command, RELEASE, str(partial)], check=True)
        partial.replace(archive)
    return archive


def unpack(archive: Path, folder: Path) -> None:
    """Make a folder with a file system."""
    folder.mkdir(parents=True)
    subprocess.run(["tar", "--extract", f"--file={archive}"], cwd=folder, check=True)
