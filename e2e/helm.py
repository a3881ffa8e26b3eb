"""The program `helm`: the one on PATH if it is new enough, else conda-forge's, else built from its module.

conda-forge is used only on a machine that has micromamba. It takes seconds, and the build takes minutes.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from e2e import build, paths, versions
from e2e.locking import exclusive

# Tests use the flags of server-side apply, which Helm 3 lacks.
OLDEST_MAJOR = 4
CONDA_VERSION = "4.2.0"
CONDA_VERSION_3 = "3.19.0"


def program(oldest: int = OLDEST_MAJOR) -> Path:
    """Return the program to use. It is installed or built once, into the cache."""
    if found := _on_path(lambda major: major >= oldest):
        return found
    installed = _from_conda_forge(CONDA_VERSION, install=not build.output_dir(versions.HELM).is_dir())
    return installed or build.ensure(versions.HELM)[0] / "helm"


def version_3() -> Path | None:
    """Return Helm 3, for tests of what it has installed. It comes from PATH or conda-forge."""
    return _on_path(lambda major: major == 3) or _from_conda_forge(CONDA_VERSION_3)


def _on_path(fits: Callable[[int], bool]) -> Path | None:
    found = shutil.which("helm")
    if found is None:
        return None
    try:
        run = subprocess.run([found, "version", "--short"], capture_output=True, text=True, timeout=60)
    except (OSError, subprocess.TimeoutExpired):
        return None
    major = re.match(r"v?(\d+)\.", run.stdout)
    return Path(found) if major and fits(int(major[1])) else None


def _from_conda_forge(version: str, *, install: bool = True) -> Path | None:
    target = paths.cache_dir() / "bin" / f"helm-{version}-conda-forge" / "helm"
    with exclusive(paths.cache_dir() / "locks" / ".helm", "another process is installing Helm"):
        if target.exists():
            return target
        micromamba = shutil.which("micromamba")
        if micromamba is None or not install:
            return None
        with tempfile.TemporaryDirectory(dir=paths.cache_dir()) as root:
            prefix = Path(root) / "helm"
            command = [
                micromamba,
                "create",
                "--yes",
                "--quiet",
                f"--root-prefix={root}",
                f"--prefix={prefix}",
            ]
            command += ["--override-channels", "--channel=conda-forge", f"kubernetes-helm={version}"]
            try:
                subprocess.run(command, stdin=subprocess.DEVNULL, check=True, timeout=600)
            except (OSError, subprocess.SubprocessError) as error:
                print(f"no Helm from conda-forge: {error}", file=sys.stderr)
                return None
            target.parent.mkdir(parents=True, exist_ok=True)
            return (prefix / "bin" / "helm").rename(target)
