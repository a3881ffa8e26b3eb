"""pytest fixtures: one control plane and one two-node cluster per test session, a namespace per test.

Clusters of a session are called `pytest-<pid>` so that sessions run side by side; those of sessions
that were killed are taken down by the next one. `E2E_ATTACH=NAME` uses a running cluster instead
(`python -m e2e up --name NAME`), which saves seconds per run while developing; it is left running, with the
tests' namespaces deleted. `CLUSTER=kind` takes the nodes from kind, and `E2E_KUBERNETES=1.38` chooses
the version.
"""

import os
import re
import warnings
from collections.abc import Generator, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from e2e import backends, diagnosis, interrupts, local, names, paths, thrift
from e2e.cluster import Cluster
from e2e.controlplane import FEW_CONTROLLERS
from e2e.errors import ApiError, ClusterError
from e2e.images import archives
from e2e.options import Options

CRDS = Path(__file__).parent.parent / "crds"
DEFINITIONS = tuple(sorted(CRDS.glob("sharingaffinity.dev_*.yaml")))
NODES = pytest.StashKey[Cluster]()


def sweep() -> None:
    """Take down the clusters of ended sessions."""
    for folder in paths.clusters_dir().iterdir():
        owner = re.fullmatch(r"pytest-[a-z]+-(\d+)", folder.name)
        if owner and not Path(f"/proc/{owner[1]}").exists():
            backends.down("kind" if (folder / "kind.json").exists() else "local", folder.name)


def _session_cluster(request: pytest.FixtureRequest, options: Options, backend: str) -> Iterator[Cluster]:
    attached = os.environ.get("E2E_ATTACH")
    if attached:
        cluster = backends.attach(backends.of_tests(), attached)
        cluster.apply(*DEFINITIONS)
        yield cluster
        return
    yield from _started(request, options, backend)


def _started(request: pytest.FixtureRequest, options: Options, backend: str = "local") -> Iterator[Cluster]:
    interrupts.end_in_order()
    sweep()
    try:
        cluster = backends.up(backend, replace(options, definitions=DEFINITIONS))
    except ClusterError as error:  # each test that needs the cluster repeats it
        pytest.fail(str(error), pytrace=False)
    try:
        if backend != "local":
            cluster.apply(*DEFINITIONS)
        if options.nodes:
            cluster.load(archives.test_archive(cluster.architecture()))
        yield cluster
    finally:
        logs = cluster.save_logs() if request.session.testsfailed else None
        cluster.down()
        if logs:  # a worker of pytest-xdist has no summary, but its warnings reach the terminal
            warnings.warn(f"logs, pods and events: {logs}", stacklevel=1)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Cluster tests save CPU time, except those that measure."""
    markers = {marker.name for marker in item.iter_markers()}
    thrifty = "measures" not in markers and markers & {"differential", "integration", "e2e", "faults"}
    os.environ[thrift.VARIABLE] = "1" if thrifty else "0"


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[Any]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """A failed test says how to repeat its names, and how its pods were, which are deleted after it."""
    report = yield
    if report.failed:
        report.sections.append(("seed of random names", f"{names.VARIABLE}={names.SEED}"))
    cluster = item.config.stash.get(NODES, None)
    if report.failed and cluster is not None and "two_nodes" in getattr(item, "fixturenames", ()):
        report.sections.append(("pods that are not ready", diagnosis.pods_not_ready(cluster)))
    return report


@pytest.fixture(scope="session")
def control_plane(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """etcd, API server, scheduler and the controllers that claims need, on loopback; our CRDs are applied.

    No nodes: make them with `Cluster.add_node`. Shared by the session: use a namespace per test, and
    own names for cluster-scoped objects.
    """
    yield from _session_cluster(request, Options(name=f"pytest-cp-{os.getpid()}", nodes=0), "local")


@pytest.fixture
def own_control_plane(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Like `control_plane`, for a test that installs or removes shared objects. Never an attached cluster."""
    yield from _started(request, Options(name=f"pytest-own-{os.getpid()}", nodes=0))


@pytest.fixture(scope="module")
def control_plane_with_groups(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Like `control_plane`, with PodGroups, for the tests of one module; never an attached cluster."""
    yield from _started(request, _with_groups("gang", nodes=0))


@pytest.fixture(scope="module")
def two_nodes_with_groups(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Like `two_nodes`, with PodGroups, for the tests of one module; always a new `local` cluster."""
    yield from _started(request, _with_groups("team", nodes=2))


def _with_groups(word: str, nodes: int) -> Options:
    return Options(
        name=f"pytest-{word}-{os.getpid()}",
        nodes=nodes,
        feature_gates="GenericWorkload=true,DRAWorkloadResourceClaims=true",
        runtime_config="scheduling.k8s.io/v1beta1=true",
    )


@pytest.fixture(scope="module")
def control_plane_with_apps(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Like `control_plane`, with ReplicaSets, DaemonSets and the removal of a deleted node's pods, for the
    tests of one module; never an attached cluster."""
    more = ("replicaset-controller", "daemonset-controller", "pod-garbage-collector-controller")
    word = request.path.stem.rpartition("_")[2][:3]  # the logs of one module must not replace another's
    options = Options(name=f"pytest-{word}-{os.getpid()}", nodes=0, controllers=(*FEW_CONTROLLERS, *more))
    yield from _started(request, options)


@pytest.fixture(scope="session")
def control_plane_1_36(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Like `control_plane`, of the oldest supported Kubernetes; never attached. Its tests are long tests."""
    yield from _started(request, Options(name=f"pytest-old-{os.getpid()}", kubernetes="1.36", nodes=0))


@pytest.fixture(scope="session")
def control_plane_1_38(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Like `control_plane`, of Kubernetes 1.38; never an attached cluster. Its tests are long tests."""
    yield from _started(request, Options(name=f"pytest-new-{os.getpid()}", kubernetes="1.38", nodes=0))


@pytest.fixture(scope="session")
def two_nodes(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A cluster with two real nodes, the custom resources and the test image. The names of the nodes depend
    on the backend, so use their position in `Cluster.nodes()`.

    If the host cannot run nodes, the error names everything that is missing. tests/skips.toml has the probe
    that skips such tests.
    """
    options = Options(name=f"pytest-two-{os.getpid()}", nodes=2)
    for cluster in _session_cluster(request, options, backends.of_tests()):
        request.config.stash[NODES] = cluster
        yield cluster
        del request.config.stash[NODES]


@pytest.fixture
def namespace(request: pytest.FixtureRequest) -> Iterator[str]:
    """A fresh namespace on the cluster that the test uses; deleted afterwards."""
    others = ("two_nodes", "two_nodes_with_groups", "control_plane_1_36", "control_plane_1_38")
    chosen = next((name for name in others if name in request.fixturenames), "control_plane")
    cluster: Cluster = request.getfixturevalue(chosen)
    name = names.fresh_namespace()
    cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
    try:
        local.wait_usable(cluster, name)
        yield name
    finally:
        try:
            cluster.request("DELETE", f"/api/v1/namespaces/{name}", {"propagationPolicy": "Background"})
        except ApiError as error:
            if error.status != 404:
                raise
