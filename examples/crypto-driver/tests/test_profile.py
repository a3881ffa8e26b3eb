from pathlib import Path

import pytest
from affinity_driver.errors import ConfigError, IncompatibleError
from affinity_driver.testing import Node

from crypto_driver.profile import CryptoProfile

RED = {"apiVersion": "crypto.example.com/v1", "kind": "CryptoConfig", "keyRing": "red"}
BLUE = {**RED, "keyRing": "blue"}


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(CryptoProfile, tmp_path)


def test_a_container_gets_the_device_and_its_queues(node: Node) -> None:
    container = node.prepare("red", "crypto0", {**RED, "queues": 2})
    assert container.env["CRYPTO_KEY_RING"] == "red"
    assert container.device_nodes == {"/dev/crypto0": Path("/dev/urandom")}
    session = container.mounts[container.env["CRYPTO_SESSION"]]
    assert {path.name for path in session.iterdir()} == {"queue0", "queue1"}
    node.unprepare("red")
    assert not session.exists()


def test_wrong_claims_are_refused(node: Node) -> None:
    node.prepare("red", "crypto0", RED)
    with pytest.raises(IncompatibleError, match="in use with another keyRing"):
        node.prepare("blue", "crypto0", BLUE)
    with pytest.raises(ConfigError, match="queus: unknown field"):
        node.prepare("typo", "crypto0", {**RED, "queus": 2})


def test_only_the_key_ring_keeps_pods_apart(node: Node) -> None:
    node.check_sharing("crypto0", [RED, {**RED, "queues": 4}], [BLUE])
