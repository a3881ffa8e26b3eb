"""Finds the keys that let different settings share a device, although no pod waits and nothing fails.

A key that no claim sets is right if nobody needs it yet. It is a gap only if the claims also have a field
that no key reads, and one of these holds:

* Claims that can share a device differ in that field.
* That field has the name that the key looks for, in another place or in a config of another type.

A key that claims do set is a gap if it looks for a further field that no claim has, and claims differ in a
field near that one. A removed or changed key is a gap while it would keep claims apart that can now share a
device (:mod:`history`).

All pods differ in some label. So for a ``podLabel`` that no pod has, only a label with a like name counts.
The texts name fields, kinds and labels, but no value.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from difflib import SequenceMatcher
from operator import itemgetter
from typing import Final, NamedTuple

from sharing_affinity.api import AffinityDriver, Extractor
from sharing_affinity.api.config_fields import Path, fields_of
from sharing_affinity.api.extractors import FIELD, POD_LABEL, FieldExtractor, LabelExtractor, label_keys
from sharing_affinity.api.keys import shorten
from sharing_affinity.api.spelling import is_slip
from sharing_affinity.api.unread import Unread, other_type
from sharing_affinity.key_use.differences import Setting, settings
from sharing_affinity.key_use.history import KEY_HISTORY
from sharing_affinity.key_use.samples import Samples

_COMPARED: Final = 128
"""Longer names are compared by their beginning."""


class Gap(NamedTuple):
    """``attribute`` of the extractor is the one to correct. Empty: the key was removed or changed."""

    key: str
    attribute: str
    problem: str
    remedy: str


def gaps(driver: AffinityDriver, samples: Samples, history: Iterable[Extractor] = ()) -> list[Gap]:
    """Find at most one gap for each key. Without a value, a key that has no default lets its pods wait."""
    extractors = [one for one in driver.extractors if samples.can_read(one)]
    of_configs = [one for one in extractors if not isinstance(one, LabelExtractor)]
    requests = samples.requests()
    every = list(settings(samples, of_configs, ()))
    working = [one for one in of_configs if _is_set(one, samples, every)]
    every = list(settings(samples, of_configs, working))
    found: dict[str, Gap | None] = {}
    for one in extractors:
        if isinstance(one, LabelExtractor):
            found[one.name] = _of_label(one, samples, extractors)
        elif one in working:
            found[one.name] = _of_further_field(one, every)
        elif any(samples.lets_pass(one, configs) for configs in requests):
            found[one.name] = _of_unset_key(one, samples, every)
    for earlier in filter(samples.can_read, history if len(extractors) == len(driver.extractors) else ()):
        found[earlier.name] = found.get(earlier.name) or _of_earlier_key(driver, earlier, samples)
    return list(filter(None, found.values()))


def path_of(driver: AffinityDriver, gap: Gap) -> str:
    """Return the path of the attribute to correct."""
    return f"spec.sharingAffinity[{[one.name for one in driver.extractors].index(gap.key)}].{gap.attribute}"


def _paths(extractor: Extractor) -> list[Path]:
    return [field.path for field in fields_of(extractor.expression)]


def _is_in(path: Path, outer: Path) -> bool:
    return path[: len(outer)] == outer


def _is_set(extractor: Extractor, samples: Samples, every: Sequence[Setting]) -> bool:
    """Whether a claim sets a key.

    An expression may have a value of its own for an absent field, and may give none for a present one.
    """
    own, fields = [one for one in every if extractor.reads(one.config)], fields_of(extractor.expression)
    found = [any(_is_in(one.path, f.path) and f.is_read_from(one.config) for one in own) for f in fields]
    if all(samples.value(extractor, configs) == "" for configs in samples.requests()):
        return bool(found) and all(found)
    return not found or any(found)


def _of_unset_key(extractor: Extractor, samples: Samples, every: Sequence[Setting]) -> Gap | None:
    paths = _paths(extractor) or [(extractor.name,)]
    names = [name.lower() for name in (extractor.name, *(path[-1] for path in paths))]
    ranked = []
    for one in every:
        if one.is_read or (one.is_list and isinstance(extractor, FieldExtractor)):
            continue
        samples.pause()
        has_path = any(_is_in(one.path, path) for path in paths)
        has_name = any(is_slip(one.path[-1], path[-1]) for path in paths)
        if has_path or has_name or (one.differs and extractor.reads(one.config)):
            likeness = max(_likeness(name, one.path[-1].lower()) for name in names)
            ranked.append(((has_path, has_name, likeness, one.differs), one))
    if not ranked:
        return None
    _, meant = max(ranked, key=itemgetter(0))
    if not extractor.reads(meant.config):
        return _gap(extractor, other_type(extractor, meant.config), _effect(extractor), meant)
    if absent := [path for path in paths if not any(_is_in(one.path, path) for one in every)]:
        return _gap(extractor, _other_field(extractor, absent, meant), _effect(extractor), meant)
    problem = f"its expression gives no claim a value, so {_effect(extractor)}{_sharing(meant)}"
    return Gap(extractor.name, "expression", problem, "check its conditions on apiVersion and kind")


def _likeness(name: str, other: str) -> float:
    return SequenceMatcher(None, name[:_COMPARED], other[:_COMPARED]).ratio()


def _effect(extractor: Extractor) -> str:
    return "it orders no devices" if extractor.preferred else "it protects nothing"


def _of_further_field(extractor: Extractor, every: Sequence[Setting]) -> Gap | None:
    own = [one for one in every if extractor.reads(one.config)]
    absent = [path for path in _paths(extractor) if not any(_is_in(one.path, path) for one in own)]
    for one in (one for one in own if one.is_ignored or (one.differs and not one.is_read)):
        if near := [p for p in absent if p[-1] == one.path[-1] or (p[1:] and _is_in(one.path, p[:-1]))]:
            return _gap(extractor, _other_field(extractor, near, one), "it misses a setting", one)
    return None


def _other_field(extractor: Extractor, absent: Sequence[Path], meant: Setting) -> Unread:
    wanted = max(map(".".join, absent), key=lambda path: _likeness(path, str(meant)))
    return Unread(FIELD if isinstance(extractor, FieldExtractor) else "expression", wanted, str(meant))


def _gap(extractor: Extractor, unread: Unread, effect: str, meant: Setting) -> Gap:
    problem = f'no claim has the {unread.noun} "{unread.wanted}", so {effect}{_sharing(meant)}'
    return Gap(extractor.name, unread.attribute, problem, unread.remedy)


def _sharing(setting: Setting) -> str:
    name = shorten(str(setting))
    return f', and claims that differ in "{name}" can share a device' if setting.differs else ""


def _of_label(extractor: LabelExtractor, samples: Samples, extractors: Sequence[Extractor]) -> Gap | None:
    present = {name for labels in samples.pods for name, value in labels.items() if value}
    if extractor.label in present:
        return None
    (domain, _, wanted), key = extractor.label.rpartition("/"), extractor.name.lower()
    for label in sorted(present - set(label_keys(extractors).values())):
        prefix, _, name = label.lower().rpartition("/")
        if is_slip(name, wanted) or key in (re.split("[-_.]", name) if prefix == domain else [name]):
            effect = _effect(extractor) if extractor.default or extractor.preferred else "all pods wait"
            problem = f'no pod has the label "{extractor.label}", so {effect}'
            return Gap(extractor.name, POD_LABEL, problem, f'did you mean "{label}"?')
    return None


def _of_earlier_key(driver: AffinityDriver, earlier: Extractor, samples: Samples) -> Gap | None:
    if not any(len(values - {""}) > 1 for values in _earlier_values(driver, earlier, samples)):
        return None
    subject = "pods" if isinstance(earlier, LabelExtractor) else "claims"
    change = "changed" if earlier.name in (one.name for one in driver.required) else "removed"
    remedy = (
        f"restore the earlier extractor; to accept the change, run `kubectl patch sad {driver.meta.name} "
        f"""--subresource=status --type=merge -p '{{"status":{{"{KEY_HISTORY}":null}}}}'`"""
    )
    problem = f"since the key was {change}, {subject} that it kept apart can share a device"
    return Gap(earlier.name, "", problem, remedy)


def _earlier_values(driver: AffinityDriver, earlier: Extractor, samples: Samples) -> Iterable[set[str]]:
    """Return the values of an earlier key for each group of pods or requests that have equal keys now."""
    groups: dict[tuple[str, ...], set[str]] = {}
    of_labels = [one for one in driver.required if isinstance(one, LabelExtractor)]
    if isinstance(earlier, LabelExtractor):
        for labels in samples.pods:
            if all(keys := tuple(one.value(labels) for one in of_labels)):
                groups.setdefault(keys, set()).add(earlier.value(labels))
        return groups.values()
    present = [one for one in driver.required if one not in of_labels]
    earlier = replace(earlier, last_only=any(one.last_only for one in present))
    for configs in samples.requests():
        if all(samples.lets_pass(one, configs) for one in present):
            given = {one.name: samples.value(one, configs) for one in present}
            # A claim in a new form sets the key in a field that the earlier extractor did not know.
            value = samples.value(earlier, configs) or ("" if given.get(earlier.name) else earlier.default)
            groups.setdefault(tuple(given[one.name] or one.default for one in present), set()).add(value)
    return groups.values()
