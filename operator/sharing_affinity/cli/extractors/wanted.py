"""The change that the arguments of ``extractors plan`` and ``apply`` ask for."""

from __future__ import annotations

import argparse
from collections.abc import Callable
from dataclasses import dataclass, replace

from sharing_affinity.api import AffinityDriver, Extractor, names, parse_affinity_driver
from sharing_affinity.api.extractors import expanded, for_slice, label_keys
from sharing_affinity.api.sharing.bounds import ACCEPTED_VALUES, LOCK_LIMITS
from sharing_affinity.api.sharing.custom_objects import ALLOCATION_POLICY, MAX_EXTRA_DEVICES
from sharing_affinity.api.sharing.last_settings import KEEPS_SETTING
from sharing_affinity.commands import driver_manifests
from sharing_affinity.commands.extractors import extractors_file
from sharing_affinity.commands.extractors.pools import LivePool
from sharing_affinity.process.command_errors import CommandError
from sharing_affinity.simulator.files import documents, sources

Extractors = tuple[Extractor, ...]


@dataclass(frozen=True, slots=True)
class Wanted:
    """``of`` takes the name and the state of a pool, and returns its extractors after the change.
    ``manifest``: the change is this whole SharingAffinityDriver. Only that has ``by_namespace``."""

    driver: str
    of: Callable[[str, LivePool], Extractors]
    manifest: AffinityDriver | None = None
    by_namespace: bool | None = None

    def other_bounds(self, declared: object) -> str:
        """Name the fields that ``apply`` does not change, if the manifest differs from the stored object."""
        if self.manifest is None:
            return ""
        stored = parse_affinity_driver(declared)
        differs = {
            LOCK_LIMITS: stored.lock_limits != self.manifest.lock_limits,
            ACCEPTED_VALUES: stored.accepted_values != self.manifest.accepted_values,
            KEEPS_SETTING: stored.keeps_setting != self.manifest.keeps_setting,
            ALLOCATION_POLICY: stored.spreads != self.manifest.spreads,
            MAX_EXTRA_DEVICES: stored.max_extra_devices != self.manifest.max_extra_devices,
        }
        return " and ".join(f"spec.{name}" for name in differs if differs[name])


def read(args: argparse.Namespace) -> Wanted:
    """Return the change that ``-f`` or ``--retire`` asks for. Raises `CommandError`."""
    if args.extractors is None:
        return Wanted(_driver(args), lambda name, pool: _without(name, pool, args.retire))
    parsed = documents.parse(sources.read([args.extractors]))
    if not any(map(extractors_file.is_manifest, parsed)):
        listed = extractors_file.parse(parsed, args.extractors)
        return Wanted(_driver(args), lambda name, pool: _listed(name, pool, listed))
    objects = documents.unwrapped(parsed)
    slices = [one for one in objects if one.raw["kind"] == names.SLICE_KIND]
    if slices and not any(one.raw["kind"] == names.DRIVER_KIND for one in objects):
        driver, listed = extractors_file.of_slices(slices, args.extractors, args.driver)
        return Wanted(driver, lambda name, pool: _listed(name, pool, listed))
    found = driver_manifests.accepted(objects, args.extractors)
    chosen = [driver for name, driver in found.items() if args.driver in (None, name)]
    if len(chosen) != 1:
        raise CommandError(f"set --driver to a {names.DRIVER_KIND} of {args.extractors}: {', '.join(found)}")
    declared = tuple(sorted(chosen[0].extractors, key=lambda extractor: extractor.name))
    # The extractors that a driver publishes itself have priority.
    return Wanted(
        chosen[0].meta.name,
        lambda _, pool: pool.extractors if pool.metadata else declared,
        chosen[0],
        chosen[0].by_namespace,
    )


def _driver(args: argparse.Namespace) -> str:
    if args.driver is None:
        raise CommandError(f"--driver is required, unless -f names a {names.DRIVER_KIND}")
    return str(args.driver)


def _listed(name: str, pool: LivePool, listed: Extractors) -> Extractors:
    if pool.metadata and any(e.last_only or e.preferred for e in listed):
        raise CommandError(
            f"pool {name} publishes its own extractors; only a {names.DRIVER_KIND} has "
            "configPrecedence and preferred keys"
        )
    if pool.metadata and label_keys(listed):
        raise CommandError(
            f"pool {name} publishes its own extractors; only a {names.DRIVER_KIND} has podLabel"
        )
    if pool.metadata:
        return tuple(for_slice(expanded(e)) for e in listed)  # a SharingAffinitySlice has no ``field``
    # A list replaces the extractors, and leaves the other fields of the object alone.
    keeps_last = any(extractor.last_only for extractor in pool.extractors)
    return tuple(replace(extractor, last_only=True) for extractor in listed) if keeps_last else listed


def _without(name: str, pool: LivePool, retired: list[str]) -> Extractors:
    left = tuple(extractor for extractor in pool.extractors if extractor.name not in retired)
    if not left and any(not extractor.preferred for extractor in pool.extractors):
        raise CommandError(
            f"pool {name}: no key would be left; turn sharing affinity off for the driver instead"
        )
    return left
