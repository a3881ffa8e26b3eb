"""What profiles of c90b21c use."""

import functools
from collections.abc import Mapping
from dataclasses import dataclass, field
from types import ModuleType

from affinity_driver.json_types import Json, JsonObject
from affinity_driver.state.prepared import Share


def decode_fields(
    parameters: Json, kinds: Mapping[tuple[str, str], Mapping[str, Json]]
) -> tuple[str, JsonObject]:
    """The apiVersion and the settings of an opaque config."""
    from affinity_driver.profiles import config  # that package imports this module

    settings = config.decode_fields(parameters, kinds)
    return parameters["apiVersion"], settings


@dataclass(frozen=True, eq=False)
class DeviceReport(dict[str, Json]):
    """The result of `Profile.report`, both as the old record and as today's dict."""

    data: JsonObject = field(default_factory=dict)
    network: JsonObject = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.update((key, part) for key, part in (("data", self.data), ("networkData", self.network)) if part)


def extend(base: ModuleType) -> None:
    """Let a profile build on ``super().report(share).data``."""
    current = base.Profile.report

    @functools.wraps(current)
    def report(self: object, share: Share) -> DeviceReport:
        found = current(self, share)
        return DeviceReport(found["data"], found.get("networkData", {}))

    base.Profile.report = report
