"""A runc that runs pods with `hostUsers: false`: the host's if it can, else conda-forge's."""

import functools
import json
import platform
import re
import subprocess

from e2e import hostprograms
from e2e.errors import ClusterError
from harness.machines import conda

CONDA_VERSION = "1.4.1"


@functools.cache
def program():
    """The path of runc. It is installed once, into the cache. Raises ClusterError."""
    own = hostprograms.find("runc", hostprograms.search_path())
    if _maps_ids(own):
        return own
    return str(conda.program("runc", "runc", CONDA_VERSION))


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
    except OSError, ValueError:
        return False
    return features.get("linux", {}).get("mountExtensions", {}).get("idmap", {}).get("enabled", False)
