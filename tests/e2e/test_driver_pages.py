"""A reader adopts the example driver, follows the pages that build on it, and gives the driver back."""

import pytest
from harness.control_plane import extended
from harness.control_plane.adopted import adoptable
from harness.control_plane.operator import STEADY_LEASE
from harness.manual.ordinary_driver import MAKE_ORDINARY, RESTORE
from harness.manual.reader import Reader

from e2e.product import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes, pytest.mark.long]


def page(name):
    return (ROOT / "docs/tasks" / name).read_text()


@pytest.fixture
def installed(two_nodes, namespace):
    with adoptable(two_nodes, namespace) as made:
        try:
            made.operators(*STEADY_LEASE, "--fence-settle=1", "--cool-down=2")
            yield made
        finally:
            two_nodes.kubectl("delete", "deployments", "--all", "--namespace", namespace)
            two_nodes.kubectl("delete", "deviceclass", "nic-a.example.com", "--ignore-not-found")
            extended.turn_off(two_nodes)


def test_a_driver_is_adopted_changed_and_given_back(two_nodes, installed, namespace, tmp_path):
    reader = Reader(two_nodes, namespace, tmp_path)
    adopt, undo = page("drivers.md").split("\n## Undo\n")
    installed.driver("--fence-settle=1")
    reader.follow(MAKE_ORDINARY + adopt)
    reader.follow(page("cel.md").split("\n## Change extractors while pods run\n")[1])
    reader.follow(page("extended-resources.md"))
    reader.follow(undo + RESTORE)
    reader.check("kubectl get sad,devicetaintrules -o name | wc -l", ["0"])
    reader.check("kubectl get sharingaffinityslices -o name", ["...nic.sharingaffinity.dev-node-a"])
