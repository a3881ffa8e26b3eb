"""Simulated crypto accelerators, shared by pods that use the same key ring."""

import shutil
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import override

from affinity_driver.json_types import Json, JsonObject
from affinity_driver.profiles.base import Device, DeviceNode, Mount, ShareProfile
from affinity_driver.profiles.config import Field, decode_fields, integer, text
from affinity_driver.state.prepared import Share
from sharing_affinity.api import Extractor, expression_for

GROUP, KIND = "crypto.example.com", "CryptoConfig"

# What users can write. The driver refuses unknown fields.
FIELDS = {"keyRing": Field(text(64), required=True), "queues": Field(integer(1, 16))}

# The setting that must be equal.
KEY_RING = Extractor("keyRing", expression_for("keyRing"), GROUP, KIND)


class CryptoProfile(ShareProfile):
    name = "crypto"
    driver = "crypto.example.com"
    default_slots = 8

    @override
    def devices(self) -> Sequence[Device]:
        attributes = {"model": {"string": "mock-crypto"}}
        return [
            Device(f"crypto{number}", attributes, {"slots": self.slot_capacity()})
            for number in range(self.options.devices)
        ]

    @override
    def extractors(self) -> Sequence[Extractor]:
        return [KEY_RING]

    @override
    def decode(self, parameters: Json) -> JsonObject:
        return decode_fields(parameters, {(f"{GROUP}/v1", KIND): FIELDS})

    @override
    def configure(self, device: str, keys: Mapping[str, str]) -> None:
        self.hardware.program(device, keys)

    @override
    def release(self, device: str) -> None:
        self.hardware.reset(device)

    @override
    def prepare_share(self, share: Share, name: str) -> Sequence[DeviceNode | Mount]:
        session = self._session(name)
        session.mkdir(parents=True, exist_ok=True)  # calls can repeat
        for number in range(share.settings.get("queues", 1)):
            (session / f"queue{number}").touch()
        return [
            DeviceNode(f"/dev/{share.device}", self._device_file(share.device)),
            Mount(f"/run/crypto/{share.share_id}", session),
        ]

    @override
    def unprepare_share(self, share: Share, name: str) -> None:
        with suppress(FileNotFoundError):
            shutil.rmtree(self._session(name))

    @override
    def environment(self, share: Share) -> Mapping[str, str]:
        return {
            "CRYPTO_DEVICE": share.device,
            "CRYPTO_KEY_RING": share.keys.get("keyRing", ""),  # admin access needs none
            "CRYPTO_SESSION": f"/run/crypto/{share.share_id}",
        }

    def _session(self, name: str) -> Path:
        # This folder has the same path in the driver's pod and on the node.
        return self.hardware.directory / "sessions" / name

    def _device_file(self, device: str) -> str:
        return "/dev/urandom"
