"""The pages for users on the two-node cluster: commands work, and print what the pages say."""

import shlex

import pytest
from harness.control_plane.operator import STEADY_LEASE
from harness.manual.reader import Reader, changes
from harness.manual.transcripts import Command, Driver, Script, sections, steps

from e2e.fixtures import CRDS
from e2e.installation import AsPods
from e2e.product import MANIFESTS, ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

QUICK_START = "docs/quick-start.md"
#: The way on a cluster of your own. test_laptop.py and test_demo_pages.py in tests/long run the adoption.
SECTIONS = ("Install from a clone", "Share a device", "Remove everything")
#: The quick start shows the single node of kind.
OWN_CLUSTER = {"sharing-affinity-control-plane": "node-a", " of 1 nodes": " of 2 nodes"}
#: Every `sh` block is run, except for those that contain one of these texts.
NOT_RUN = (
    "docker build",  # the nodes have the images
    "make kind-down",  # this and the next two remove the quick start
    "kind delete",
    "docker image rm",
    "kubectl kustomize manifests/overlays/default",  # test_platforms.py; here Helm installs
)


def steps_of(page):
    text = (ROOT / page).read_text()
    if page == QUICK_START:
        for shown, here in OWN_CLUSTER.items():
            text = text.replace(shown, here)
        parts = sections((ROOT / "docs/tasks/install.md").read_text()) | sections(text)
        # Its own command installs the driver.
        return [s for name in SECTIONS for s in steps(parts[name]) if not isinstance(s, Driver)]
    if page == "docs/tasks/install.md":
        # The page has several ways to install. This is the one with kustomize.
        names = ("Install with kustomize", "Check the installation", "Turn on optional features", "Undo")
        parts = sections(text) | sections((ROOT / "docs/tasks/configure.md").read_text())
        text = "".join(parts[name] for name in names)
    return list(steps(text))


def uninstall(cluster):
    folders = ("driver-nic", "driver-fpga", "overlays/default")
    objects = "---\n".join(cluster.kubectl("kustomize", str(MANIFESTS / folder)) for folder in folders)
    cluster.kubectl("delete", "--ignore-not-found", "-f", "-", stdin=objects, timeout=240)
    cluster.kubectl("delete", "resourceslices", "--all")  # the kubelet would take half a minute


@pytest.fixture
def installed(two_nodes, namespace, page):
    """The operator for the page that assumes one. The other pages start with nothing but the images."""
    made = AsPods(two_nodes, two_nodes.node("node-a"))
    assumed = page == "docs/tasks/shared-devices.md"
    try:
        if assumed:
            made.operators(*STEADY_LEASE, "--fence-settle=1")
        else:
            uninstall(two_nodes)
        yield made
    finally:
        two_nodes.kubectl("-n", namespace, "delete", "pods", "--all", "--grace-period=1", timeout=120)
        if assumed:
            made.stop()
        else:
            uninstall(two_nodes)
            two_nodes.apply(*sorted(CRDS.glob("sharingaffinity.dev_*.yaml")))


@pytest.mark.parametrize("page", [QUICK_START, "docs/tasks/install.md", "docs/tasks/shared-devices.md"])
def test_every_command_prints_what_the_page_says(two_nodes, installed, namespace, tmp_path, page):
    reader = Reader(two_nodes, namespace, tmp_path)

    def driver(profile, *flags):
        installed.driver("--fence-settle=1", *flags, profile=profile)

    for step in steps_of(page):
        match step:
            case Script(text) if any(part in text for part in NOT_RUN):
                continue
            case Command(argv, expected):
                script = shlex.join(argv)
                assert changes(script) or "".join(expected).strip(". "), f"{page} shows no output of {script}"
        reader.take(step, driver)
    if page == QUICK_START:
        for folder in ("driver-nic", "overlays/default"):
            left = two_nodes.kubectl("get", "--ignore-not-found", "-o", "name", "-k", str(MANIFESTS / folder))
            assert left == "", "the quick start does not remove everything"
