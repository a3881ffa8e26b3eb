"""The stories of KEP-5981 on real kubelets. Each test plays a section of docs/stories.md.

tests/long/test_laptop.py plays the page on kind, and test_demo_pages.py on the cluster that the demo keeps.
"""

import pytest
import yaml
from harness.control_plane.operator import STEADY_LEASE
from harness.manual.reader import DAEMONSETS, Reader
from harness.manual.transcripts import sections

from e2e.installation import OPERATOR, AsPods
from e2e.product import NAMESPACE, ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

#: The page shows the single node of kind.
PAGE = sections(
    (ROOT / "docs/stories.md")
    .read_text()
    .replace("sharing-affinity-control-plane", "node-a")
    .replace(" of 1 nodes", " of 2 nodes")
)
SETTLE = "--fence-settle=1"
SLICES = "resourceslices,sharingaffinityslices"


@pytest.fixture(scope="module")
def installed(two_nodes):
    """The quick start's operator and NIC driver, with shorter timers."""
    two_nodes.kubectl("delete", SLICES, "--all")  # `locks` would show the devices of earlier tests
    made = AsPods(two_nodes, two_nodes.node("node-a"))
    try:
        made.operators(*STEADY_LEASE, SETTLE)
        made.driver(SETTLE)
        yield made
    finally:
        made.stop()
        two_nodes.kubectl("delete", SLICES, "--all")


@pytest.fixture
def reader(two_nodes, installed, namespace, tmp_path):
    yield Reader(two_nodes, namespace, tmp_path)
    # After a failure. Pods can only end while the driver runs.
    two_nodes.kubectl("-n", namespace, "delete", "deployments,pods", "--all", "--cascade=foreground")


@pytest.fixture
def play(two_nodes, reader, namespace):
    def run(section):
        reader.follow(PAGE[section])
        assert two_nodes.kubectl("-n", namespace, "get", "deployments,pods,resourceclaimtemplates") == ""

    return run


def test_an_rdma_partition_key(reader, play):
    """As the first section, it follows the quick start, whose pods have locked both NICs."""
    reader.check("kubectl apply -f examples/first-shared-device.yaml -f examples/second-subnet.yaml")
    reader.check("kubectl wait --for=condition=Ready pod/web-1 pod/web-2 pod/db --timeout=3m")
    play("Before you begin")
    play("An RDMA partition key")


def test_an_fpga_bitstream(two_nodes, reader, play):
    _, name = DAEMONSETS
    daemonset = yaml.safe_load((reader.folder / name).read_text())
    daemonset["spec"]["template"]["spec"]["containers"][0]["args"] += [SETTLE, "--program-seconds=1"]
    reader.write(name, yaml.safe_dump(daemonset))
    try:
        play("An FPGA bitstream")
    finally:
        reader.check("kubectl delete deployments,pods --all --cascade=foreground")
        objects = two_nodes.kubectl("kustomize", str(ROOT / "manifests/driver-fpga"))
        ours = [one for one in yaml.safe_load_all(objects) if one["kind"] in ("DaemonSet", "DeviceClass")]
        delete = ("delete", "--ignore-not-found", "--cascade=foreground", "-f", "-")
        two_nodes.kubectl(*delete, stdin=yaml.safe_dump_all(ours), timeout=120)


def test_a_subnet(play):
    play("A subnet")


@pytest.mark.long
def test_the_driver_rejects_an_incompatible_claim(play):
    play("The driver rejects an incompatible claim")


@pytest.mark.long
def test_locks_return_after_the_operator_was_killed(installed, play):
    before = installed.pods(NAMESPACE, OPERATOR)
    play("Locks return after the operator was killed")
    assert installed.leader() not in before
