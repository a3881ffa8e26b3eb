"""A runc that runs pods with `hostUsers: false`: the host's if it can, else conda-forge's."""

import functools
import json
import platform
import re
import shutil
import subprocess

from e2e import hostprograms, paths
from e2e.errors import ClusterError
from e2e.locking import exclusive

CONDA_VERSION = "1.4.1"


@functools.cache
def program():
    """The path of runc. It is installed once, into the cache. Raises ClusterError."""
    own = hostprograms.find("runc", hostprograms.search_path())
    if _maps_ids(own):
        return own
    prefix = paths.cache_dir() / "programs" / f"runc-{CONDA_VERSION}-conda-forge"
    with exclusive(paths.cache_dir() / "locks" / ".runc", "another process is installing runc"):
        if not _maps_ids(prefix / "env/bin/runc"):
            if not shutil.which("micromamba"):
                raise ClusterError("runc is older than 1.2, and there is no micromamba to fetch a newer one")
            command = [
                "micromamba",
                "create",
                "--yes",
                "--quiet",
                f"--prefix={prefix}/env",
                f"--root-prefix={prefix}",
            ]
            command += ["--override-channels", "--channel=conda-forge", f"runc={CONDA_VERSION}"]
            run = subprocess.run(
                command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=600
            )
            if run.returncode:
                raise ClusterError(f"no runc from conda-forge: {run.stderr.strip()}")
    return str(prefix / "env/bin/runc")


def missing():
    """The probe of `skips.toml`."""
    try:
        program()
    except ClusterError as error:
        return str(error)
    release = tuple(map(int, re.findall(r"\d+", platform.release())[:2]))
    return None if release >= (6, 3) else f"this is Linux {platform.release()}; such pods need 6.3"


def _maps_ids(runc):
    try:
        features = json.loads(subprocess.run([runc, "features"], capture_output=True, timeout=60).stdout)
    except (OSError, ValueError):
        return False
    return features.get("linux", {}).get("mountExtensions", {}).get("idmap", {}).get("enabled", False)
