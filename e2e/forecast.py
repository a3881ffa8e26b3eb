"""Say how long `make demo` will build. This runs before `.venv` exists, so it imports no other packages."""

import contextlib
import math
import os
import subprocess
import sys

from e2e import build, versions
from e2e.errors import ClusterError


def forecast(choice: str, cores: int) -> str:
    """Describe what the demo has to build for this choice of a cluster."""
    if choice == "kind" or (choice == "auto" and _docker_answers()):
        return "Kubernetes is not compiled: the demo uses kind. The first run downloads its node image."
    if choice not in ("auto", "local", "control-plane"):
        return ""
    if build.output_dir(versions.kubernetes(versions.DEFAULT_MINOR)).is_dir():
        return "Kubernetes is compiled already."
    return f"The first run compiles Kubernetes: about {math.ceil(24 / cores)} minutes."


def _docker_answers() -> bool:
    try:
        return subprocess.run(["docker", "version"], capture_output=True, timeout=20).returncode == 0
    except (OSError, subprocess.TimeoutExpired):
        return False


if __name__ == "__main__":
    with contextlib.suppress(ClusterError, OSError):  # the demo reports these itself
        print(forecast(sys.argv[1], os.cpu_count() or 1))
