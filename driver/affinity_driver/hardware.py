"""Mock hardware.

``MockDevices`` plays the device's own memory: it keeps the programmed values while the driver is down, and
loses them at a reboot unless they are flashed. With real hardware, replace this module and a profile; the
rest stays.
"""

import json
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

import structlog

from .disk import Disk
from .errors import HardwareError


@dataclass
class MockDevices:
    """The programmed values of each device, in one file each in ``directory``.

    ``seconds`` is how long programming takes. The caller locks a device while it is programmed or reset.
    """

    directory: Path
    boot_id: str
    seconds: float = 0.0
    survives_reboot: bool = False
    disk: Disk = field(default_factory=Disk)
    sleep: Callable[[float], None] = time.sleep

    def values(self, device: str) -> dict[str, str]:
        """The programmed values; empty for a blank device."""
        try:
            registers = json.loads(self.disk.read(self._file(device)) or b"{}")
            if not self.survives_reboot and registers["boot"] != self.boot_id:
                return {}
            return {str(key): str(value) for key, value in registers["values"].items()}
        except ValueError, KeyError, TypeError, AttributeError:
            return {}

    def known(self) -> set[str]:
        """The devices that are programmed or have a fault."""
        return {path.stem for path in self.directory.glob("*") if path.suffix in (".json", ".fault")}

    def program(self, device: str, values: Mapping[str, str]) -> None:
        """Program the device, unless it has these values. Raises HardwareError if it has a fault."""
        if self.values(device) == dict(values):
            return
        if fault := self.fault(device):
            raise HardwareError(f"device {device} cannot be programmed: {fault}")
        self.reset(device)  # an interrupted programming leaves the device blank
        self.sleep(self.seconds)
        self.directory.mkdir(parents=True, exist_ok=True)
        registers = {"boot": self.boot_id, "values": dict(values)}
        self.disk.write(self._file(device), json.dumps(registers, sort_keys=True).encode())
        structlog.get_logger("affinity_driver.hardware").info("programmed", device=device, keys=dict(values))

    def reset(self, device: str) -> None:
        self.disk.sweep_temporaries(self.directory, f"{device}.json.")
        self.disk.remove(self._file(device))

    def fault(self, device: str) -> str:
        """The device's fault, "" for none. To break a device, create the file ``DEVICE.fault``."""
        data = self.disk.read(self.directory / f"{device}.fault")
        return "" if data is None else data.decode(errors="replace").strip() or "broken"

    def _file(self, device: str) -> Path:
        return self.directory / f"{device}.json"


def boot_id() -> str:
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()
