"""The promises of the optional features. `breaches` adds those of all other judges of histories."""

from collections.abc import Iterator

from harness.real_controllers.bounds import judge as bounds
from harness.real_controllers.excuses import RACE
from harness.real_controllers.judge import Breach
from harness.real_controllers.moves import is_released, moves_of, plans_of
from harness.real_controllers.record import (
    PLACEHOLDER,
    Record,
    devices_of,
    is_ask_pod,
    name_of,
    namespace_of,
    overlap,
    priority_of,
    subnet_of,
    uid_of,
)
from harness.real_controllers.together.restarts import restarts_get_their_replicas_back

GROUP = "SharingAffinityNodeGroup"


def breaches(record: Record) -> list[tuple[str, Breach]]:
    """Return each breach with the name of its promise."""
    own = [(promise.__name__, one) for promise in PROMISES for one in promise(record)]
    return bounds.breaches(record) + own


def only_features_that_are_on_evict(record: Record) -> Iterator[Breach]:
    features = record.features
    for plan in plans_of(record):
        if not (features.preemption == "evict" if plan.by_priority else features.repack):
            yield Breach(f"at {plan.began}, {name_of(plan.waiter)} got victims under {features.flags}")


def no_pod_moves_while_moves_are_off(record: Record) -> Iterator[Breach]:
    if not record.features.moves_pods:
        released = {name_of(pod) for _, pod, _ in record.changes("Pod") if is_released(pod)}
        for name in sorted(released):
            yield Breach(f"{name} was released for a move under {record.features.flags}")


def only_lower_priorities_are_evicted(record: Record) -> Iterator[Breach]:
    for move in moves_of(record):
        if move.plan and move.plan.by_priority and priority_of(move.victim) >= priority_of(move.plan.waiter):
            yield Breach(f"{name_of(move.victim)} was evicted for {name_of(move.plan.waiter)}")


def cards_are_shared_safely(record: Record) -> Iterator[Breach]:
    """A card is used whole or in halves, and with `shareWithin` a device has one namespace."""
    holders = {}
    for version, claim, there in record.changes("ResourceClaim"):
        holders.pop(uid_of(claim), None)
        if not (there and subnet_of(claim) and (devices := devices_of(claim))):
            continue
        for other, held in holders.values():
            mixes = record.features.share_within and namespace_of(other) != namespace_of(claim)
            if overlap(held, devices) and (held != devices or mixes):
                yield Breach(f"at {version}, {name_of(claim)} has {devices}, and {name_of(other)} has {held}")
        holders[uid_of(claim)] = claim, devices


def no_node_is_requested_beyond_the_maximum(record: Record) -> Iterator[Breach]:
    for group in record.before(GROUP):
        for (version, pod, _), *_ in record.lives(PLACEHOLDER).values():
            nodes = len(record.before("Node", record.shifted(version, -RACE)))
            if is_ask_pod(pod) and nodes >= group["spec"]["maxNodes"]:
                yield Breach(f"at {version}, {name_of(pod)} asked for a node beside {nodes} nodes")


PROMISES = (
    only_features_that_are_on_evict,
    no_pod_moves_while_moves_are_off,
    only_lower_priorities_are_evicted,
    cards_are_shared_safely,
    no_node_is_requested_beyond_the_maximum,
    restarts_get_their_replicas_back,
)
