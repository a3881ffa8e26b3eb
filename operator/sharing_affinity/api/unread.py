"""Finds out why an extractor reads none of some configs: its ``apiGroup``, its ``kind`` or its field.

Either side may have the typo, so the answer names both spellings. It names no value of a setting.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from sharing_affinity.api.config_fields import VARIABLES, Path, fields_of, misspellings_of
from sharing_affinity.api.extractors import ANY, FIELD, Extractor, FieldExtractor, LabelExtractor
from sharing_affinity.api.keys import shorten
from sharing_affinity.api.spelling import is_slip, misspelt

Config = Mapping[str, Any]
_SEARCHED: Final = 100
"""Maximum number of configs that are searched for a similar field."""
_DEPTH: Final = 15
"""A ``field`` has at most this many dots."""


class Unread(NamedTuple):
    """``attribute`` of the extractor says ``wanted``, and the configs have ``found``, which may be empty."""

    attribute: str
    wanted: str
    found: str

    @property
    def noun(self) -> str:
        return {"kind": "kind", "apiGroup": "API group"}.get(self.attribute, "field")

    @property
    def remedy(self) -> str:
        """The change of the extractor, if the configs are right."""
        if self.attribute == "apiGroup" and "/" in self.wanted:
            return without_version(self.wanted)
        if self.attribute == FIELD and self.wanted in (f"{name}.{self.found}" for name in VARIABLES):
            return f'the path begins inside the parameters, so write "{self.found}"'
        return f'did you mean "{shorten(self.found)}"?' if self.found else "check the name"

    def is_slip_of_claim(self, extractor: Extractor) -> bool:
        """Whether the key's name confirms the extractor's spelling, and the config's letters are off."""
        wanted, found = (path.rpartition(".")[2].lower() for path in (self.wanted, self.found))
        return wanted == extractor.name.lower() != found and is_slip(wanted, found)


def without_version(group: str) -> str:
    """Advise on an ``apiGroup`` that was copied from an ``apiVersion``."""
    return f'leave out the version, and write "{shorten(group.partition("/")[0])}"'


def unread(extractor: Extractor, extractors: Sequence[Extractor], configs: Sequence[Config]) -> Unread | None:
    """Compare one of a driver's ``extractors`` with configs for that driver.

    None: a config has what the extractor reads, or the key is optional and nothing looks like a typo.
    """
    if isinstance(extractor, LabelExtractor):
        return None
    is_needed = not (extractor.default or extractor.preferred)
    if own := [config for config in configs if extractor.reads(config)]:
        return _field(extractor, extractors, own, is_needed)
    if isinstance(extractor, FieldExtractor) and extractor.field.startswith("parameters.") and not configs:
        return Unread(FIELD, extractor.field, extractor.field.partition(".")[2])
    stray = (config for config in configs if not any(other.reads(config) for other in extractors))
    found = list(dict.fromkeys(one for config in stray for one in _types(extractor, config)))
    wanted = [(one, one.wanted.partition("/")[0]) for one in found]
    if not is_needed:  # MigDeviceConfig and VfioDeviceConfig are similar, and both are right
        return next((one for one, name in wanted if is_slip(name, one.found)), None)
    return next((one for one, name in wanted if misspelt(name, [one.found])), found[0] if found else None)


def _types(extractor: Extractor, config: Config) -> Iterator[Unread]:
    kind, version = config.get("kind"), config.get("apiVersion")
    group = version.rpartition("/")[0] if isinstance(version, str) else ""
    if extractor.kind not in (ANY, kind):
        if isinstance(kind, str) and kind:
            yield Unread("kind", extractor.kind, kind)
    elif group:
        yield Unread("apiGroup", extractor.api_group, group)


def _field(
    extractor: Extractor, extractors: Sequence[Extractor], configs: Sequence[Config], is_needed: bool
) -> Unread | None:
    paths = [field.path for field in fields_of(extractor.expression)]
    if not paths or any(_has(config, path) for config in configs for path in paths):
        return None
    is_field = isinstance(extractor, FieldExtractor)
    attribute, others = FIELD if is_field else "expression", [other.expression for other in extractors]
    configs = configs[:_SEARCHED]
    for config in configs:
        for found, wanted in misspellings_of(config, extractor.expression, others):
            if is_needed or is_slip(wanted[-1], found[-1]):
                return Unread(attribute, ".".join(wanted), ".".join(found))
    if not is_field:  # an expression may have a value of its own for an absent field
        return None
    read = {field.path for other in others for field in fields_of(other)}
    leaves = (path for config in configs for path in _leaves(config, ()) if path not in read)
    moved = next((path for path in leaves if path[-1] == paths[0][-1]), ())
    is_wrong = is_needed or (moved and paths[0][0] in VARIABLES)
    return Unread(FIELD, ".".join(paths[0]), ".".join(moved)) if is_wrong else None


def _leaves(config: Config, outer: Path) -> Iterator[Path]:
    """Yield the paths that a ``field`` could name."""
    for name, value in config.items():
        if not isinstance(value, Mapping):
            yield *outer, str(name)
        elif len(outer) < _DEPTH:
            yield from _leaves(value, (*outer, str(name)))


def _has(value: Any, path: Sequence[str]) -> bool:
    for name in path:
        if not isinstance(value, Mapping) or name not in value:
            return False
        value = value[name]
    return True
