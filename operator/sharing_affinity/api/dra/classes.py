"""Views of DeviceClasses, with the selectors and configs that claims have as well.

Opaque parameters stay raw JSON, because they have to be written unchanged.
"""

import json
import sys
from dataclasses import dataclass, replace
from typing import Any, Final

from sharing_affinity.api import names
from sharing_affinity.api.parsing.json_numbers import as_in_go
from sharing_affinity.api.parsing.meta import ObjectMeta, read_meta
from sharing_affinity.api.parsing.reader import Reader

FROM_CLASS: Final = "FromClass"
FROM_CLAIM: Final = "FromClaim"


@dataclass(frozen=True, slots=True)
class DeviceConfig:
    """An opaque config of a claim, a DeviceClass, or an allocation.

    Empty ``requests`` means all. ``text`` is the JSON of the parameters, with their order of keys.
    """

    source: str
    requests: tuple[str, ...]
    driver: str
    text: str

    @property
    def parameters(self) -> Any:
        """The decoded parameters, as a new copy."""
        return json.loads(self.text)


@dataclass(frozen=True, slots=True)
class DeviceClass:
    """A DeviceClass. Its ``configs`` have the source FromClass and no requests."""

    meta: ObjectMeta
    selectors: tuple[str, ...]
    configs: tuple[DeviceConfig, ...]
    extended_resource: str
    unsupported: tuple[str, ...] = ()
    converts: bool = False
    """Whether the class has the label that turns its extended resources into claims."""
    extended_request: str = "{}"
    """The JSON of extendedResourceRequest."""


def read_selectors(reader: Reader, unsupported: list[str]) -> tuple[str, ...]:
    found = []
    for selector in reader.each("selectors"):
        unsupported.extend(selector.unknown("cel"))
        cel = selector.maybe("cel")
        if cel is None:
            unsupported.append(selector.path)
            continue
        unknown = cel.unknown("expression")
        unsupported.extend(unknown)
        if cel.has("expression") or not unknown:
            found.append(sys.intern(cel.text("expression", None)))
    return tuple(found)


#: One encoder for all calls, because `json.dumps` with options creates a new one each time.
_compact: Final = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


def read_configs(reader: Reader, source: str, unsupported: list[str]) -> tuple[DeviceConfig, ...]:
    """Read the configs of a spec, with numbers as its allocation will have them.

    Both must give the same keys, and CEL tells ``1.0`` from ``1``.
    """
    return reader.many("config", lambda r: _as_allocated(read_config(r, source, unsupported)))


def _as_allocated(config: DeviceConfig) -> DeviceConfig:
    text = as_in_go(config.text)
    return config if text == config.text else replace(config, text=sys.intern(text))


def read_config(reader: Reader, source: str, unsupported: list[str]) -> DeviceConfig:
    unsupported.extend(reader.unknown("requests", "opaque", "source"))
    opaque = reader.maybe("opaque")
    if opaque is None:
        unsupported.append(reader.at("opaque"))
        return DeviceConfig(source, reader.texts("requests"), "", "null")
    unsupported.extend(opaque.unknown("driver", "parameters"))
    parameters = opaque.data.get("parameters")
    try:
        text = _compact(parameters)
    except (TypeError, ValueError, RecursionError) as error:
        raise opaque.fail("parameters", f"is not JSON: {error}") from None
    return DeviceConfig(source, reader.texts("requests"), sys.intern(opaque.text("driver")), sys.intern(text))


def parse_class(raw: object) -> DeviceClass:
    """A DeviceClass v1. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "DeviceClass")
    spec = root.obj("spec")
    labels = root.obj("metadata").obj("labels").data
    known = ("selectors", "config", "extendedResourceName", "extendedResourceRequest", "suitableNodes")
    unsupported = list(spec.unknown(*known))
    return DeviceClass(
        meta=read_meta(root),
        selectors=read_selectors(spec, unsupported),
        configs=read_configs(spec, FROM_CLASS, unsupported),
        extended_resource=spec.text("extendedResourceName"),
        unsupported=tuple(unsupported),
        converts=labels.get(names.EXTENDED_RESOURCES_LABEL) == "convert",
        extended_request=json.dumps(spec.obj("extendedResourceRequest").data, default=str),
    )
