"""Every call of a profile goes through here, so that a mistake of its author stays small and is named.

A mistake is an exception other than PrepareError, or a result of the wrong type. It fails the claim or
marks the device that the call was about. A warning names method and line. It lacks the exception's text,
which may quote a tenant's settings: only the log and the claim's own error have that.
"""

from __future__ import annotations

import inspect
import json
import re
import time
import traceback
from collections.abc import Callable, Iterable, Mapping
from copy import deepcopy
from dataclasses import replace
from pathlib import Path
from typing import Any

import structlog

from affinity_driver.errors import HardwareError, PrepareError
from affinity_driver.json_types import Json, JsonObject
from affinity_driver.keys import KeyReader
from affinity_driver.state.prepared import Share
from sharing_affinity.api import Extractor
from sharing_affinity.api.extractors import for_slice

from .base import Device, DeviceNode, Mount, Profile
from .definition import sets_up_shares

LOG_AGAIN = 60.0
"""Seconds until the same mistake is logged again; ``fault`` is called every few seconds."""
_UNUSABLE = re.compile(r"[\0\ud800-\udfff]")
"""runc refuses NUL, and CDI refuses the surrogates that stand for undecodable bytes."""
_NO_TEXT = "has a NUL character or is not UTF-8"


class MistakeError(PrepareError):
    """A method of the profile has a bug."""

    outcome = "internal"


class _WrongResultError(Exception):
    """The text continues "the method returned"."""


class CheckedProfile:
    """The methods of ``profile``, which raise only PrepareError. ``warn`` gets an Event's reason and text."""

    def __init__(self, profile: Profile, warn: Callable[[str, str], None] = lambda *_: None) -> None:
        self.warn = warn
        self.sets_up_shares = sets_up_shares(type(profile))
        self._profile = profile
        self._answers: dict[str, tuple[Any, ...]] = {}
        self._keys = KeyReader()
        self._logged: dict[str, float] = {}
        self._log = structlog.get_logger("affinity_driver.profile")

    @classmethod
    def of(cls, profile: Profile | CheckedProfile) -> CheckedProfile:
        return profile if isinstance(profile, CheckedProfile) else cls(profile)

    def devices(self) -> tuple[Device, ...]:
        """The well-formed devices; after a failure those of the last call."""
        found: dict[str, Device] = {}
        for device in self._latest("devices", lambda result: _list_of(result, "Device", object)):
            if not isinstance(device, Device) or not isinstance(device.name, str):
                self.left_out(f"a {type(device).__name__} is not a Device with a name")
            elif device.name in found:
                self.left_out(f"device {device.name!r} is listed again")
            elif not _is_capacity(device.capacity):
                self.left_out(f"device {device.name!r}: each capacity must be a dict with a value")
            else:
                found[device.name] = device
        return tuple(found.values())

    def left_out(self, problem: str) -> None:
        """Report an entry of ``devices`` that cannot be used."""
        self._report("devices", "", f"returned an entry that is left out: {problem}")

    def extractors(self) -> tuple[Extractor, ...]:
        """After a failure those of the last call: with a key missing, a device would be shared wrongly."""
        return self._latest("extractors", _extractors)

    def shown(self, share: Share) -> Share:
        """The share as the profile gets it: ``keys`` has all keys, also if the share is older than a key."""
        extractors = self._answers.get("extractors") or self.extractors()
        return replace(share, keys=self._keys.completed(share, extractors).all_keys, default_keys={})

    def decode(self, parameters: Json) -> JsonObject:
        return self._call("decode", "", _json_object, deepcopy(parameters))  # extractors read them next

    def configure(self, device: str, keys: Mapping[str, str]) -> None:
        self._call("configure", device, _done, device, dict(keys))

    def release(self, device: str) -> None:
        try:
            self._call("release", device, _done, device)
        except HardwareError as error:
            # A broken device must not keep its pod from terminating. The next prepare reports the error.
            self._report("release", device, _raised(error), error)

    def prepare_share(self, share: Share, name: str) -> tuple[DeviceNode | Mount, ...]:
        return self._call("prepare_share", share.device, _container_files, self.shown(share), name)

    def unprepare_share(self, share: Share, name: str) -> None:
        # The kubelet writes no Event about a failed unprepare, so every error is reported.
        self._call("unprepare_share", share.device, _done, self.shown(share), name, expected=())

    def environment(self, share: Share, required: bool = True) -> Mapping[str, str]:
        """``required`` is for a share without files: runtimes refuse a CDI device that changes nothing."""
        share = self.shown(share)
        return self._call("environment", share.device, lambda result: _variables(result, required), share)

    def fault(self, device: str) -> str:
        """A device whose health cannot be told has a fault."""
        try:
            return self._call("fault", device, _fault, device)
        except PrepareError as error:
            return str(error) or type(error).__name__

    def report(self, share: Share) -> JsonObject:
        """Empty after a failure, so that the claim still gets its conditions."""
        try:
            return self._call("report", share.device, _status, self.shown(share), expected=())
        except MistakeError:
            return {}

    def _latest(self, method: str, check: Callable[[Any], tuple[Any, ...]]) -> tuple[Any, ...]:
        try:
            self._answers[method] = self._call(method, "", check, expected=())
        except MistakeError:
            if method not in self._answers:
                raise
        return self._answers[method]

    def _call[T](
        self,
        method: str,
        device: str,
        check: Callable[[Any], T],
        *arguments: object,
        expected: tuple[type[PrepareError], ...] = (PrepareError,),
    ) -> T:
        try:
            return check(getattr(self._profile, method)(*arguments))
        except expected:
            raise
        except _WrongResultError as error:
            raise MistakeError(self._report(method, device, f"returned {error}")) from None
        except (Exception, SystemExit) as error:
            raise MistakeError(f"{self._report(method, device, _raised(error), error)}: {error}") from error

    def _report(self, method: str, device: str, problem: str, error: BaseException | None = None) -> str:
        about = f" for device {device}" if device else ""
        message = f"{type(self._profile).__name__}.{method}(){about} {problem}"
        now = time.monotonic()
        if now - self._logged.get(message, -LOG_AGAIN) >= LOG_AGAIN:
            self._logged[message] = now
            self._log.error("profile failed", problem=message, exc_info=error)
        self.warn("ProfileFailed", message)
        return message


def _raised(error: BaseException) -> str:
    """The exception's type, and its last line in the file of the method."""
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename != __file__]
    own = [frame for frame in frames if frame.filename == frames[0].filename]
    place = f" at {Path(own[-1].filename).name}:{own[-1].lineno}" if own else ""
    return f"raised {type(error).__name__}{place}"


def _wrong(result: object, wanted: str) -> _WrongResultError:
    return _WrongResultError(f"{'None' if result is None else type(result).__name__}, not {wanted}")


def _done(result: object) -> None:
    if inspect.iscoroutine(result) or inspect.isgenerator(result):
        result.close()
        raise _WrongResultError("without running; remove async or yield")


def _list_of(result: object, wanted: str, *kinds: type) -> tuple[Any, ...]:
    if not isinstance(result, Iterable) or isinstance(result, str | Mapping):
        raise _wrong(result, f"a list of {wanted}")
    entries = tuple(result)
    for entry in entries:
        if not isinstance(entry, kinds):
            raise _WrongResultError(f"a list with {_wrong(entry, wanted)}")
    return entries


def _extractors(result: object) -> tuple[Extractor, ...]:
    extractors = _list_of(result, "Extractor", Extractor)
    for extractor in extractors:
        if not isinstance(extractor.default, str):
            raise _WrongResultError(
                f'key {extractor.name} with a default that is no string; write it like "false" or "1500"'
            )
    return tuple(map(for_slice, extractors))


def _container_files(result: object) -> tuple[DeviceNode | Mount, ...]:
    files = _list_of(result, "DeviceNode or Mount", DeviceNode, Mount)
    for file in files:
        same_path = isinstance(file, DeviceNode) and file.host_path is None
        for field in ("path",) if same_path else ("path", "host_path"):
            if not str(getattr(file, field)).startswith("/"):
                raise _WrongResultError(f"a {type(file).__name__} whose {field} is not absolute")
            if _UNUSABLE.search(str(getattr(file, field))):
                raise _WrongResultError(f"a {type(file).__name__} whose {field} {_NO_TEXT}")
    return files


def _is_capacity(capacity: object) -> bool:
    return isinstance(capacity, dict) and all(isinstance(c, dict) and "value" in c for c in capacity.values())


def _json_object(result: object) -> JsonObject:
    if not isinstance(result, Mapping):
        raise _wrong(result, "a dict")
    try:
        json.dumps(dict(result), sort_keys=True)
    except (TypeError, ValueError) as error:
        raise _WrongResultError(f"a dict that is not JSON: {error}") from error
    return dict(result)


def _status(result: object) -> JsonObject:
    status = _json_object(result)
    if status.keys() - {"data", "networkData", "conditions"}:
        raise _WrongResultError("fields other than data and networkData")
    if not all(isinstance(status.get(field) or {}, dict) for field in ("data", "networkData")):
        raise _WrongResultError("data or networkData that is not a dict")
    return status


def _variables(result: object, required: bool) -> dict[str, str]:
    if not isinstance(result, Mapping):
        raise _wrong(result, "a dict")
    if required and not result:
        raise _WrongResultError("no variable; a container must get at least one")
    if not all(isinstance(name, str) and name and "=" not in name for name in result):
        raise _WrongResultError("a variable with an invalid name")
    variables = {name: f"{value}" for name, value in result.items()}
    if any(_UNUSABLE.search(name + value) for name, value in variables.items()):
        raise _WrongResultError(f"a variable that {_NO_TEXT}")
    return variables


def _fault(result: object) -> str:
    if result and not isinstance(result, str):
        raise _wrong(result, "a string")
    return str(result or "")
