"""Tests a profile without a cluster: see docs/tasks/python-driver.md#test-the-driver.

``Node`` writes an allocation in place of the operator, and reads the CDI file in place of the container
runtime. Everything between these two steps is the code of a running driver (`prepare.py`, from step 2).

`Node` fails if a cluster would refuse the results of the profile:

* an extractor that does not compile, returns no string, or costs too much, alone or with the others;
* an invalid name of the driver, a device, an attribute or a capacity, or an invalid value of an attribute;
* a variable or path that has a NUL character, or is not UTF-8;
* a `DeviceNode` whose source is a symbolic link or a folder.

These raise `AssertionError`. A `name` that CDI refuses raises `ProfileError`. `Node.prepare` sets up each
claim twice, because the kubelet may repeat its call.

`Node` warns about a `DeviceNode` whose source is a regular file. It also warns about a `Mount` from `/dev`,
except from `/dev/shm`, which can stop pods with `hostUsers: false`. A source may be missing, so tests need no
hardware. The numbers in a `requestPolicy` and the contents of taints are not checked.

Library and operator use the same extractors, so a comparison of the two would always pass. Therefore
`Node.check_sharing` needs the groups of configs that may share a device.
"""

import json
import stat
import sys
import uuid
import warnings
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import product
from pathlib import Path

from sharing_affinity.api.dra.classes import FROM_CLAIM, FROM_CLASS

from .cdi import CdiDirectory
from .claims.resolve import Resolver
from .disk import Disk
from .errors import HardwareError, IncompatibleError, PrepareError
from .hardware import MockDevices
from .json_types import Json, JsonObject
from .prepare import DeviceState
from .profiles import Profile, ProfileOptions
from .profiles.checked import CheckedProfile
from .profiles.definition import check_class, create, driver_name, unused_methods
from .publish.admission import refusals
from .publish.slices import Pool

__all__ = ["Container", "Node"]

_NODE, _BOOT = "test-node", "test-boot"


@dataclass(frozen=True, slots=True)
class Container:
    """What a container gets from a claim."""

    env: Mapping[str, str]
    device_nodes: Mapping[str, Path]
    """Paths on the host, by their path in the container."""
    mounts: Mapping[str, Path]
    """Paths on the host, by their path in the container."""
    read_only: frozenset[str]
    """The device nodes and mounts that the container cannot write."""


class Node:
    """A driver with its files in ``directory``. A second one with the same directory is a restart.

    A refusal raises PrepareError. A mistake of the profile raises AssertionError, so that no test takes it
    for a refusal. So do results that admission or the container runtime would refuse.
    """

    def __init__(
        self, profile: type[Profile], directory: Path, options: ProfileOptions | None = None
    ) -> None:
        check_class(profile)
        for warning in unused_methods(profile):
            warnings.warn(warning, stacklevel=2)
        directory = Path(directory).absolute()
        plugin = directory / "plugins" / driver_name(profile)
        plugin.mkdir(parents=True, exist_ok=True)
        self._profile = create(profile, options or ProfileOptions(), MockDevices(plugin / "hardware", _BOOT))
        self._mistakes: list[str] = []
        self._cdi = CdiDirectory(directory / "cdi", profile.driver, profile.name, Disk())
        with self._failing_on_mistakes():
            self._checked = checked = CheckedProfile(self._profile, self._event)
            self._resolver = Resolver(profile.driver, _NODE, checked)
            self._state = DeviceState(plugin, checked, self._cdi, _BOOT, Disk())
            pool = Pool(profile.driver, _NODE, "", tuple(checked.devices()), tuple(checked.extractors()))
            self._mistakes += refusals(pool)
            self._state.start()
            for device in pool.devices:
                checked.fault(device.name)

    @property
    def profile(self) -> Profile:
        """The instance that the driver calls."""
        return self._profile

    def prepare(
        self,
        claim: str,
        device: str,
        config: Json = None,
        *,
        class_config: Json = None,
        consumed: Mapping[str, str] | None = None,
        admin: bool = False,
    ) -> Container:
        """Prepare the claim of this name on ``device``. A prepared claim keeps its settings.

        ``config`` and ``class_config`` are the opaque parameters of the claim and of its DeviceClass.
        ``consumed`` replaces the default amounts of capacities, and is not rounded by a request policy.
        """
        uid = _uid(claim)
        configs = [
            {"source": source, "opaque": {"driver": self._profile.driver, "parameters": parameters}}
            for source, parameters in ((FROM_CLASS, class_config), (FROM_CLAIM, config))
            if parameters is not None
        ]
        with self._failing_on_mistakes():
            result = self._result(uid, device, consumed or {}) | {"adminAccess": admin}
            allocated = {
                "metadata": {"namespace": "default", "name": claim, "uid": uid},
                "status": {"allocation": {"devices": {"results": [result], "config": configs}}},
            }
            known = self._state.snapshot().claims.get(uid)
            wanted = self._resolver.resolve(allocated, known, self._checked.extractors)
            self._state.prepare(wanted)
            self._state.prepare(wanted)  # as after a restart: every method must allow a second call
            self._checked.report(wanted.shares[0])  # a driver would now write the claim's status
        (entry,) = json.loads(self._cdi.file(uid).read_bytes())["devices"]
        container = _container(entry["containerEdits"])
        _check_files(container)
        return container

    def unprepare(self, claim: str) -> None:
        """Undo ``prepare``. As for the kubelet, an unknown claim is no error."""
        with self._failing_on_mistakes():
            self._state.unprepare(_uid(claim))

    def check_sharing(self, device: str, *groups: Sequence[Json]) -> None:
        """Check that extractors and refusals agree, with every pair of configs on the unused ``device``.

        Configs of one group must share the device. Those of different groups must be kept apart by an
        extractor, because the operator knows no other refusal. Raises AssertionError.
        """
        if not groups or not all(isinstance(group, list | tuple) and group for group in groups):
            raise ValueError("give one or more groups, each a list with at least one config")
        if holders := self._state.snapshot().holders(device):
            raise ValueError(f"device {device} is in use; unprepare claim {holders[0][0].name} first")
        numbered = [(number, config) for number, group in enumerate(groups) for config in group]
        for _, config in numbered:
            if refusal := self._refusal(device, config):
                raise AssertionError(f"the unused device {device} refuses {config}: {refusal}")
        for (group, holder), (other_group, joiner) in product(numbered, repeat=2):
            if problem := _disagreement(self._refusal(device, holder, joiner), together=group == other_group):
                raise AssertionError(f"{problem}\n  first:  {holder}\n  second: {joiner}")

    def _refusal(self, device: str, *configs: Json) -> PrepareError | None:
        """Prepare a claim for each config, and undo them all."""
        claims = {f"check-sharing-{number}": config for number, config in enumerate(configs)}
        try:
            for claim, config in claims.items():
                self.prepare(claim, device, config)
        except PrepareError as error:
            return error
        finally:
            for claim in claims:
                self.unprepare(claim)
        return None

    def _result(self, uid: str, name: str, consumed: Mapping[str, str]) -> JsonObject:
        result = {"request": "main", "driver": self._profile.driver, "pool": _NODE, "device": name}
        device = next((device for device in self._checked.devices() if device.name == name), None)
        if device is None or not device.shareable:
            return result
        if unknown := sorted(consumed.keys() - device.capacity.keys()):
            raise ValueError(f"device {name} has no capacity {unknown[0]}; it has {list(device.capacity)}")
        defaults = {
            key: capacity["requestPolicy"].get("default", capacity["value"])
            for key, capacity in device.capacity.items()
        }
        return {**result, "shareID": _uid(uid), "consumedCapacity": {**defaults, **consumed}}

    def _event(self, reason: str, text: str) -> None:
        if reason != "ProfileFailed":
            warnings.warn(text, stacklevel=1)
        elif not isinstance(sys.exception(), HardwareError):  # a test may break a device on purpose
            self._mistakes.append(text)

    @contextmanager
    def _failing_on_mistakes(self) -> Iterator[None]:
        """Raise the mistakes that a running driver only reports as Events."""
        try:
            yield
        finally:
            mistakes, self._mistakes = self._mistakes, []
            if mistakes:
                raise AssertionError("\n".join(dict.fromkeys(mistakes)))


def _uid(name: str) -> str:
    return str(uuid.uuid5(uuid.NAMESPACE_OID, name))


def _container(edits: JsonObject) -> Container:
    nodes, mounts = edits.get("deviceNodes", ()), edits.get("mounts", ())
    read_only = [node["path"] for node in nodes if "w" not in node["permissions"]]
    read_only += [mount["containerPath"] for mount in mounts if "ro" in mount["options"]]
    return Container(
        env=dict(entry.split("=", 1) for entry in edits.get("env", ())),
        device_nodes={node["path"]: Path(node["hostPath"]) for node in nodes},
        mounts={mount["containerPath"]: Path(mount["hostPath"]) for mount in mounts},
        read_only=frozenset(read_only),
    )


def _check_files(container: Container) -> None:
    """Check the sources as the runtime does. They may be missing: this machine need not have the hardware."""
    for path, source in container.device_nodes.items():
        problem = f"CDI refuses the DeviceNode {path}: {source} is"
        try:
            mode = source.lstat().st_mode
        except OSError:
            continue
        if stat.S_ISLNK(mode):
            raise AssertionError(f"{problem} a symbolic link; use the path of its target")
        if stat.S_ISDIR(mode):
            raise AssertionError(f"{problem} a folder; name each device file in it")
        if stat.S_ISREG(mode):  # only a warning, because a test may use it in place of a device
            warnings.warn(f"{problem} a regular file; use a Mount", stacklevel=3)
    for path, source in container.mounts.items():
        if source.is_relative_to("/dev") and not source.is_relative_to("/dev/shm"):
            warnings.warn(
                f"the Mount {path} can stop pods with hostUsers: false, because {source} is in /dev; use a "
                "DeviceNode without host_path, and put its path into a variable",
                stacklevel=3,
            )


def _disagreement(refusal: PrepareError | None, *, together: bool) -> str:
    """Say what is wrong with the answer to a second claim on a device; "" if nothing is."""
    if refusal is None:
        return "" if together else "configs of different groups share the device: no extractor separates them"
    # A profile can raise this error too, but it cannot know the holders.
    if not (isinstance(refusal, IncompatibleError) and refusal.holders):
        return f"the extractors let these configs share the device, but the profile refuses: {refusal}"
    if refusal.key is None:
        return f"the device has no room for two claims: {refusal}"
    return f"extractor {refusal.key} separates configs of one group" if together else ""
