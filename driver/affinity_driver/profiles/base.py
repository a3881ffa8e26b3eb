"""The interface between a kind of hardware and the driver.

A driver author implements ``Profile``. The driver calls ``devices`` and ``extractors`` to publish the pool;
``decode`` for each config of a claim; ``configure`` for each of its devices; then ``environment`` for its
containers and ``report`` for its status. ``release`` is called when no claim holds the device any more.
A ``ShareProfile`` also sets up each share, and gives its containers device nodes and mounts.

The calls, in their order:

* The driver starts: `devices`, `extractors`; `prepare_share` and `environment` for each prepared share;
  `release` for each unused device.
* The first pod of a claim starts: `decode` for each config; `configure` for each device; `prepare_share`,
  `environment` and `report` for each share.
* The kubelet asks again, as after a kill or a reboot: the same, without `decode`.
* A CDI file is lost: `prepare_share`, `environment`.
* The last pod of a claim ends, its first prepare fails, or the claim is gone: `unprepare_share` for each
  share; `release` for each device without another claim.
* Every two seconds: `devices`; `fault` for each device.

`configure`, `release`, `prepare_share` and `unprepare_share` never overlap on one device. Different devices
are served in parallel. Keep the other methods quick, because other devices wait for them. The library does
not interrupt a method that hangs.

The results of `prepare_share` in a pod with `hostUsers: false`, which runs in a user namespace:

* `DeviceNode(path)`: works. The file keeps the node's owner and mode, so it must be open to all users, as
  with mode `0666`.
* `DeviceNode(path, host_path)`: the container does not start, because runc looks for `path` on the node. This
  also applies to rootless nodes.
* `Mount` of a file in the node's `/dev`: with CDI 1.1.1, as in containerd 2.4.2, the container does not
  start: `failed to set MOUNT_ATTR_IDMAP`.
* `Mount` of another file or folder: works if its file system supports ID-mapped mounts, as ext4 does.

Raise `ConfigError` for a user's wrong config, and `HardwareError` for a broken device. Any other exception,
or a result of the wrong type, is a mistake. Its effect depends on the method:

* `decode`, `configure`, `prepare_share`, `environment`: the claim's pod does not start, and its Event has the
  error. The kubelet retries.
* `unprepare_share`, `release`: the claim keeps its devices, and its pod stays `Terminating`. The kubelet
  retries. Only after a `HardwareError` of `release` does the pod end.
* `fault`: this device is unhealthy, and gets a taint.
* `report`: the claim's status lacks your data.
* `devices`, `extractors`: the last answer stays in use. If the first call fails, the driver does not start.
* one entry of `devices`: this device is not published. If only the API server finds the mistake, it refuses
  the whole slice, and the Node gets the Event `PublishFailing`.

The driver does not start without `name`, `driver` or a required method. A misspelt optional method, such as
`faults`, gets the Event `ProfileMethodUnused`.

The names of a profile:

* `driver`: the name of the DRA driver: a lowercase DNS name of at most 63 characters.
* `name`: the class of its CDI devices. It begins with an ASCII letter and ends with a letter or digit.
  Between them, `-`, `_` and `.` are allowed too.

CDI devices have the kind `DRIVER/NAME`. CDI allows no digit at the start, so the driver `5g.example.com`
gets the kind `dra_5g.example.com/NAME`. Claims and slices use the plain name.

`devices` returns a list of `Device`:

* `name`: a DNS label, such as `eth1`.
* `attributes`: as in a ResourceSlice, such as `{"numaNode": {"int": 0}}`.
* `capacity`: as in a ResourceSlice. `{"slots": self.slot_capacity()}` lets `default_slots` claims share the
  device.
* `shareable=True`: publishes `allowMultipleAllocations`. Each capacity of such a device needs a
  `requestPolicy`; other devices cannot have one.
* `taints=()`: up to 15 taints, as in a ResourceSlice.

`affinity_driver.state.prepared.Share` is the part of a device that one request of a claim has got:

* `device`, `pool`, `request`: their names in the claim's allocation.
* `share_id`: the allocation's `shareID`, or `None` if the device is not shareable.
* `keys`: the value of each extractor. Values are strings, also for numbers and booleans.
* `settings`: the merged results of `decode`.
* `consumed`: the amount of each capacity, such as `{"slots": "1"}`.
* `admin`: whether this is admin access. Then `keys` may be empty.

`decode_fields(parameters, {(API_VERSION, KIND): FIELDS})` of `affinity_driver.profiles.config` implements
`decode`. `FIELDS` has a `Field(check, required=False)` for each name. Other names raise `ConfigError`.

* `text(limit)`: a printable string of 1 to `limit` characters.
* `integer(lowest, highest)`: an integer within these bounds.
* `boolean()`: `true` and `false`.
* any other function: it returns the value, such as a decimal number or one of several words. To refuse, it
  raises `ValueError`.

A `Field` only checks a config. To keep pods with different values apart, add an extractor.

Consecutive configs with the same `apiVersion` and `kind` are merged before `decode`, so your defaults do not
replace values of the DeviceClass. Only one of them needs to set a required field. Other configs are merged
after `decode`.

`extractors` returns a list of `sharing_affinity.api.Extractor(name, expression, api_group, kind)`. For a
field with text, a number or a boolean, `sharing_affinity.api.extractors.expression_for(field)` returns the
expression. For `frequencyMHz: 1090` and `biasTee: false`, `configure` gets the keys `{"frequencyMHz": "1090",
"biasTee": "false"}`. A nested field has dots, as in `tuner.frequencyMHz`. A claim must set each key, in its
own config or through its DeviceClass. Only a SharingAffinityDriver can give a key a default.

`self.options` is an `affinity_driver.profiles.ProfileOptions` with these flags of `affinity-driver`:

* `devices=2`: `--devices`, read by a profile that simulates its devices.
* `slots=None`: `--slots`, read by `slot_capacity()`, in place of `default_slots`.
* `program_seconds=None`: `--program-seconds`, read by `self.hardware`, in place of the class value.

`self.hardware` is an `affinity_driver.hardware.MockDevices`. It keeps the values of each device in a file.
They survive a restart of the driver, and with `survives_reboot = True` also a reboot.

* `program(device, values)`: stores the values, unless the device has them. Takes `program_seconds`, except
  in `testing.Node`. Raises `HardwareError` if the device has a fault.
* `values(device)`: returns the stored values, or `{}`.
* `reset(device)`: removes them.
* `fault(device)`: returns the text of the file `DEVICE.fault` in `directory`, or `""`. Create this file to
  break a device. The inherited `Profile.fault` calls this.
* `directory`: the folder of these files, below the driver's plugin directory. It may not exist yet.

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
        """The affinity keys. All claims on a device have equal values for them."""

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

    The device is locked during both methods. They have these rules:

    * Find a share by its ``name``. The name is unique, survives restarts and reboots, and is fit for a file
      name. Keep nothing only in memory: another process may remove the share.
    * Give each share its own path in the container. A container can have several claims, and gets only one
      file for each path.
    * Check ``share.admin``. Both methods also run for admin access. Such a share may have no keys, and does
      not keep its device configured.

    ``prepare_share`` returns the files of the share's containers:

    * ``DeviceNode(path, host_path=None, read_only=False)``: the node's device file ``host_path``, at
      ``path``. By default, both paths are the same.
    * ``Mount(path, host_path, read_only=True)``: the node's file or folder ``host_path``, at ``path``.

    The container runtime reads ``host_path`` on the node. So the driver needs no access to a file that it
    only passes on. The example DaemonSets mount /var/lib/kubelet/plugins at the same path as on the node. Add
    a ``hostPath`` volume for any other folder that your methods change. To open a device file itself, the
    driver needs ``privileged: true``.

    Let ``release`` remove the shares that are left on its device, as the example FPGA driver does. They stay
    after a rollback to a version of your driver without shares.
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
