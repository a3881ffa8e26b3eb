"""The interface between a kind of hardware and the driver.

A driver author implements ``Profile``. The driver calls ``devices`` and ``extractors`` to publish the pool;
``decode`` for each config of a claim; ``configure`` for each of its devices; then ``environment`` for its
containers and ``report`` for its status. ``release`` is called when no claim holds the device any more.
A ``ShareProfile`` also sets up each share, and gives its containers device nodes and mounts.

docs/reference/driver-library.md is the reference: the order of calls, the effects of errors, and the rules
for devices, keys and shares.

Shares need the base class `ShareProfile`. New methods of `Profile` could collide with those of existing
profiles, and a misspelt one would go unnoticed.
"""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from affinity_driver.hardware import MockDevices
from affinity_driver.json_types import Json, JsonObject
from affinity_driver.state.prepared import Share
from sharing_affinity.api import Extractor


@dataclass(frozen=True, slots=True)
class ProfileOptions:
    """Options of the command line; None means the profile's default."""

    devices: int = 2
    slots: int | None = None
    program_seconds: float | None = None


@dataclass(frozen=True, slots=True)
class Device:
    """One device to publish; ``attributes`` and ``capacity`` are as in a ResourceSlice."""

    name: str
    attributes: JsonObject
    capacity: JsonObject
    shareable: bool = True
    taints: tuple[JsonObject, ...] = ()


@dataclass(frozen=True, slots=True)
class DeviceNode:
    """A device file at ``path`` in the container. On the node it is at ``host_path``, by default the same."""

    path: str | Path
    host_path: str | Path | None = None
    read_only: bool = False


@dataclass(frozen=True, slots=True)
class Mount:
    """The node's file or folder ``host_path``, at ``path`` in the container."""

    path: str | Path
    host_path: str | Path
    read_only: bool = True


class Profile(ABC):
    """One kind of hardware."""

    name: ClassVar[str]
    """The value of ``--profile``, and the class of the CDI kind."""
    driver: ClassVar[str]
    """The default name of the DRA driver."""
    default_slots: ClassVar[int] = 16
    """How many claims can share a device."""
    program_seconds: ClassVar[float] = 0.0
    """How long the mock takes to program a device."""
    survives_reboot: ClassVar[bool] = False
    """Whether a device stays programmed over a reboot."""
    keeps_setting: ClassVar[bool] = False
    """Whether a device stays programmed after ``release``. Pods then prefer the device with their keys.

    A subclass inherits the value: set it to False if its ``release`` resets the device.
    """

    def __init__(self, options: ProfileOptions, hardware: MockDevices) -> None:
        self.options = options
        self.hardware = hardware

    def slot_capacity(self) -> JsonObject:
        """The capacity ``slots``. A claim consumes one by default; without a default it would consume all."""
        slots = self.options.slots or self.default_slots
        # The API server requires that minimum plus step fits the value.
        whole = {"min": "1", "step": "1"} if slots > 1 else {"min": "1"}
        return {"value": str(slots), "requestPolicy": {"default": "1", "validRange": whole}}

    @abstractmethod
    def devices(self) -> Sequence[Device]:
        """The devices of this node."""

    @abstractmethod
    def extractors(self) -> Sequence[Extractor]:
        """The affinity keys. All claims on a device have equal values for them.

        A key with a ``default`` is optional, and can be added while devices are in use.
        """

    @abstractmethod
    def decode(self, parameters: Json) -> JsonObject:
        """Settings from one opaque config. Raises ConfigError for unknown fields and wrong types."""

    @abstractmethod
    def configure(self, device: str, keys: Mapping[str, str]) -> None:
        """Program the device for ``keys``; return quickly if it already is. Raises HardwareError."""

    @abstractmethod
    def release(self, device: str) -> None:
        """Clean up after the last claim; reset the device unless ``keeps_setting``. Raises HardwareError."""

    @abstractmethod
    def environment(self, share: Share) -> Mapping[str, str]:
        """Variables for containers that use this share; at least one, unless they get a file."""

    def fault(self, device: str) -> str:
        """The device's fault, "" if it is healthy. Called every few seconds."""
        return self.hardware.fault(device)

    @staticmethod
    def variables(prefix: str, share: Share, values: Mapping[str, str]) -> dict[str, str]:
        """Each value as ``PREFIX_NAME`` and ``PREFIX_DEVICE_NAME``, for containers with several devices."""
        device = share.device.upper().replace("-", "_")
        variables = {f"{prefix}_DEVICE": share.device}
        for name, value in values.items():
            variables |= {f"{prefix}_{name}": value, f"{prefix}_{device}_{name}": value}
        return variables

    def report(self, share: Share) -> JsonObject:
        """``data`` and ``networkData`` of the device in the claim's status (KEP-4817)."""
        return {"data": {"keys": dict(share.keys), "settings": share.settings}}


class ShareProfile(Profile):
    """Hardware that containers reach through files, or that needs a set-up for each share.

    The device is locked during both methods. docs/reference/driver-library.md#shareprofile has their rules.
    """

    @abstractmethod
    def prepare_share(self, share: Share, name: str) -> Sequence[DeviceNode | Mount]:
        """Set up the share after ``configure``, and return its containers' files. Raises HardwareError.

        It is called again while containers run: add what is missing, change nothing else, and return the
        same files.
        """

    @abstractmethod
    def unprepare_share(self, share: Share, name: str) -> None:
        """Remove the share before ``release``. It may be half set up, or not at all.

        Return normally if the share or its device is gone. After an exception the claim keeps its devices,
        and the kubelet calls again.
        """
