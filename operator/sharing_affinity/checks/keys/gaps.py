"""Finds the keys that let different settings share a device, although no pod waits and nothing fails.

A key that no claim sets is right if nobody needs it yet. It is a gap only if the claims also have a field
that no key reads, and one of these holds:

* Claims that can share a device differ in that field.
* That field has the name that the key looks for, in another place or in a config of another type.

A key that claims do set is a gap in these cases:

* It looks for a further field that no claim has, and claims differ in a field near that one.
* The claims that take its default differ in a field with the name that the key looks for.
* With ``configPrecedence: Last``, a config of another kind hides the one that has the field.

A removed or changed key is a gap while it would keep claims apart that can now share a device
(:mod:`history`).

The texts name fields and kinds, but no value.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from difflib import SequenceMatcher
from operator import itemgetter
from typing import Final

from sharing_affinity.affinity.unread import Unread, other_type
from sharing_affinity.api import AffinityDriver, Extractor
from sharing_affinity.api.extractors import ANY, FIELD, FieldExtractor, LabelExtractor
from sharing_affinity.api.keys import shorten
from sharing_affinity.api.parsing.spelling import is_slip
from sharing_affinity.api.sharing.config_fields import Path, fields_of
from sharing_affinity.api.shell_words import word
from sharing_affinity.checks.findings import UNKNOWN, CheckResult, driver_ref, on_key
from sharing_affinity.checks.keys.differences import Setting, settings
from sharing_affinity.checks.keys.history import KEY_HISTORY, stored
from sharing_affinity.checks.keys.samples import Configs, Samples
from sharing_affinity.checks.snapshot import Snapshot

_MISSES: Final = "it misses a setting"
_ALIKE: Final = 0.6
"""Below this likeness of the names, an unused key is as likely as a wrong one."""
_COMPARED: Final = 128
"""Longer names are compared by their beginning."""


def unread_settings(snapshot: Snapshot) -> Iterator[CheckResult]:
    for samples in snapshot.samples:
        raw = snapshot.by_ref.get(driver_ref(samples.driver.meta.name), {})
        yield from _gaps(samples.driver, samples, stored(raw))


def _gaps(driver: AffinityDriver, samples: Samples, history: Iterable[Extractor]) -> list[CheckResult]:
    """Find at most one gap for each key. Without a value, a key that has no default lets its pods wait."""
    extractors = [one for one in driver.extractors if samples.can_read(one)]
    of_configs = [one for one in extractors if not isinstance(one, LabelExtractor)]
    requests = samples.requests
    every = list(settings(samples, requests, of_configs, ()))
    working = [one for one in of_configs if _is_set(one, samples, every)]
    every = list(settings(samples, requests, of_configs, working))
    found: dict[str, CheckResult | None] = {}
    for one in of_configs:
        if one in working:
            unset = [configs for configs in requests if one.default and samples.value(one, configs) == ""]
            moved = [s for s in settings(samples, unset, of_configs, working) if s.differs]
            found[one.name] = (
                _of_further_field(one, samples, every)
                or _of_hidden_config(one, samples, unset)
                or _of_unset_key(one, samples, moved, is_used=True)
            )
        elif any(samples.lets_pass(one, configs) for configs in requests):
            found[one.name] = _of_unset_key(one, samples, every)
    if len(extractors) == len(driver.extractors):
        for earlier in filter(samples.can_read, history):
            found[earlier.name] = found.get(earlier.name) or _of_earlier_key(driver, earlier, samples)
    return list(filter(None, found.values()))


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
    if all(samples.value(extractor, configs) == "" for configs in samples.requests):
        return bool(found) and all(found)
    return not found or any(found)


def _of_unset_key(
    extractor: Extractor, samples: Samples, every: Sequence[Setting], *, is_used: bool = False
) -> CheckResult | None:
    """``is_used``: other claims than those of ``every`` set the key."""
    needs_name = is_used or extractor.preferred
    paths = _paths(extractor) or [(extractor.name,)]
    names = [name.lower() for name in (extractor.name, *(path[-1] for path in paths))]
    ranked = []
    for one in every:
        if one.is_read or (one.is_list and isinstance(extractor, FieldExtractor)):
            continue
        samples.pause()
        has_path = any(_is_in(one.path, path) for path in paths)
        has_name = any(is_slip(one.path[-1], path[-1]) for path in paths)
        if has_path or has_name or (one.differs and extractor.reads(one.config) and not needs_name):
            likeness = max(_likeness(name, one.path[-1].lower()) for name in names)
            ranked.append(((has_path, has_name, likeness, one.differs), one))
    if not ranked:
        return None
    (has_path, has_name, likeness, _), meant = max(ranked, key=itemgetter(0))
    effect = _MISSES if is_used else effect_of(extractor)
    if not extractor.reads(meant.config):
        unread = other_type(extractor, meant.config)
    elif absent := [path for path in paths if not any(_is_in(one.path, path) for one in every)]:
        unread = _other_field(extractor, absent, meant)
    else:
        problem = f"its expression gives no claim a value, so {effect}{_sharing(meant)}"
        return on_key(
            samples.driver,
            extractor.name,
            "expression",
            problem,
            "check its conditions on apiVersion and kind",
        )
    gap = _gap(samples, extractor, unread, effect, meant, "some claims lack" if is_used else "no claim has")
    if has_path or has_name or likeness >= _ALIKE:
        return gap
    return replace(
        gap,
        verdict=UNKNOWN,
        remedy=f"{gap.remedy} If the key is right, this ends when a claim or template sets it",
    )


def _of_hidden_config(extractor: Extractor, samples: Samples, unset: Iterable[Configs]) -> CheckResult | None:
    if not extractor.last_only or extractor.kind != ANY:
        return None
    for configs in unset:
        kinds = [found.get("kind") if isinstance(found := one.parameters, dict) else None for one in configs]
        for config, kind in zip(configs, kinds, strict=True):
            if kind and kind != kinds[-1] and samples.value(extractor, (config,)):
                problem = f"it reads only the last config of a claim, which has another kind, so {_MISSES}"
                return on_key(
                    samples.driver, extractor.name, "kind", problem, f'add "kind: {shorten(str(kind))}"'
                )
    return None


def _likeness(name: str, other: str) -> float:
    return SequenceMatcher(None, name[:_COMPARED], other[:_COMPARED]).ratio()


def effect_of(extractor: Extractor) -> str:
    return "it orders no devices" if extractor.preferred else "it protects nothing"


def _of_further_field(extractor: Extractor, samples: Samples, every: Sequence[Setting]) -> CheckResult | None:
    own = [one for one in every if extractor.reads(one.config)]
    absent = [path for path in _paths(extractor) if not any(_is_in(one.path, path) for one in own)]
    for one in (one for one in own if one.is_ignored or (one.differs and not one.is_read)):
        if near := [p for p in absent if p[-1] == one.path[-1] or (p[1:] and _is_in(one.path, p[:-1]))]:
            return _gap(samples, extractor, _other_field(extractor, near, one), _MISSES, one)
    return None


def _other_field(extractor: Extractor, absent: Sequence[Path], meant: Setting) -> Unread:
    wanted = max(map(".".join, absent), key=lambda path: _likeness(path, str(meant)))
    return Unread(FIELD if isinstance(extractor, FieldExtractor) else "expression", wanted, str(meant))


def _gap(
    samples: Samples,
    extractor: Extractor,
    unread: Unread,
    effect: str,
    meant: Setting,
    who: str = "no claim has",
) -> CheckResult:
    where = " in the last config" if extractor.last_only and unread.noun == "field" else ""
    problem = f'{who} the {unread.noun} "{unread.wanted}"{where}, so {effect}{_sharing(meant)}'
    return on_key(samples.driver, extractor.name, unread.attribute, problem, unread.remedy)


def _sharing(setting: Setting) -> str:
    name = shorten(str(setting))
    return f', and claims that differ in "{name}" can share a device' if setting.differs else ""


def _of_earlier_key(driver: AffinityDriver, earlier: Extractor, samples: Samples) -> CheckResult | None:
    if any(one.name == earlier.name for one in driver.preferred):
        return None  # that is a choice, and its mixed devices are reported
    if not any(len(values - {""}) > 1 for values in _earlier_values(driver, earlier, samples)):
        return None
    subject = "pods" if isinstance(earlier, LabelExtractor) else "claims"
    change = "changed" if earlier.name in (one.name for one in driver.required) else "removed"
    remedy = (
        f"restore the earlier extractor; to accept the change after it is applied, run "
        f"`kubectl patch sad {word(driver.meta.name)} "
        f"""--subresource=status --type=merge -p '{{"status":{{"{KEY_HISTORY}":null}}}}'`"""
    )
    problem = f"since the key was {change}, {subject} that it kept apart can share a device"
    return on_key(samples.driver, earlier.name, "", problem, remedy)


def _earlier_values(driver: AffinityDriver, earlier: Extractor, samples: Samples) -> Iterable[set[str]]:
    """Return the values of an earlier key for each group of pods or requests that have equal keys now."""
    groups: dict[tuple[str, ...], set[str]] = {}
    of_labels = [one for one in driver.required if isinstance(one, LabelExtractor)]
    if isinstance(earlier, LabelExtractor):
        for _, pod in samples.pods:
            if all(keys := tuple(one.value(pod.labels) for one in of_labels)):
                groups.setdefault((samples.scope(pod.meta.namespace), *keys), set()).add(
                    earlier.value(pod.labels)
                )
        return groups.values()
    present = [one for one in driver.required if one not in of_labels]
    earlier = replace(earlier, last_only=any(one.last_only for one in present))
    for configs, scopes in samples.requests.items():
        if all(samples.lets_pass(one, configs) for one in present):
            given = {one.name: samples.value(one, configs) for one in present}
            # A claim in a new form sets the key in a field that the earlier extractor did not know.
            value = samples.value(earlier, configs) or ("" if given.get(earlier.name) else earlier.default)
            keys = tuple(given[one.name] or one.default for one in present)
            for scope in scopes:
                groups.setdefault((scope, *keys), set()).add(value)
    return groups.values()
