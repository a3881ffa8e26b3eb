"""A NIC that up to 16 pods share if they need the same subnet and the same InfiniBand partition.

``subnet`` is a required key, and ``pkey`` an optional one. ``mtu`` and ``vlan`` are set for each share, as on
a virtual function, so pods on one NIC can differ in them. A container gets each setting as a variable.

The opaque config has two versions: ``v1beta1`` calls the field ``subnetID``, ``v1`` calls it ``subnet``.
The extractor reads both, so claims of both versions can share a NIC while users migrate.
"""

import hashlib
from collections.abc import Mapping, Sequence
from typing import ClassVar, override

from affinity_driver.json_types import Json, JsonObject
from affinity_driver.state.prepared import Share
from sharing_affinity.api import Extractor

from .base import Device, Profile
from .config import Field, decode_fields, integer, text

GROUP = "nic.sharingaffinity.dev"
V1 = f"{GROUP}/v1"
V1BETA1 = f"{GROUP}/v1beta1"
KIND = "NICConfig"

_COMMON = {"pkey": Field(text(64)), "mtu": Field(integer(576, 9216)), "vlan": Field(integer(1, 4094))}
_SCHEMAS: Mapping[tuple[str, str], Mapping[str, Field]] = {
    (V1, KIND): {"subnet": Field(text(253)), **_COMMON},
    (V1BETA1, KIND): {"subnetID": Field(text(253)), **_COMMON},
}

_SUBNET = f"""\
parameters.apiVersion == "{V1BETA1}"
  ? parameters.?subnetID.orValue("")
  : parameters.?subnet.orValue("")"""
_PKEY = 'parameters.?pkey.orValue("")'
DEFAULT_PKEY = "0xffff"
"""The default partition of InfiniBand."""


class NicProfile(Profile):
    """Shared NICs with one subnet and one partition at a time."""

    name: ClassVar[str] = "nic"
    driver: ClassVar[str] = "nic.sharingaffinity.dev"

    @override
    def devices(self) -> Sequence[Device]:
        return [self._device(number) for number in range(1, self.options.devices + 1)]

    @override
    def extractors(self) -> Sequence[Extractor]:
        return [
            Extractor("pkey", _PKEY, GROUP, KIND, default=DEFAULT_PKEY),
            Extractor("subnet", _SUBNET, GROUP, KIND),
        ]

    @override
    def decode(self, parameters: Json) -> JsonObject:
        """Settings with the field names of ``v1``."""
        settings = decode_fields(parameters, _SCHEMAS)
        if "subnetID" in settings:
            settings["subnet"] = settings.pop("subnetID")
        return settings

    @override
    def configure(self, device: str, keys: Mapping[str, str]) -> None:
        # A NIC is in the default partition until it is programmed for another one.
        self.hardware.program(device, dict(sorted(keys.items() - {("pkey", DEFAULT_PKEY)})))

    @override
    def release(self, device: str) -> None:
        self.hardware.reset(device)

    @override
    def report(self, share: Share) -> JsonObject:
        network = {"interfaceName": share.device, "hardwareAddress": _mac(share)}
        return {**super().report(share), "networkData": network}

    @override
    def environment(self, share: Share) -> Mapping[str, str]:
        """``NIC_SUBNET``, ``NIC_MAC`` and others, also with the device in the name."""
        subnet = share.keys.get("subnet", "")
        values = {"SUBNET": subnet, "SHARE_ID": share.share_id or "", "MAC": _mac(share)}
        values |= {
            name.upper(): str(share.settings[name])
            for name in ("pkey", "mtu", "vlan")
            if name in share.settings
        }
        return self.variables("NIC", share, values)

    def _device(self, number: int) -> Device:
        return Device(
            name=f"eth{number}",
            attributes={
                "interface": {"string": f"eth{number}"},
                "physicalFunction": {"string": f"pf{(number - 1) // 2}"},
                "pciAddress": {"string": f"0000:3b:{number // 8:02x}.{number % 8}"},
                "numaNode": {"int": (number - 1) % 2},
                "linkSpeedGbps": {"int": 100},
                "rdma": {"bool": True},
            },
            capacity={"slots": self.slot_capacity()},
        )


def _mac(share: Share) -> str:
    """A locally administered address for the share, as a virtual function has."""
    digest = hashlib.sha256(f"{share.pool}/{share.device}/{share.share_id}".encode()).digest()
    return ":".join(f"{byte:02x}" for byte in (0x02, *digest[:5]))
