"""The last step of docs/python-driver.md leaves a profile that uses the hardware, and reports its faults."""

import runpy
import shutil

import pytest
from harness import tutorial

from affinity_driver.errors import HardwareError
from affinity_driver.profiles.base import ProfileOptions


@pytest.fixture
def profile(tmp_path):
    (tmp_path / "crypto.py").write_text(tutorial.for_real_hardware(tmp_path))
    # Any use of the simulation fails.
    return runpy.run_path(str(tmp_path / "crypto.py"))["CryptoProfile"](ProfileOptions(), None)


def test_the_key_ring_reaches_the_device(profile, tmp_path):
    register = tmp_path / "crypto0/key_ring"
    profile.configure("crypto0", {"keyRing": "red"})
    assert register.read_text() == "red\n"
    profile.release("crypto0")
    assert register.read_text() == "\n"


def test_a_fault_is_reported(profile, tmp_path):
    (tmp_path / "crypto1/error").write_text("too hot\n")
    assert [profile.fault(device.name) for device in profile.devices()] == ["", "too hot"]


def test_a_missing_device_is_broken(profile, tmp_path):
    shutil.rmtree(tmp_path / "crypto0")
    assert profile.fault("crypto0") == "cannot read the device: No such file or directory"
    with pytest.raises(HardwareError, match="crypto0"):
        profile.configure("crypto0", {"keyRing": "red"})
