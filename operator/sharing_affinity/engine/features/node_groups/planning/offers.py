"""Finds the kinds of new nodes (samples) of a node group on which a pod would fit alone."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import Claim, KeyMap, Pod
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.sharing.node_groups import NodeGroup
from sharing_affinity.engine.features.node_groups.constraints import (
    Constraints,
    Required,
    constraints_of,
    first_met,
    one_of,
)
from sharing_affinity.engine.features.node_groups.planning.existing_nodes import ExistingNodes
from sharing_affinity.engine.features.node_groups.planning.waiting import first_waiting
from sharing_affinity.engine.features.node_groups.sample_devices import DeviceSearch, SampleDevices
from sharing_affinity.engine.features.node_groups.samples import INSTANCE_TYPE, Sample, Samples, blank
from sharing_affinity.engine.handle import AutoscalingHandle
from sharing_affinity.engine.placement.claims.pod_claims import PodClaims
from sharing_affinity.nodes.domains import ZONE
from sharing_affinity.nodes.node_fit import NodeFit

type Lock = tuple[str, KeyMap]
"""A driver and the values of its keys."""


class Offer(NamedTuple):
    """How a pod fits on a new node like one sample.

    The real node has to meet ``required``. On the empty node, the pod gets the devices in ``holds``.
    """

    required: Required
    search: DeviceSearch
    holds: list[tuple[DeviceId, Hold]]


@dataclass(slots=True)
class Offers:
    """The kinds of new nodes of one group on which a pod fits, from small to large."""

    group: NodeGroup
    constraints: Constraints
    fit: NodeFit
    by_sample: dict[Sample, Offer] = field(default_factory=dict)
    unseen: bool = False
    """No sample meets the constraints, or the pod needs no device of its node."""
    short_of: frozenset[str] = frozenset()
    """The resources that are too small on the samples that do have the pod's devices."""
    unmatched: bool = False
    """No sample has a matching device for each request."""

    def locks(self) -> dict[Lock, None]:
        holds = (held for offer in self.by_sample.values() for held in offer.holds)
        return {(device[0], hold.keys or ()): None for device, hold in holds}


def find_offers(
    existing_nodes: ExistingNodes, sample_devices: SampleDevices, samples: Samples, pods: Iterable[Pod]
) -> Offers | None:
    """Return the kinds of new nodes of a group on which these equal pods fit.

    Returns None if no node of the group can help. Raises `NotReady`.
    """
    state, population = existing_nodes.state, existing_nodes.population
    if (pod := first_waiting(state, pods)) is None:
        return None
    group, open_claims = samples.group, state.open_claims(pod)
    fit = NodeFit(pod, population, allocations := state.allocations(state.claims_of(pod)))
    tied = any(state.tied_to(claim, pod.key) for claim in open_claims)
    if tied or any(held.node for held in allocations.values()) or not open_claims:
        return None
    if (fit.volumes and fit.volumes.problem) or not state.placer.reader.would_serve(pod, open_claims):
        return None
    constraints = constraints_of(pod, fit.volumes.affinities() if fit.volumes else (), group.node_selector)
    if not constraints:
        return None
    offers = Offers(group, constraints, fit)
    candidates = [s for s in samples.matching(constraints) if not _lacks_devices(state, s, open_claims)]
    far = [claim for claim in open_claims if is_remote(state, claim)]
    node = candidates[0].node if candidates else blank(group.node_selector)
    if far and not state.placer.serves_new_node(pod, far, node):
        return None
    near = [claim for claim in open_claims if claim not in far]
    if not near or not candidates:
        offers.unseen = not near or _may_lock(state, group, near)
        return offers
    for sample in candidates:
        sample_devices.load(sample)
        population.attach(sample.node, sample.csi_node)
    if (pod_claims := sample_devices.read(pod, near)) is None:
        return None
    _try_samples(sample_devices, pod_claims, candidates, offers)
    return offers


def is_remote(state: AutoscalingHandle, claim: Claim) -> bool:
    """Check that some devices match a claim, and that none of them is local to a node.

    A new node brings no such device, but may reach one. Raises `NotReady`.
    """
    found = False
    for request in claim.requests:
        for _, spec in request.alternatives():
            if (device_class := state.classes.get(spec.device_class)) is not None:
                for pool_id in state.device_index.matches(device_class, spec).verdicts:
                    if state.pools[pool_id].node_name:
                        return False
                    found = True
    return found


def _lacks_devices(state: AutoscalingHandle, sample: Sample, claims: Sequence[Claim]) -> bool:
    """Whether the claims may match devices that were withdrawn from the node of a sample."""
    return any(
        state.device_index.may_match(state.classes[spec.device_class], driver)
        for driver in sample.equipment.lacking
        for claim in claims
        for request in claim.requests
        for _, spec in request.alternatives()
        if spec.device_class in state.classes
    )


def _try_samples(
    sample_devices: SampleDevices, pod_claims: PodClaims, candidates: Sequence[Sample], offers: Offers
) -> None:
    searches = {
        e: sample_devices.search(pod_claims, e) for e in dict.fromkeys(s.equipment for s in candidates)
    }
    offers.unmatched = not any(search is None or search.matches for search in searches.values())
    alone = {e: search and search.after(0) for e, search in searches.items()}
    refusing = []
    for sample in candidates:
        search, holds = searches[sample.equipment], alone[sample.equipment]
        if search is None or not holds or offers.fit.fixed(sample.node):
            refusing.append(sample)
        elif (short := offers.fit.shortage(sample.node, sample.load)) is None:
            required = first_met(sample.node.labels, offers.constraints) or frozenset()
            offers.by_sample[sample] = Offer(required, search, holds)
        elif offers.group.sizes_nodes and short.cause is Cause.INSUFFICIENT:
            offers.short_of |= {dict(short.names)["resource"]}
        else:
            refusing.append(sample)
    if refusing and (pins := _pins(list(offers.by_sample), refusing)):
        offers.by_sample = {s: o._replace(required=o.required | pins) for s, o in offers.by_sample.items()}


def _may_lock(state: AutoscalingHandle, group: NodeGroup, claims: Sequence[Claim]) -> bool:
    """Check whether a new node with unknown devices may serve the claims.

    Their DeviceClasses must exist, and one claim for a class of the group must be allowed to set a lock.
    """
    wanted = [
        (claim, {spec.device_class for _, spec in request.alternatives()})
        for claim in claims
        for request in claim.requests
    ]
    return all(not classes.isdisjoint(state.classes) for _, classes in wanted) and any(
        not claim.only_joins and not classes.isdisjoint(group.device_classes) for claim, classes in wanted
    )


def _pins(fitting: Sequence[Sample], refusing: Sequence[Sample]) -> Required:
    """Return requirements on instance type and zone that exclude the samples on which a pod does not fit.

    They keep the autoscaler from choosing a node like the ``refusing`` samples.
    """
    pins: Required = frozenset()
    for label in (INSTANCE_TYPE, ZONE):
        if fitting and all(label in sample.node.labels for sample in fitting):
            allowed = {sample.node.labels[label] for sample in fitting}
            left = [sample for sample in refusing if sample.node.labels.get(label) in allowed]
            if len(left) < len(refusing):
                pins, refusing = pins | one_of(label, allowed), left
    return pins
