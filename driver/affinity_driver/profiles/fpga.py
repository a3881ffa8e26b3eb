"""An FPGA that pods share if they need the same bitstream.

Unlike a NIC, it takes seconds to program. The bitstream stays loaded after the last claim, so that the next
claim with the same bitstream does not wait. ``keeps_setting`` makes the operator send that claim here.

A container gets the FPGA's device file, and a folder that belongs to its share. The device file is the
node's /dev/zero, so the mock needs no privileges. ``FPGA_DEVICE_FILE`` has its path: in a user namespace,
neither a device node nor a mount can give it another name.

The share's folder has the file `/run/fpga/$FPGA_SHARE_ID/bitstream`. `/dev/$FPGA_DEVICE` is a read-only file
with 64 MiB of zeros, for programs that look for the device by its name. Admin access gets no folder, and
cannot write the device file. A class that derives from this profile gets these only if it also names
`ShareProfile` as a base.
"""

import shutil
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import ClassVar, override

from affinity_driver.hardware import MockDevices
from affinity_driver.json_types import Json, JsonObject
from affinity_driver.state.prepared import Share
from sharing_affinity.api import Extractor

from .base import Device, DeviceNode, Mount, ShareProfile
from .config import Field, decode_fields, text

GROUP = "fpga.sharingaffinity.dev"
V1 = f"{GROUP}/v1"
KIND = "FPGAConfig"

_SCHEMAS: Mapping[tuple[str, str], Mapping[str, Field]] = {(V1, KIND): {"bitstream": Field(text(253))}}
_DEVICE_FILE = "/dev/zero"
_ZEROS = 64 * 2**20


class FpgaProfile(ShareProfile):
    """Shared FPGAs with one bitstream at a time."""

    name: ClassVar[str] = "fpga"
    driver: ClassVar[str] = "fpga.sharingaffinity.dev"
    default_slots: ClassVar[int] = 4
    program_seconds: ClassVar[float] = 3.0
    survives_reboot: ClassVar[bool] = True
    keeps_setting: ClassVar[bool] = True

    @override
    def devices(self) -> Sequence[Device]:
        return [self._device(number) for number in range(self.options.devices)]

    @override
    def extractors(self) -> Sequence[Extractor]:
        return [Extractor("bitstream", 'parameters.?bitstream.orValue("")', GROUP, KIND)]

    @override
    def decode(self, parameters: Json) -> JsonObject:
        return decode_fields(parameters, _SCHEMAS)

    @override
    def configure(self, device: str, keys: Mapping[str, str]) -> None:
        self.hardware.program(device, keys)

    @override
    def release(self, device: str) -> None:
        """Keep the bitstream for the next claim. Remove shares that a driver without shares has left."""
        with suppress(FileNotFoundError):
            shutil.rmtree(_shares(self.hardware, device))

    @override
    def prepare_share(self, share: Share, name: str) -> Sequence[DeviceNode | Mount]:
        node = DeviceNode(_DEVICE_FILE, read_only=share.admin)
        # For programs that read /dev/fpga0 instead of $FPGA_DEVICE_FILE. Real hardware needs only the node.
        zeros = Mount(f"/dev/{share.device}", _file_of_zeros(self.hardware))
        if share.admin:
            return [node, zeros]
        folder = _shares(self.hardware, share.device) / name
        folder.mkdir(parents=True, exist_ok=True)
        file, content = folder / "bitstream", f"{share.keys.get('bitstream', '')}\n".encode()
        if self.hardware.disk.read(file) != content:  # else a container may be reading it
            file.write_bytes(content)
        # One container can have several shares, so each needs a path of its own.
        return [node, zeros, Mount(f"/run/fpga/{share.share_id or share.device}", folder)]

    @override
    def unprepare_share(self, share: Share, name: str) -> None:
        with suppress(FileNotFoundError):
            shutil.rmtree(_shares(self.hardware, share.device) / name)

    @override
    def environment(self, share: Share) -> Mapping[str, str]:
        """``FPGA_BITSTREAM``, ``FPGA_DEVICE_FILE`` and others, also with the device in the name."""
        values = {"BITSTREAM": share.keys.get("bitstream", ""), "SHARE_ID": share.share_id or ""}
        return self.variables("FPGA", share, {**values, "DEVICE_FILE": _DEVICE_FILE})

    def _device(self, number: int) -> Device:
        attributes: JsonObject = {
            "model": {"string": "mock-u250"},
            "pciAddress": {"string": f"0000:5e:{number:02x}.0"},
            "numaNode": {"int": number % 2},
        }
        return Device(f"fpga{number}", attributes, {"slots": self.slot_capacity()})


def _file_of_zeros(hardware: MockDevices) -> Path:
    """Create a sparse file that reads like /dev/zero. Mount it read-only, or a pod could fill the disk."""
    hardware.directory.mkdir(parents=True, exist_ok=True)
    path = hardware.directory / "zeros"
    with path.open("ab") as file:
        file.truncate(_ZEROS)
    return path


def _shares(hardware: MockDevices, device: str) -> Path:
    """The folder with the shares of a device. It has the same path on the node and in the driver's pod."""
    return hardware.directory / f"{device}.shares"
