"""Finds a cordoned node or device that would serve a refused pod. No other remedy is as cheap."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from typing import Final, override

from sharing_affinity.allocator import Abort, Candidate, Leaf, Problem, Solution
from sharing_affinity.api import Node
from sharing_affinity.api.dra.cordons import CORDON
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.keys import some
from sharing_affinity.engine.placement.filters.attempt import Attempt, LiveAttempt
from sharing_affinity.engine.placement.refusals.outages import device_of
from sharing_affinity.engine.state.devices.device_index import NotReady
from sharing_affinity.engine.types import NodeVerdict
from sharing_affinity.nodes.fit import UNSCHEDULABLE_TAINT

_CORDONED: Final = Cause.DEVICE_TAINT(taint=CORDON.key)


def to_uncordon(attempt: Attempt, verdicts: Sequence[NodeVerdict], detail: int) -> Finding | None:
    """Return a finding that names a node or devices to uncordon, if a refused pod would then fit.

    Up to ``detail`` nodes are tried without their cordon, or else without the cordons of their devices.
    """
    for verdict in islice(_with_cordons(verdicts), detail):
        node = attempt.state.nodes[verdict.node]
        with suppress(Abort, NotReady):
            if finding := _of_devices(attempt, node, verdict) if verdict.devices else _of_node(attempt, node):
                return finding
    return None


def _with_cordons(verdicts: Sequence[NodeVerdict]) -> Iterator[NodeVerdict]:
    for verdict in verdicts:
        reasons = (one.reason for one in verdict.devices if one.reason.cause is Cause.DEVICE_TAINT)
        if verdict.reason.cause is Cause.UNSCHEDULABLE or _CORDONED in reasons:
            yield verdict


def _of_node(attempt: Attempt, node: Node) -> Finding | None:
    taints = tuple(taint for taint in node.taints if taint.key != UNSCHEDULABLE_TAINT.key)
    node, probe = replace(node, unschedulable=False, taints=taints), attempt.on_live_nodes()
    return Cause.CORDONED_NODE(node=node.name) if probe.fits(node) and probe.search(node) else None


def _of_devices(attempt: Attempt, node: Node, verdict: NodeVerdict) -> Finding | None:
    probe = _WithoutCordons(attempt.state, attempt.reader, attempt.pod_claims, attempt.now, attempt.view)
    if not probe.fits(node) or (solution := probe.search(node)) is None:
        return None
    cordoned = {device_of(one) for one in verdict.devices if one.reason == _CORDONED}
    needed = cordoned.intersection(one.candidate.id for claim in solution.results for one in claim)
    names = sorted("/".join(device[1:]) for device in needed)
    if not names:
        return None
    return Cause.CORDONED_DEVICES(devices=some(names), device="POOL/DEVICE" if names[1:] else names[0])


class _WithoutCordons(LiveAttempt):
    @override
    def _solve(self, node: Node, problem: Problem) -> Solution | None:
        requests = tuple(tuple(tuple(map(_opened, ways)) for ways in claim) for claim in problem.requests)
        return super()._solve(node, problem._replace(requests=requests))


def _opened(leaf: Leaf) -> Leaf:
    def opened(candidate: Candidate) -> Candidate:
        taints = tuple(taint for taint in candidate.entry.taints if taint.key != CORDON.key)
        return replace(candidate, entry=replace(candidate.entry, taints=taints))

    return replace(leaf, candidates=tuple(map(opened, leaf.candidates)))
