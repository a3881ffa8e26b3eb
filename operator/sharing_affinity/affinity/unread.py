"""Finds out why the extractor of a key without a default reads none of some configs.

The cause is its ``apiGroup``, its ``kind`` or its field. Either side may have the typo, so the answer names
both spellings. It names no value of a setting.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from sharing_affinity.api.extractors import ANY, FIELD, Extractor, FieldExtractor, LabelExtractor
from sharing_affinity.api.keys import shorten
from sharing_affinity.api.parsing.spelling import is_slip, misspelt
from sharing_affinity.api.sharing.config_fields import VARIABLES, Path, fields_of, misspellings_of

type Config = Mapping[str, Any]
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
        if not self.found and self.noun != "field":
            return f"the configs have no {self.noun}, so leave out {self.attribute}"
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

    None: a config has what the extractor reads, or a pod does not wait for it (:mod:`analysis.keys.gaps`).
    """
    if isinstance(extractor, FieldExtractor) and extractor.field.startswith("parameters.") and not configs:
        return Unread(FIELD, extractor.field, extractor.field.partition(".")[2])
    if isinstance(extractor, LabelExtractor) or extractor.default or extractor.preferred:
        return None
    if own := [config for config in configs if extractor.reads(config)]:
        return _field(extractor, extractors, own)
    stray = (config for config in configs if not any(other.reads(config) for other in extractors))
    found = list(dict.fromkeys(other_type(extractor, config) for config in stray))
    wanted = [(one, one.wanted.partition("/")[0]) for one in found]
    return next((one for one, name in wanted if misspelt(name, [one.found])), found[0] if found else None)


def other_type(extractor: Extractor, config: Config) -> Unread:
    """Compare an extractor with a config that it does not read."""
    kind, version = config.get("kind"), config.get("apiVersion")
    group = version.rpartition("/")[0] if isinstance(version, str) else ""
    if extractor.kind not in (ANY, kind):
        return Unread("kind", extractor.kind, kind if isinstance(kind, str) else "")
    return Unread("apiGroup", extractor.api_group, group)


def _field(extractor: Extractor, extractors: Sequence[Extractor], configs: Sequence[Config]) -> Unread | None:
    paths = [field.path for field in fields_of(extractor.expression)]
    if not paths or any(_has(config, path) for config in configs for path in paths):
        return None
    is_field = isinstance(extractor, FieldExtractor)
    attribute, others = FIELD if is_field else "expression", [other.expression for other in extractors]
    configs = configs[:_SEARCHED]
    for config in configs:
        for found, wanted in misspellings_of(config, extractor.expression, others):
            return Unread(attribute, ".".join(wanted), ".".join(found))
    if not is_field:  # an expression may have a value of its own for an absent field
        return None
    read = {field.path for other in others for field in fields_of(other)}
    unknown = (path for config in configs for path, _ in leaves(config) if path not in read)
    moved = next((path for path in unknown if path[-1] == paths[0][-1]), ())
    return Unread(FIELD, ".".join(paths[0]), ".".join(moved))


def leaves(config: Config, outer: Path = ()) -> Iterator[tuple[Path, Any]]:
    """Yield the paths that a ``field`` could name, with their values."""
    for name, value in config.items():
        if not isinstance(value, Mapping):
            yield (*outer, str(name)), value
        elif len(outer) < _DEPTH:
            yield from leaves(value, (*outer, str(name)))


def _has(value: Any, path: Sequence[str]) -> bool:
    for name in path:
        if not isinstance(value, Mapping) or name not in value:
            return False
        value = value[name]
    return True
