"""What changes for others when all devices of a driver are fenced: workloads that kube-scheduler serves
today.

The operator uses `engine.adoption.replay` instead. Three kinds of objects rely on kube-scheduler
to allocate the driver's devices: claims with a choice between them and other devices, classes that stand for
an extended resource, and claims that tolerate every taint.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace

from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import Claim, DeviceClass, RequestSpec
from sharing_affinity.api.dra.taints import FENCE
from sharing_affinity.api.keys import some
from sharing_affinity.engine.reports.fenced_classes import FencedClasses


@dataclass(frozen=True, slots=True)
class SideEffects:
    """Names of objects, by what happens to them. Claims and templates are ``namespace/name``."""

    choices: tuple[str, ...] = ()
    extended: tuple[str, ...] = ()
    tolerant: tuple[str, ...] = ()

    @property
    def message(self) -> str:
        """One sentence for each kind; empty when nothing changes."""
        effects = (
            ("kube-scheduler will allocate only the other devices of firstAvailable", self.choices),
            ("pods that request the extended resource will stay pending; use ResourceClaims", self.extended),
            ("new claims that tolerate every taint will be refused; name the taints", self.tolerant),
        )
        return "; ".join(f"{what}: {some(found)}" for what, found in effects if found)


def reached(classes: Iterable[DeviceClass], pools: Iterable[Pool]) -> frozenset[str]:
    """The classes that match a device of these pools, fenced or not. Evaluates selectors, so it may take
    long."""
    fenced = tuple(replace(p, listed=tuple(replace(d, fenced=True) for d in p.listed)) for p in pools)
    return FencedClasses().find(tuple(classes), fenced)


def side_effects(
    found: Collection[str],
    classes: Iterable[DeviceClass],
    claims: Iterable[Claim],
    templates: Iterable[Claim],
) -> SideEffects:
    """``found`` are the names of the classes that match the devices; ``templates`` are the claims that
    templates would make, named as their template."""
    choices, tolerant = [], []
    for kind, wanted in (("claim", claims), ("template", templates)):
        for claim in wanted:
            name = f"{kind} {claim.meta.namespace}/{claim.meta.name}"
            if any(_chooses(specs, found) for specs in _alternatives(claim)):
                choices.append(name)
            specs = (spec for specs in _alternatives(claim) for spec in specs)
            if any(spec.device_class in found and _tolerates(spec) for spec in specs):
                tolerant.append(name)
    extended = [f"DeviceClass {c.meta.name}" for c in classes if c.meta.name in found and c.extended_resource]
    return SideEffects(tuple(sorted(choices)), tuple(sorted(extended)), tuple(sorted(tolerant)))


def _alternatives(claim: Claim) -> Iterator[tuple[RequestSpec, ...]]:
    return (tuple(spec for _, spec in request.alternatives()) for request in claim.requests)


def _chooses(specs: tuple[RequestSpec, ...], found: Collection[str]) -> bool:
    return len({spec.device_class in found for spec in specs}) == 2


def _tolerates(spec: RequestSpec) -> bool:
    return not spec.admin and any(not t.key and t.tolerates(FENCE) for t in spec.tolerations)
