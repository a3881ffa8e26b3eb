import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
from harness.control_plane.operator import Site


@pytest.fixture
def site(control_plane, namespace):
    made = Site(control_plane, namespace)
    yield made
    made.close()
    for kind in ("resourceslices", "sharingaffinityslices"):
        control_plane.kubectl("delete", kind, f"--field-selector=spec.driver={made.driver}")


@pytest.fixture
def root():
    """A folder whose name is short enough for Unix sockets."""
    with tempfile.TemporaryDirectory(prefix="drv-", dir="/tmp") as folder:
        yield Path(folder)


@pytest.fixture
def start(site, root):
    """Starts ``affinity-driver``. The processes end before site and folder go."""
    processes = []

    def start(*words, **variables):
        argv = [sys.executable, "-m", "affinity_driver", *words]
        processes.append(subprocess.Popen(argv, env={**os.environ, **variables}))
        return processes[-1]

    yield start
    for process in processes:
        process.kill()
        process.wait()


@pytest.fixture
def run_driver(site, root, start):
    """Starts the site's driver on a new node, and returns the node."""

    def run(*flags):
        node = site.node("n1")
        place = [f"--kubelet-root-dir={root}", f"--cdi-dir={root}/cdi", f"--driver-name={site.driver}"]
        start("run", *place, f"--kubeconfig={site.cluster.kubeconfig}", *flags, NODE_NAME=node, POD_UID="one")
        return node

    return run
