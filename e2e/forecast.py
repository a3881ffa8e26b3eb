"""Say how long `make demo` will build. This runs before `.venv` exists, so it imports no other packages."""

import contextlib
import math
import os
import sys

from e2e import build, dockerhost, recipe, versions
from e2e.errors import ClusterError

#: CPU minutes with empty caches; README.md in this folder has the measurement.
CONTROL_PLANE_MINUTES, NODES_MINUTES = 11, 3
DOWNLOAD_MINUTES = 2  # an allowance; it depends on the network


def forecast(choice: str, cores: int, root: bool) -> str:
    """Describe what the demo has to build for this choice of a cluster."""
    if choice == "auto" and not dockerhost.missing():
        if reason := dockerhost.wrong_cgroups():
            return f"{reason}. The demo uses a local cluster.\n{forecast('local', cores, root)}"
        choice = "kind"
    if choice == "kind":
        return "Kubernetes is not compiled: the demo uses kind. The first run downloads its node image."
    if choice not in ("auto", "local", "control-plane"):
        return ""
    minutes = 0 if build.is_built(versions.kubernetes(versions.DEFAULT_MINOR)) else CONTROL_PLANE_MINUTES
    if root and choice != "control-plane" and not all(map(build.is_built, versions.for_nodes())):
        minutes += NODES_MINUTES
    if not minutes:
        return "Kubernetes is compiled already."
    return (
        f"The first run compiles Kubernetes: about {math.ceil(minutes / cores) + DOWNLOAD_MINUTES} minutes "
        "on this machine. Later runs use the cache.\nFor a result without a build: make try"
    )


if __name__ == "__main__":
    with contextlib.suppress(ClusterError, OSError):  # the demo reports these itself
        jobs, _ = recipe.share(*recipe.machine())
        print(forecast(sys.argv[1], jobs, root=os.geteuid() == 0))
