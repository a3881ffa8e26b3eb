"""The profile for accelerators that the kernel shows in sysfs."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import override

from affinity_driver.errors import HardwareError
from affinity_driver.profiles.base import Device

from .profile import CryptoProfile

ACCELERATORS = Path("/sys/class/crypto-accel")


class SysfsProfile(CryptoProfile):
    @override
    def devices(self) -> Sequence[Device]:
        folders = sorted(ACCELERATORS.glob("crypto*"))
        return [Device(one.name, {}, {"slots": self.slot_capacity()}) for one in folders]

    @override
    def configure(self, device: str, keys: Mapping[str, str]) -> None:
        self._load(device, keys["keyRing"])

    @override
    def release(self, device: str) -> None:
        self._load(device, "")

    @override
    def fault(self, device: str) -> str:
        try:
            return (ACCELERATORS / device / "error").read_text().strip()
        except OSError as error:
            return f"cannot read the device: {error.strerror}"

    @override
    def _device_file(self, device: str) -> str:
        return f"/dev/{device}"

    def _load(self, device: str, key_ring: str) -> None:
        register = ACCELERATORS / device / "key_ring"
        try:
            if register.read_text().strip() != key_ring:  # other pods may use it
                register.write_text(f"{key_ring}\n")
        except OSError as error:
            raise HardwareError(f"device {device}: {error.strerror}") from error
