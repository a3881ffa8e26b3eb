"""The profile for real hardware, with a temporary folder in place of sysfs."""

from pathlib import Path

import pytest
from affinity_driver.errors import HardwareError
from affinity_driver.testing import Node

from crypto_driver import sysfs

RED = {"apiVersion": "crypto.example.com/v1", "kind": "CryptoConfig", "keyRing": "red"}


@pytest.fixture
def device(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    folder = tmp_path / "sys/crypto7"
    folder.mkdir(parents=True)
    (folder / "key_ring").touch()
    (folder / "error").touch()
    monkeypatch.setattr(sysfs, "ACCELERATORS", folder.parent)
    return folder


@pytest.fixture
def node(device: Path, tmp_path: Path) -> Node:
    return Node(sysfs.SysfsProfile, tmp_path)


def test_the_key_ring_stays_until_the_last_claim_ends(node: Node, device: Path) -> None:
    node.prepare("first", "crypto7", RED)
    container = node.prepare("second", "crypto7", RED)
    assert container.device_nodes == {"/dev/crypto7": Path("/dev/crypto7")}
    node.unprepare("first")
    assert (device / "key_ring").read_text() == "red\n"
    node.unprepare("second")
    assert (device / "key_ring").read_text() == "\n"


def test_a_fault_is_reported(node: Node, device: Path) -> None:
    assert node.profile.fault("crypto7") == ""
    (device / "error").write_text("too hot\n")
    assert node.profile.fault("crypto7") == "too hot"


def test_an_unreadable_device_is_broken(node: Node, device: Path) -> None:
    for path in device.iterdir():
        path.unlink()
    assert node.profile.fault("crypto7").startswith("cannot read the device")
    with pytest.raises(HardwareError, match="crypto7"):
        node.prepare("red", "crypto7", RED)
