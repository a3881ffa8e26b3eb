"""Finds what would let a stopped rollout finish. A remedy is named only if a rehearsal with it finishes.

Where chance decides which old pod leaves next, the worst one does. So a number is enough in every order.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from sharing_affinity.api import Node, Pod
from sharing_affinity.api.keys import some
from sharing_affinity.engine.evaluations import Steps, coarser
from sharing_affinity.engine.features.rollouts.clean_devices import CleanDevices
from sharing_affinity.engine.features.rollouts.rehearsal import STEP, Rehearsal
from sharing_affinity.engine.placement.node_order import choose
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.stuck import is_stuck
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.workloads.removal_order import removal_key
from sharing_affinity.locks import DeviceId


class Standstill(NamedTuple):
    """A rollout whose controller removes no further old pod until a new one runs."""

    kind: str
    waiters: Sequence[Pod]
    old: Sequence[Pod]
    ending: Sequence[Pod]
    missing: int
    """The new pods that still need devices, also those that do not exist yet."""
    unavailable: int | None
    """The pods that the strategy lets be missing, if that is known."""
    paused: bool
    ages: Mapping[str, str]
    """The creationTimestamps of the old ReplicaSets, if there are several."""


class Remedies:
    """Methods raise what `Rehearsal` raises."""

    def __init__(self, state: ClusterState, placer: Placer, rollout: Standstill, now: float) -> None:
        self._state, self._placer, self._rollout, self._now = state, placer, rollout, now
        self._clean = CleanDevices(state, placer, rollout.waiters[0], now)

    def find(self) -> Steps[list[str]]:
        """Empty if a new pod fits once the ending pods are gone, or if nothing helps."""
        if self._rollout.kind == "DaemonSet":
            return coarser(self._of_daemon_set(), STEP // 4)
        return self._of_replicas()

    @contextmanager
    def _rehearsal(self) -> Iterator[Rehearsal]:
        with WhatIf(self._state) as world:
            rehearsal = Rehearsal(self._state, self._placer, world, self._rollout.waiters[0], self._now)
            rehearsal.leave(self._rollout.ending)
            yield rehearsal

    # --- Deployments and StatefulSets ---

    def _of_replicas(self) -> Steps[list[str]]:
        rollout = self._rollout
        with self._rehearsal() as rehearsal:
            if rehearsal.arrive(patient=True):
                return []
            needed, unplaced = yield from self._play(rehearsal, rollout.missing)
            lacking = 1 if rehearsal.shares_claim else max(needed - (rollout.unavailable or 1), unplaced, 1)
        found = []
        if not unplaced and rollout.kind == "StatefulSet":
            found.append(f"delete its {len(rollout.old)} old pod(s) at once")
        elif not unplaced:
            if rollout.unavailable is not None:
                found.append(f"set maxUnavailable to {max(needed, rollout.unavailable + 1)}")
            # Recreate makes no new pod before all old ones have ended.
            if not any(is_stuck(self._state, pod, self._now) for pod in (*rollout.old, *rollout.ending)):
                found.append("use the strategy Recreate")
        if (rollout.unavailable is not None or unplaced) and (
            devices := (yield from self._devices_for(lacking))
        ):
            found.append(devices)
        return found

    def _play(self, rehearsal: Rehearsal, unplaced: int) -> Steps[tuple[int, int]]:
        """Let the old pods leave. Returns the most pods that are missing meanwhile, and at the end."""
        needed, old = 0, self._in_order(rehearsal)
        for gone, pod in enumerate(old, 1):
            if not unplaced:
                break
            yield from rehearsal.pause()
            rehearsal.leave([pod])
            needed = max(needed, unplaced - (len(old) - gone))
            # Only this node has more room. A lock limit, or at the end rules between pods, may open others.
            anywhere = rehearsal.is_limited or (gone == len(old) and not rehearsal.is_local)
            node = None if anywhere else self._state.nodes.get(pod.node_name)
            unplaced = yield from _fill(rehearsal, unplaced, node)
        return needed, unplaced

    def _finishes_with(self, limits: Mapping[str, int]) -> Steps[bool]:
        with self._rehearsal() as rehearsal:
            rehearsal.limit(limits)
            unplaced = yield from _fill(rehearsal, self._rollout.missing, None)
            if not rehearsal.arrived:
                return False
            needed, unplaced = yield from self._play(rehearsal, unplaced)
        return not unplaced and needed <= (self._rollout.unavailable or 0)

    def _in_order(self, rehearsal: Rehearsal) -> list[Pod]:
        old, state = self._rollout.old, self._state
        if self._rollout.kind == "StatefulSet":
            return sorted(old, key=ordinal, reverse=True)
        usable = {node.name for node in rehearsal.may_use(pod.node_name for pod in old)}
        claims = {pod.key: [claim.meta.uid for claim in state.claims_of(pod)] for pod in old}
        own = {uid for uids in claims.values() for uid in uids}
        seen: Counter[tuple[DeviceId, ...]] = Counter()

        def turn(pod: Pod) -> tuple[object, ...]:
            devices = tuple(device for uid in claims[pod.key] for device in state.ledger.devices_of(uid))
            holders = {hold.uid for device in devices for hold in state.ledger.occupancy(device).holds}
            seen[devices] += 1
            certain = removal_key(pod, self._rollout.ages.get(pod.controller, ""), pod.replica.cost or 0)
            return *certain, pod.node_name in usable and holders <= own, -seen[devices]

        return sorted(old, key=turn)

    def _devices_for(self, pods: int) -> Steps[str]:
        """Advise clean devices for so many new pods. Returns "" if more devices would not help."""
        models = self._models()
        with self._rehearsal() as rehearsal:
            has_room = yield from rehearsal.has_room(models, pods)
        for node in models[:3]:
            if (need := self._clean.of(self._rollout.waiters[0], pods, node)).devices:
                where = "" if has_room else f" on {need.nodes} new node(s)"
                add = f"add {need.devices + self._clean.of_rivals(node, need.drivers)} clean device(s){where}"
                rivals = self._own_rivals(node, need.drivers)
                if not (limits := self._clean.higher_limits(need.devices + rivals, need.drivers)):
                    return add
                enough = not rivals or self._clean.are_there(need.devices + rivals)
                enough = enough and (yield from self._finishes_with(limits))
                return _raise(limits) if enough else f"{add} and {_raise(limits)}"
        return ""

    def _own_rivals(self, node: Node, drivers: Collection[str]) -> int:
        """The part of a higher lock limit that other pods of the namespace may take first."""
        namespace = self._rollout.waiters[0].meta.namespace
        return self._clean.of_rivals(node, drivers, namespace) if self._state.lock_limits else 0

    def _models(self) -> list[Node]:
        waiter = self._rollout.waiters[0]
        names = [pod.node_name for pod in self._rollout.old]
        if (pod_claims := self._placer.supposed(waiter, self._state.open_claims(waiter))) is not None:
            matching = set[str]().union(*choose(self._state, self._placer.reader, pod_claims).matching)
            names = [*filter(matching.__contains__, names), *sorted(matching)]
        with self._rehearsal() as rehearsal:
            return rehearsal.may_use(names)

    # --- DaemonSets ---

    def _of_daemon_set(self) -> Steps[list[str]]:
        """Each node is a rollout of its own. With a surge, the old pod stays until the new one runs."""
        rollout, nodes = self._rollout, dict(self._state.nodes)
        old = {pod.node_name: pod for pod in rollout.old}
        waiting = {name for pod in rollout.waiters for name in self._target_of(pod)}
        surges = not waiting.isdisjoint(old)
        stopped: dict[str, set[DeviceId]] = {}
        lacking: dict[str, int] = {}
        fit_alone, rivals = True, 0
        for name in sorted((waiting | old.keys()) & nodes.keys()):
            yield
            if name not in self._state.nodes or name in self._state.down_nodes:
                continue
            with self._rehearsal() as rehearsal:
                if surges and rehearsal.arrive(nodes[name], patient=True):
                    continue
                rehearsal.leave(filter(None, [old.get(name)]))
                fits = rehearsal.arrive(nodes[name], patient=True) is not None
            fit_alone &= fits
            if surges or not fits:
                node, leaving = nodes[name], None if surges else old.get(name)
                stopped[name] = devices = self._devices_on(node, leaving, cleaned=True)
                drivers = {device[0] for device in devices}
                rivals = max(rivals, self._own_rivals(node, drivers))
                if rivals or not self._devices_on(node, leaving, cleaned=False):
                    lacking[name] = len(devices) + self._clean.of_rivals(node, drivers)
        if waiting.isdisjoint(stopped):
            return []
        found = ["set maxSurge to 0 and maxUnavailable to 1"] if surges and fit_alone else []
        if all(stopped.values()):
            needed = [device[0] for devices in stopped.values() for device in devices]
            add = f"add {sum(lacking.values())} clean device(s) on node(s) {some([*lacking], 8)}"
            limits = self._clean.higher_limits(len(needed) + rivals, set(needed))
            if steps := [add] * bool(lacking) + [_raise(limits)] * bool(limits):
                found.append(" and ".join(steps))
        return found

    def _target_of(self, pod: Pod) -> list[str]:
        pod_claims = self._placer.supposed(pod, self._state.open_claims(pod))
        return list(choose(self._state, self._placer.reader, pod_claims).only or ()) if pod_claims else []

    def _devices_on(self, node: Node, leaving: Pod | None, *, cleaned: bool) -> set[DeviceId]:
        """What a new pod would get on a node without a lock limit."""
        with self._rehearsal() as rehearsal:
            rehearsal.leave(filter(None, [leaving]))
            rehearsal.limit(None)
            if cleaned:
                rehearsal.clean(node, of_pods=False)
            move = rehearsal.arrive(node)
        return {device for device, _ in move.holds} if move is not None else set()


def _fill(rehearsal: Rehearsal, unplaced: int, node: Node | None) -> Steps[int]:
    """Place new pods while they fit. Returns how many are left."""
    while unplaced and rehearsal.arrive(node):
        unplaced = 0 if rehearsal.shares_claim else unplaced - 1
        yield from rehearsal.pause()
    return unplaced


def _raise(limits: Mapping[str, int]) -> str:
    higher = " and ".join(f"to {limit} for driver {driver}" for driver, limit in limits.items())
    return f"have the namespace's lock limit raised {higher}"


def ordinal(pod: Pod) -> int:
    number = pod.meta.name.rpartition("-")[2]
    return int(number) if number.isdecimal() else 0
