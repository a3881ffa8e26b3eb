"""Finds the fields of configs that no key keeps apart."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import reduce
from operator import getitem
from typing import Any, NamedTuple, override

from sharing_affinity.affinity.unread import leaves
from sharing_affinity.api import Extractor
from sharing_affinity.api.sharing.config_fields import Path, fields_of
from sharing_affinity.checks.keys.samples import Configs, Samples

type Config = Mapping[str, Any]
type _Place = tuple[str, str, Path]
"""The API group and kind of a config, and a field in it."""


class Setting(NamedTuple):
    """A field of the claims, with one ``config`` that has it.

    ``differs``: claims with equal keys do not all have the same value there, so they can share a device.
    ``is_read``: a key names the field or an object around it. ``is_ignored``: a key names the field itself,
    and still gives one value for two values of the field.
    """

    path: Path
    config: Config
    is_list: bool
    differs: bool
    is_read: bool
    is_ignored: bool

    @override
    def __str__(self) -> str:
        return ".".join(self.path)


def settings(
    samples: Samples,
    requests: Iterable[Configs],
    extractors: Sequence[Extractor],
    working: Sequence[Extractor],
) -> Iterator[Setting]:
    """List all fields of these requests. Only the ``working`` ones of the ``extractors`` count as reading."""
    groups: dict[tuple[str, ...], list[dict[_Place, str]]] = {}
    found: dict[_Place, Config] = {}
    last_only = any(extractor.last_only for extractor in extractors)
    for configs in requests:
        samples.pause()
        values = {}
        for place, (text, config) in _values(configs, last_only=last_only).items():
            values[place] = text
            found.setdefault(place, config)
        if all(samples.lets_pass(one, configs) for one in extractors):
            keys = tuple(samples.value(one, configs) or one.default for one in extractors)
            for scope in samples.requests[configs]:
                groups.setdefault((scope, *keys), []).append(values)
    partly, several = set[_Place](), set[_Place]()
    for group in groups.values():
        seen: dict[_Place, list[str]] = {}
        for place, value in (entry for values in group for entry in values.items()):
            seen.setdefault(place, []).append(value)
        partly.update(place for place, texts in seen.items() if len(texts) < len(group))
        several.update(place for place, texts in seen.items() if len(set(texts)) > 1)
    for place, config in found.items():
        samples.pause()
        path = place[2]
        read = [
            [one.path for one in fields_of(key.expression)] or [()] for key in working if key.reads(config)
        ]
        is_read = any(path[: len(outer)] == outer for paths in read for outer in paths)
        is_list = isinstance(reduce(getitem, path, config), list)
        is_ignored = place in several and not is_list and any(path in paths for paths in read)
        yield Setting(path, config, is_list, place in partly or place in several, is_read, is_ignored)


def _values(configs: Configs, *, last_only: bool) -> dict[_Place, tuple[str, Config]]:
    """Return the value of each field of a request, with its config. Later configs win."""
    values: dict[_Place, tuple[str, Config]] = {}
    for config in (parameters for one in configs if isinstance(parameters := one.parameters, dict)):
        of_type = str(config.get("apiVersion", "")).rpartition("/")[0], str(config.get("kind", ""))
        if last_only:
            values = {place: value for place, value in values.items() if place[:2] != of_type}
        for path, value in leaves(config):
            if path not in (("apiVersion",), ("kind",)) and value not in (None, ""):
                text = value if isinstance(value, str) else json.dumps(value, sort_keys=True)
                values[*of_type, path] = text, config
    return values
