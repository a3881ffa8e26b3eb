"""The NIC driver of the last release and today's take turns on one node, with their prepared claims."""

import subprocess
import sys

import pytest

from affinity_driver.errors import IncompatibleError
from affinity_driver.profiles.nic import KIND, V1, NicProfile
from affinity_driver.testing import Node

PLAIN = {"apiVersion": V1, "kind": KIND, "subnet": "a"}
RED = {**PLAIN, "pkey": "0x8001"}
RELEASED = """
import sys
sys.path[:0] = [{tree!r} + "/driver", {tree!r} + "/operator"]
from affinity_driver import testing
from affinity_driver.profiles.nic import NicProfile
assert testing.__file__.startswith({tree!r})
node = testing.Node(NicProfile, ".")
for claim in {claims!r}:
    node.prepare(*claim)
"""


def test_devices_in_use_take_new_claims_after_an_upgrade_and_a_rollback(last_release, tmp_path):
    def released(*claims):
        program = RELEASED.format(tree=str(last_release), claims=claims)
        subprocess.run([sys.executable, "-c", program], cwd=tmp_path, check=True, timeout=120)

    released(("old-plain", "eth1", PLAIN), ("old-red", "eth2", RED))
    node = Node(NicProfile, tmp_path)
    assert node.prepare("old-red", "eth2", RED).env["NIC_PKEY"] == "0x8001"
    for device, fits, differs in (("eth1", PLAIN, RED), ("eth2", RED, PLAIN)):
        with pytest.raises(IncompatibleError, match="another pkey by 1 prepared claim"):
            node.prepare("other", device, differs)
        node.prepare(f"new-{device}", device, fits)
    released(("new-eth1", "eth1", PLAIN), ("new-eth2", "eth2", RED), ("after", "eth1", PLAIN))
    assert len(list((tmp_path / "cdi").iterdir())) == 5
