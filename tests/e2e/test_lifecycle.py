"""Upgrade under load, by the steps of docs/tasks/upgrade.md without Helm. Then uninstall in both orders.
Running pods never notice."""

import functools
import itertools
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from harness.cli.health import doctor
from harness.control_plane.background import Background
from harness.control_plane.history import History, subnet_of
from harness.control_plane.operator import SUBNET, answer
from harness.nodes.pods import Pods

from e2e import product, revisions
from e2e.cluster import Cluster, wait_for
from e2e.fixtures import CRDS
from e2e.installation import OPERATOR, AsPods
from e2e.product import DRIVER_NAMESPACE, MANIFESTS, NAMESPACE
from sharing_affinity import __version__

pytestmark = pytest.mark.e2e

FLAGS = ("--lease-duration=15", "--renew-deadline=10", "--retry-period=2", "--fence-settle=1")
SETTLE = "--fence-settle=1"
INSTALLED = (
    "namespaces,clusterroles,clusterrolebindings,validatingadmissionpolicies,deviceclasses,"
    "validatingadmissionpolicybindings,validatingwebhookconfigurations,customresourcedefinitions,"
    "mutatingadmissionpolicies,mutatingadmissionpolicybindings"
)


class LeaseHistory(History):
    """Every stored state of the operator's Lease."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster.kubeconfig, NAMESPACE)
        self._path = product.LEASE.rpartition("/")[0]

    def holders(self) -> list[str]:
        """The holders in their order. A released Lease has the holder ""."""
        assert not self.problem
        specs = [lease["spec"] for _, _, lease in self.events if lease["metadata"]["name"] == OPERATOR]
        return [holder for holder, _ in itertools.groupby(spec.get("holderIdentity", "") for spec in specs)]


def load(pods: Pods) -> Background[None]:
    """One pod after the other, each until it is allocated."""

    def one(number: int) -> None:
        name = f"load-{number}"
        pods.start(name, "ab"[number % 2])
        wait_for(f"{name} is allocated", functools.partial(pods.device, name), 60, 0.1)
        pods.delete(name)

    return Background("load", one, patience=90)


@pytest.fixture
def emptied(two_nodes: Cluster) -> Iterator[Cluster]:
    """The session's cluster without what other tests have installed: a release lacks today's policies."""
    folders = ("driver-nic", "driver-fpga", "overlays/default")
    objects = "---\n".join(two_nodes.kubectl("kustomize", str(MANIFESTS / folder)) for folder in folders)
    two_nodes.kubectl("delete", "--ignore-not-found", "-f", "-", stdin=objects, timeout=240)
    two_nodes.kubectl("delete", "resourceslices", "--all")
    yield two_nodes
    two_nodes.apply(*sorted(CRDS.glob("sharingaffinity.dev_*.yaml")))


def test_upgrade_then_uninstall(emptied: Cluster, namespace: str, tmp_path: Path) -> None:
    cluster, release = emptied, revisions.RELEASES[-1]
    node = cluster.nodes()[0]
    pods = Pods(cluster, namespace)
    # The release can have this checkout's version, so its commit is the tag of its images.
    old = AsPods(cluster, node, revisions.extract(release, tmp_path), release, with_kubectl=True)
    try:
        old.driver(SETTLE)
        old.operators(*FLAGS)
        for subnet in "ab":  # one after the other, so that subnet b gets the second NIC
            pods.start(f"keep-{subnet}", subnet)
            wait_for(f"keep-{subnet} is allocated", functools.partial(pods.device, f"keep-{subnet}"))
        pods.running("keep-a", "keep-b")
        assert running_images(cluster) == {release}

        upgrade(cluster, pods)
        check_the_upgrade(cluster, pods)
        operator_first(cluster, pods)
        driver_first(cluster, pods)
    finally:
        # Only a driver lets pods end, in whatever state the cluster is.
        AsPods(cluster, node).driver("--no-affinity")
        pods.end(*pods.names())
        old.stop()


def upgrade(cluster: Cluster, pods: Pods) -> None:
    """Operators and driver are replaced while pods come and go."""
    product.command(cluster, "preflight")
    with (
        History(cluster.kubeconfig, pods.namespace) as history,
        LeaseHistory(cluster) as lease,
        load(pods) as coming,
    ):
        coming.more(3, 90)
        new = AsPods(cluster, cluster.nodes()[0], with_kubectl=True)
        new.operators(*FLAGS)
        new.driver(SETTLE)
        # A roll-out is complete when new pods are ready. Old ones end after that.
        wait_for("old pods to go", lambda: running_images(cluster) == {__version__})
        coming.more(3, 90)
        wait_for("the watch shows the new leader", lambda: lease.holders()[-1].startswith(new.leader()))
    assert history.violations(product.NIC_DRIVER, 16, subnet_of) == []
    # Each leader released the Lease, so no pod had to wait for it to expire.
    holders = lease.holders()
    assert len(holders) >= 3, holders
    assert all("" in change for change in itertools.pairwise(holders)), holders
    pods.undisturbed("keep-a", "keep-b")


def check_the_upgrade(cluster: Cluster, pods: Pods) -> None:
    """`doctor` finds nothing wrong, and a new pod joins one of the old version."""

    def passed() -> dict[str, str] | None:
        found = doctor(cluster.kubeconfig)
        print(f"doctor: {found}")
        return None if found["wrong"] else found["ok"]

    assert __version__ in wait_for("doctor finds nothing wrong", passed, pause=1)["version"]
    pods.start("joins", "b")
    pods.running("joins")
    assert pods.device("joins") == pods.device("keep-b")
    pods.end("joins")


def operator_first(cluster: Cluster, pods: Pods) -> None:
    """Operator, policies, webhook and custom resources, then the leftovers, then the driver."""
    uninstall(cluster, "overlays/default")
    pods.undisturbed("keep-a", "keep-b")
    assert "sharingaffinity.dev/allocation" in (pods.claim("keep-b") or {})["metadata"]["annotations"]
    product.command(cluster, "cleanup", "--yes")
    assert "nothing found" in product.command(cluster, "cleanup")
    assert "sharingaffinity.dev/allocation" not in (pods.claim("keep-b") or {})["metadata"]["annotations"]
    pods.end("keep-a")
    uninstall(cluster, "driver-nic")
    pods.undisturbed("keep-b")


def driver_first(cluster: Cluster, pods: Pods) -> None:
    """Installed again, it knows the holder from before; then driver, custom resources, operator."""
    again = AsPods(cluster, cluster.nodes()[0])
    again.driver(SETTLE)
    again.operators(*FLAGS)
    wait_for("the pod from before holds its NIC", lambda: locks(cluster) == {"eth2": {"subnet": "b"}})
    pods.start("keep-a2", "a")
    pods.running("keep-a2")

    uninstall(cluster, "driver-nic")
    pods.undisturbed("keep-a2", "keep-b")
    await_garbage_collector(cluster)
    uninstall(cluster, "../crds")
    pods.undisturbed("keep-a2", "keep-b")
    uninstall(cluster, "overlays/default")
    pods.undisturbed("keep-a2", "keep-b")
    wait_for("the fence's DeviceClass to go with its owners", lambda: not left(cluster, "deviceclasses"))
    assert left(cluster) == []


def await_garbage_collector(cluster: Cluster) -> None:
    """Until it watches SharingAffinitySlices; only then does it end a deletion in the foreground. It looks
    for new kinds every 30 s, and never collects what belongs to a kind that it has missed."""
    spec = {
        "driver": "probe.example.com",
        "allNodes": True,
        "pool": {"name": "probe", "generation": 1, "resourceSliceCount": 1},
        "sharingAffinity": [SUBNET],
    }
    kind = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinitySlice"}
    cluster.apply({**kind, "metadata": {"name": "probe"}, "spec": spec})
    cluster.kubectl("delete", "sharingaffinityslice", "probe", "--cascade=foreground", timeout=180)


def uninstall(cluster: Cluster, folder: str) -> None:
    """As an administrator does it; it has to end by itself."""
    cluster.kubectl("delete", "--ignore-not-found", "-k", str(MANIFESTS / folder), timeout=90)


def left(cluster: Cluster, kinds: str = INSTALLED) -> list[str]:
    """Objects of the product that are still there."""
    label = "app.kubernetes.io/part-of=sharing-affinity"
    return cluster.kubectl("get", kinds, "--selector", label, "--output", "name").split()


def running_images(cluster: Cluster) -> set[str]:
    """Tags of the images that the operator's and the driver's pods run."""
    found = set()
    for namespace in (NAMESPACE, DRIVER_NAMESPACE):
        for pod in cluster.request("GET", f"/api/v1/namespaces/{namespace}/pods")["items"]:
            if "deletionTimestamp" not in pod["metadata"]:
                found |= {container["image"].rpartition(":")[2] for container in pod["spec"]["containers"]}
    return found


def locks(cluster: Cluster) -> dict[str, Any]:
    pools = answer(cluster, "locks")["pools"]
    return {d["device"]: d["lock"] for p in pools for d in p["devices"] if d["state"] == "Locked"}
