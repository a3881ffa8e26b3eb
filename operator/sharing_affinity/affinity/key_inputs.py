"""The inputs of a request's affinity keys: opaque configs, and the labels of its pod.

Equal claims do not have equal keys if their pods have different labels. So all code gets the inputs from
:func:`key_inputs`, and compares pods with :func:`key_likeness`.
"""

from collections.abc import Hashable, Iterable, Sequence
from typing import NamedTuple

from sharing_affinity.api.dra.claims import Allocation, Claim
from sharing_affinity.api.dra.classes import DeviceClass, DeviceConfig
from sharing_affinity.api.dra.pod_labels import NO_LABELS, Labels


class Pending(NamedTuple):
    """A request without devices. ``labels`` are those of its pod, or of a workload's next pod."""

    device_class: DeviceClass | None
    labels: Labels = NO_LABELS


class Allocated(NamedTuple):
    """A request with devices. The allocation is stored or assumed. ``labels``: see :mod:`holder_labels`."""

    allocation: Allocation
    labels: Labels = NO_LABELS


class KeyInputs(NamedTuple):
    """``configs`` are those in scope, and ``all_configs`` has the others too."""

    configs: tuple[DeviceConfig, ...]
    labels: Labels
    all_configs: tuple[DeviceConfig, ...]


def key_inputs(claim: Claim, driver: str, request: str, source: Pending | Allocated) -> KeyInputs:
    """Return what the extractors of a driver read for a request (``main`` or ``main/sub``) of a claim."""
    if isinstance(source, Pending):
        configs = (source.device_class.configs if source.device_class else ()) + claim.configs
    else:
        configs = source.allocation.configs
    return KeyInputs(in_scope_configs(configs, driver, request), source.labels, configs)


def key_likeness(claim: Claim, labels: Labels, key_labels: Sequence[str]) -> Hashable:
    """Return a value that is equal for claims with equal keys, if their requests and namespaces are equal.

    ``key_labels`` are the names of the labels that any extractor reads.
    """
    return (claim.configs, *map(labels.get, key_labels)) if key_labels else claim.configs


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
