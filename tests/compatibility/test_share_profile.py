"""The example drivers of 0.3.0 and 0.4.0, which their users have copied, work with today's library."""

import runpy
from pathlib import Path

import pytest

from affinity_driver.errors import ConfigError, IncompatibleError
from affinity_driver.testing import Node

PROGRAMS = Path(__file__).parent / "programs"


def config(**settings):
    return {"apiVersion": "crypto.example.com/v1", "kind": "CryptoConfig", **settings}


@pytest.mark.parametrize("commit", ["3222afc2", "9d85951a"])
def test_each_share_gets_its_device_node_and_its_folder(tmp_path, commit):
    node = Node(runpy.run_path(str(PROGRAMS / f"crypto_{commit}.py.txt"))["CryptoProfile"], tmp_path)
    container = node.prepare("red", "crypto0", config(keyRing="red", queues=2))
    assert container.device_nodes == {"/dev/crypto0": Path("/dev/urandom")}
    session = container.mounts[container.env["CRYPTO_SESSION"]]
    assert sorted(file.name for file in session.iterdir()) == ["queue0", "queue1"]
    with pytest.raises(IncompatibleError):
        node.prepare("blue", "crypto0", config(keyRing="blue"))
    with pytest.raises(ConfigError):
        node.prepare("many", "crypto0", config(keyRing="red", queues=17))
    node.unprepare("red")
    assert not session.exists()
    node.check_sharing("crypto0", [config(keyRing="red")], [config(keyRing="blue")])
