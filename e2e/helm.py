"""The program `helm`, built from its pinned Go module."""

from pathlib import Path

from e2e import build, versions


def program() -> Path:
    """Return the path of Helm. The first call builds it into the cache."""
    (folder,) = build.ensure(versions.HELM)
    return folder / "helm"
