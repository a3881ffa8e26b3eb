"""The program `helm`: the one on PATH if it is new enough, else conda-forge's, else built from its module.

conda-forge is used only on a machine that has micromamba. It takes seconds, and the build takes minutes.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from e2e import build, paths, versions
from e2e.locking import exclusive

# Tests use the flags of server-side apply, which Helm 3 lacks.
OLDEST_MAJOR = 4
CONDA_VERSION = "4.2.0"


def program() -> Path:
    """Return the program to use. It is installed or built once, into the cache."""
    return _on_path() or _from_conda_forge() or build.ensure(versions.HELM)[0] / "helm"


def _on_path() -> Path | None:
    found = shutil.which("helm")
    if found is None:
        return None
    try:
        run = subprocess.run([found, "version", "--short"], capture_output=True, text=True, timeout=60)
    except (OSError, subprocess.TimeoutExpired):
        return None
    major = re.match(r"v?(\d+)\.", run.stdout)
    return Path(found) if major and int(major[1]) >= OLDEST_MAJOR else None


def _from_conda_forge() -> Path | None:
    target = paths.cache_dir() / "bin" / f"helm-{CONDA_VERSION}-conda-forge" / "helm"
    with exclusive(paths.cache_dir() / "locks" / ".helm", "another process is installing Helm"):
        if target.exists():
            return target
        micromamba = shutil.which("micromamba")
        if micromamba is None or build.output_dir(versions.HELM).is_dir():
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
            command += ["--override-channels", "--channel=conda-forge", f"kubernetes-helm={CONDA_VERSION}"]
            try:
                subprocess.run(command, stdin=subprocess.DEVNULL, check=True, timeout=600)
            except (OSError, subprocess.SubprocessError) as error:
                print(f"no Helm from conda-forge, building it from its source: {error}", file=sys.stderr)
                return None
            target.parent.mkdir(parents=True, exist_ok=True)
            return (prefix / "bin" / "helm").rename(target)
