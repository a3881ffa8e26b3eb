"""The example driver of 0.3.0, which its users have copied, works with today's library."""

import runpy
from pathlib import Path

import pytest

from affinity_driver.errors import ConfigError, IncompatibleError
from affinity_driver.testing import Node

PROGRAM = Path(__file__).parent / "programs/crypto_3222afc2.py.txt"


def config(**settings):
    return {"apiVersion": "crypto.example.com/v1", "kind": "CryptoConfig", **settings}


def test_each_share_gets_its_device_node_and_its_folder(tmp_path):
    node = Node(runpy.run_path(str(PROGRAM))["CryptoProfile"], tmp_path)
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
