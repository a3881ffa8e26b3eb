"""The inputs of a request's affinity keys: opaque configs, and the labels of its pod.

Equal claims do not have equal keys if their pods have different labels. So all code gets the inputs from
:func:`key_inputs`, and compares pods with :func:`key_likeness`.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from typing import NamedTuple

from sharing_affinity.api import names, pod_labels
from sharing_affinity.api.claims import Allocation, Claim
from sharing_affinity.api.classes import DeviceClass, DeviceConfig
from sharing_affinity.api.pod_labels import NO_LABELS, Labels
from sharing_affinity.api.record import Record


class Pending(NamedTuple):
    """A request without devices. ``labels`` are those of its pod, or of a workload's next pod."""

    device_class: DeviceClass | None
    labels: Labels = NO_LABELS


class Allocated(NamedTuple):
    """A request with devices. The allocation is stored or assumed."""

    allocation: Allocation
    record: Record | None


class KeyInputs(NamedTuple):
    """``configs`` are those in scope, and ``all_configs`` has the others too."""

    configs: tuple[DeviceConfig, ...]
    labels: Labels
    all_configs: tuple[DeviceConfig, ...]


def key_inputs(claim: Claim, driver: str, request: str, source: Pending | Allocated) -> KeyInputs:
    """Return what the extractors of a driver read for a request (``main`` or ``main/sub``) of a claim."""
    if isinstance(source, Pending):
        configs = (source.device_class.configs if source.device_class else ()) + claim.configs
        labels = source.labels
    else:
        configs, labels = source.allocation.configs, stored_labels(claim, source)
    return KeyInputs(in_scope_configs(configs, driver, request), labels, configs)


def key_likeness(claim: Claim, labels: Labels, key_labels: Sequence[str]) -> Hashable:
    """Return a value that is equal for claims with equal keys, if their requests and namespaces are equal.

    ``key_labels`` are the names of the labels that any extractor reads.
    """
    return (claim.configs, *map(labels.get, key_labels)) if key_labels else claim.configs


def stored_labels(claim: Claim, held: Allocated) -> Labels:
    """Return the labels that the operator has stored in an allocation.

    Other allocators copy all configs of a claim, also one that looks like the operator's entry. So if the
    claim has such a config, only the record proves that the entry is the operator's.
    """
    configs = held.allocation.configs
    if not configs or configs[-1].driver != names.GROUP:
        return NO_LABELS
    if any(config.driver == names.GROUP for config in claim.configs):
        record = held.record
        if not (record and held.allocation.fits(record) and any(one.label_keys for one in record.results)):
            return NO_LABELS
    return pod_labels.read(configs[-1])


def in_scope_configs(configs: Iterable[DeviceConfig], driver: str, request: str) -> tuple[DeviceConfig, ...]:
    """The opaque configs that apply to ``request`` (``main`` or ``main/sub``) on a device of ``driver``, in
    order."""
    parent = request.partition("/")[0]
    return tuple(
        config
        for config in configs
        if config.driver == driver
        and (not config.requests or request in config.requests or parent in config.requests)
    )
