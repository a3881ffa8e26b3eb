"""What tests of the operator on the session's control plane have in common; a module may have its own."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.control_plane.operator import SYSTEM, Process, Site, install, running
from harness.control_plane.scheduler import Scheduler, second_scheduler

from e2e.cluster import Cluster


@pytest.fixture(scope="module")
def kubeconfig(control_plane: Cluster) -> Path:
    """The operator's own, with its manifests applied. The Lease of an earlier module is gone, because
    commands take the settings of the last leader from it."""
    control_plane.kubectl("delete", "--namespace", SYSTEM, "leases", "--all")
    return install(control_plane)


@pytest.fixture(scope="module")
def operator(request: pytest.FixtureRequest, kubeconfig: Path) -> Iterator[Process]:
    """An operator for all tests of a module, started with the module's ``FLAGS``."""
    with running(kubeconfig, *request.module.FLAGS) as process:
        yield process


@pytest.fixture
def site(control_plane: Cluster, namespace: str) -> Iterator[Site]:
    """A driver, a class and a namespace of the test's own."""
    made = Site(control_plane, namespace)
    yield made
    made.close()


@pytest.fixture
def starting_pods(site: Site) -> None:
    """Bound pods run, as with a kubelet. With a short --grace, the operator would avoid their devices."""
    site.starts_pods = True


@pytest.fixture
def scheduler(site: Site, tmp_path: Path) -> Iterator[Scheduler]:
    """A second kube-scheduler, for pods that name it."""
    with second_scheduler(site, tmp_path) as started:
        yield started


@pytest.fixture
def root() -> Iterator[Path]:
    """A folder with a short name: pytest's own are too long for Unix sockets below them."""
    with tempfile.TemporaryDirectory(prefix="drv-", dir="/tmp") as folder:
        yield Path(folder)
