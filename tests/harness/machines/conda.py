"""Programs from conda-forge, installed once into the cache."""

import shutil
import subprocess
from pathlib import Path

from e2e import paths
from e2e.errors import ClusterError
from e2e.locking import exclusive


def program(name: str, package: str, version: str) -> Path:
    """Return the path of a program of this package. Raises ClusterError."""
    root = paths.cache_dir() / "programs" / f"{package}-{version}-conda-forge"
    with exclusive(paths.cache_dir() / "locks" / f".{package}", f"another process is installing {package}"):
        if not (root / "complete").exists():
            if not shutil.which("micromamba"):
                raise ClusterError(f"there is no micromamba to fetch {package} {version}")
            command = ["micromamba", "create", "--yes", "--quiet", f"--prefix={root}/env"]
            command += [f"--root-prefix={root}", "--override-channels", "--channel=conda-forge"]
            command += [f"{package}={version}"]
            run = subprocess.run(
                command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=600
            )
            if run.returncode:
                raise ClusterError(f"no {package} from conda-forge: {run.stderr.strip()}")
            (root / "complete").touch()
    return root / "env/bin" / name


def helm_3() -> Path:
    """Return the path of Helm 3, for tests of what it has installed. Raises ClusterError."""
    return program("helm", "kubernetes-helm", "3.19.0")
