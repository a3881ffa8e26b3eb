"""Corrects the reasons of a refusal for nodes that are down, and for claims whose pods are stuck.

A node counts as down for a pod only if the pod could use it otherwise. So a dead node neither hides a mistake
in a claim, nor raises the alert for a shortage. Events show these reasons, so they name no holder.

After a refusal, down nodes are tried as if they were up. Devices are searched on only some of them. Planners
use a `LiveAttempt`, which refuses a down node whatever the pod tolerates.

A pod that tolerates a down node can still get it, but last. kube-scheduler allows that, and the DaemonSets of
a new node need it.

A device is down only if all nodes that reach it are. It has no free capacity, and does not count for the
reserve of clean devices. It is not kept for a restarting workload, but its part of a lock limit is.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Final

from sharing_affinity.affinity.extraction import SliceError
from sharing_affinity.affinity.locks import DeviceId, Occupancy
from sharing_affinity.allocator import Abort
from sharing_affinity.api import Node
from sharing_affinity.api.findings import Actor, Cause, Finding
from sharing_affinity.engine import hints
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.state.devices.device_index import NotReady
from sharing_affinity.engine.state.stuck import Stuck, stuck_on, suspect_devices
from sharing_affinity.engine.types import DeviceVerdict, NodeVerdict

_DOWN: Final = Cause.NODE_DOWN()
_STUCK: Final = Cause.STUCK_HOLDER()


def examine_down_nodes(attempt: Attempt, detail: int) -> None:
    """Correct the reasons in ``attempt.verdicts`` for the nodes that were refused because they are down.

    A node keeps that reason only if the pod could use it when it is up. Otherwise it gets the reason that
    would apply then. Devices are searched on at most ``detail`` nodes. Raises `NotReady`.
    """
    state, verdicts = attempt.state, attempt.verdicts
    if not (names := [name for name in verdicts.keys() & state.down_nodes if verdicts[name].reason == _DOWN]):
        return
    if awaited := attempt.reader.awaited(attempt.pod_claims):  # so far, only usable nodes were waited for
        raise NotReady(hints.evaluated(*awaited))
    probe, would_help = attempt.again(), False
    for name in sorted(names):
        # It has no other taint that keeps the pod away, or its reason would not be `NODE_DOWN`.
        node = replace(state.nodes[name], taints=())
        if reason := probe.fixed(node) or probe.shortage(node):
            verdicts[name] = NodeVerdict(name, reason)
        elif detail > 0:
            verdicts[name], detail = _if_it_were_up(probe, node), detail - 1
            would_help |= verdicts[name].reason == _DOWN
        elif not would_help:
            verdicts[name] = NodeVerdict(name, Cause.CLOSED())


def _if_it_were_up(probe: Attempt, node: Node) -> NodeVerdict:
    try:
        if probe.search(node) is not None:
            return NodeVerdict(node.name, _DOWN)
    except Abort as abort:
        kind = abort.cause.kind if isinstance(abort.cause, SliceError) else "two values"
        return NodeVerdict(node.name, Cause.WITHHELD(key=abort.cause.key, kind=kind))
    verdict, state = probe.verdicts[node.name], probe.state
    # Waiting frees no device that only down nodes reach. Other nodes may free one of a common pool.
    lost = {
        one
        for one in verdict.devices
        if one.reason.cause.actor is Actor.NOBODY and one.device in state.cut_off((one.driver, one.pool))
    }
    if verdict.reason.cause.actor is not Actor.NOBODY or (verdict.devices and not lost):
        return verdict
    devices = tuple(replace(one, reason=_DOWN) if one in lost else one for one in verdict.devices)
    return NodeVerdict(node.name, _DOWN, devices)


def blame_stuck_holders(attempt: Attempt) -> None:
    """Correct the refusal reasons of devices that never become free, because a pod on them is stuck."""
    state, verdicts = attempt.state, attempt.verdicts
    if suspects := suspect_devices(state, attempt.now):
        seen = (device_of(one) for verdict in verdicts.values() for one in verdict.devices)
        stuck = stuck_on(state, suspects.intersection(seen), attempt.now)
        if held := held_for_ever(state.ledger.occupancy, stuck):
            verdicts |= {name: with_stuck_holders(verdict, held) for name, verdict in verdicts.items()}


def held_for_ever(
    occupancy: Callable[[DeviceId], Occupancy], stuck: Iterable[tuple[DeviceId, Stuck]]
) -> dict[DeviceId, bool]:
    """Return the devices that a stuck pod's claim holds, each with whether all its claims are stuck."""
    claims: dict[DeviceId, set[tuple[str, str]]] = {}
    for device, one in stuck:
        claims.setdefault(device, set()).add(one.claim)
    return {
        device: all((hold.namespace, hold.claim) in keys for hold in occupancy(device).holds)
        for device, keys in claims.items()
    }


def with_stuck_holders(verdict: NodeVerdict, held: Mapping[DeviceId, bool]) -> NodeVerdict:
    """Return a node's verdict with stuck pods as the reason for the devices that they block.

    ``held`` has the devices that a stuck pod holds, each with whether all its claims are stuck.
    """

    def reason(one: DeviceVerdict) -> Finding:
        alone, cause = held.get(device_of(one)), one.reason.cause
        # Other holders may free enough capacity, but a lock needs all holders to end.
        blocks = alone if cause is Cause.NO_CAPACITY else cause in (Cause.LOCKED, Cause.IN_USE)
        return _STUCK if alone is not None and blocks else one.reason

    devices = tuple(replace(one, reason=reason(one)) for one in verdict.devices)
    reasons = Counter(one.reason for one in devices)
    if verdict.reason in reasons or all(one.reason != verdict.reason for one in verdict.devices):
        return replace(verdict, devices=devices)
    awaited = (r for r, _ in reasons.most_common() if r.cause.actor is Actor.NOBODY)
    return NodeVerdict(
        verdict.node, next((r for r in awaited if r.cause is not Cause.TOGETHER), _STUCK), devices
    )


def device_of(verdict: DeviceVerdict) -> DeviceId:
    return verdict.driver, verdict.pool, verdict.device
