"""Earlier revisions, as trees of files: what an upgrade starts from."""

import io
import subprocess
import tarfile
from pathlib import Path

from e2e.errors import ClusterError
from e2e.product import ROOT

#: The installed files, and the sources of the images.
PARTS = ("operator", "driver", "crds", "manifests", "e2e/images", "uv.lock")
#: The releases from which a running operator can be upgraded, oldest first: see CONTRIBUTING.md.
RELEASES = ("5143859c",)


def previous() -> str:
    """The commit before the last change of the product. Raises `ClusterError` without that history (a shallow
    clone, or no clone)."""
    commits = _git("log", "-2", "--format=%H", "--", *PARTS).decode().split()
    if commits and _git("status", "--porcelain", "--", *PARTS).strip():
        return commits[0]
    if len(commits) < 2:
        raise ClusterError("this clone has no earlier revision of what is installed")
    return commits[1]


def extract(commit: str, folder: Path) -> Path:
    """Write the files of a commit into a folder; returns it."""
    with tarfile.open(fileobj=io.BytesIO(_git("archive", commit))) as archive:
        archive.extractall(folder)
    return folder


def _git(*arguments: str) -> bytes:
    try:
        run = subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, timeout=60, check=False)
    except OSError as error:
        raise ClusterError(f"git: {error.strerror}") from None
    if run.returncode:
        raise ClusterError(f"git {arguments[0]}: {run.stderr.decode(errors='replace').strip()}")
    return run.stdout
