"""Simulates the rest of a rollout in a `Scenario`: old pods leave, and copies of a pending pod arrive.

A long simulation pauses, and undoes its changes during each pause. Afterwards it repeats them. If nodes do
not depend on each other, it repeats only the changes of the nodes that it looks at.
"""

import sys
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import takewhile
from typing import Final

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.api import Claim, Node, Pod
from sharing_affinity.api.core.storage import NO_STORAGE
from sharing_affinity.engine.evaluations import Steps
from sharing_affinity.engine.features.rollouts.cordons import Uncordoned, tolerating_cordons
from sharing_affinity.engine.features.rollouts.course import Rollout
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.candidates.node_order import is_local
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.filters.ordinary import tentative_holds
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.relocation import Mover, NewPlace
from sharing_affinity.engine.reservations.table import Reservation
from sharing_affinity.engine.reservations.view import expires
from sharing_affinity.engine.scenario import Scenario, best, on_node
from sharing_affinity.engine.types import PodKey, PoolId
from sharing_affinity.engine.workloads.objects import service_of

STEP: Final = 40
"""The number of pods that leave or arrive between two pauses of a simulation."""


class RolloutSimulation:
    """Simulates a rollout by removing old pods and placing new pods. Leaving its ``with`` block undoes that.

    New pods are copies of ``pending_pod``, unless a method gets another pod. ``others`` lists such pods in
    advance. Methods raise `Abort`, `NodeError` and `NotReady`.
    """

    def __init__(self, state: Handle, pending_pod: Pod, now: float, others: Sequence[Pod] = ()) -> None:
        self._state, self._world, self._pending_pod = state, state.scenario(), pending_pod
        self._pending_pods, self._now = (pending_pod, *others), now
        self._claims = {pod.key: state.open_claims(pod) for pod in self._pending_pods}
        self._left: set[PodKey] = set()
        self._looked_at: set[PoolId] = set()
        self._came: Counter[PodKey] = Counter()
        self._workloads = state.workloads()
        self._cleaned: set[DeviceId] = set()
        self.closed: set[DeviceId] = set()
        self.uncordoned: Uncordoned | None = None
        """The nodes and devices that the simulation assumes to be uncordoned."""
        self._arrived = 0
        is_alone = not any(map(state.population.concerns, self._pending_pods))
        namespaces = {pod.meta.namespace for pod in self._pending_pods}
        self.is_limited = any(
            limits.of(namespace) is not None
            for limits in state.lock_limits.values()
            for namespace in namespaces
        )
        self._limits: Mapping[str, int] = {}
        self.is_local = (
            is_alone and not self.is_limited and all(pool.node_name for pool in state.pools.values())
        )
        """Whether a change on one node changes nothing on others."""
        self._changes: dict[str, list[Callable[[], object]]] = {}
        """The simulated changes by node, to be repeated after a pause."""
        self._undone: dict[str, None] = {}
        self._left_in_step: float = STEP

    def __enter__(self) -> RolloutSimulation:
        for pod in self._pending_pods:
            self._world.count(pod, "")
        return self

    def __exit__(self, *_: object) -> None:
        self._world.undo()

    def shares_claim(self, like: Pod) -> bool:
        """Check whether all copies of a pod share a claim. Then placing the first copy is enough."""
        return not all(self._state.may_own(like, claim) for claim in self._claims[like.key])

    def limit(self, limits: Mapping[str, int] | None) -> None:
        """Simulate other lock limits, by driver, for the pending pod's namespace. None removes all limits."""
        self._limits = dict.fromkeys(self._state.lock_limits, sys.maxsize) if limits is None else limits
        self._world.limit(self._pending_pod.meta.namespace, self._limits)

    def pause(self) -> Steps[None]:
        """Yield to other work if the simulation has run long enough. Its changes are undone meanwhile."""
        if self._left_in_step <= 0:
            self._world.undo()
            yield
            self._undone, self._left_in_step = dict.fromkeys(self._changes), STEP
            for pod in self._pending_pods:
                self._world.count(pod, "")
            self.limit(self._limits)
            self._recall("")
            if not self.is_local:
                # Otherwise most of the time would go into repetitions.
                self._left_in_step += sum(map(len, self._changes.values())) // 4

    def _recall(self, node: str | None) -> None:
        """Apply again the simulated changes that were undone for a pause.

        If nodes do not affect each other, only the changes on ``node`` are applied. None means all nodes.
        """
        names = [node] if node is not None and self._undone and self.is_local else list(self._undone)
        for name in names:
            if name in self._undone:
                del self._undone[name]
                for change in self._changes[name]:
                    change()

    def _note(self, node: str, change: Callable[[], object]) -> None:
        self._changes.setdefault(node, []).append(change)
        self._left_in_step -= 1

    def leave(self, pods: Iterable[Pod]) -> None:
        """Remove pods from the simulation, with the claims that end with them. Stuck pods and claims stay."""
        for pod in pods:
            if pod.key in self._left or self._state.faults.is_stuck(pod, self._now):
                continue
            self._left.add(pod.key)
            claims = (
                c for c in self._state.claims_of(pod) if not self._state.faults.stuck_users(c, self._now)
            )
            ending = (c for c in claims if all(one.key in self._left for one in self._state.live_pods(c)))
            leave = partial(self._world.leave, pod, tuple(ending))
            self._recall(pod.node_name)
            leave()
            self._note(pod.node_name, leave)

    def leave_all(self, rollouts: Iterable[Rollout]) -> Steps[None]:
        """Remove the old and the terminating pods of the rollouts from the simulation."""
        for pod in (pod for rollout in rollouts for pod in (*rollout.old, *rollout.ending)):
            self.leave([pod])
            yield from self.pause()

    def deallocate_unused(self, node: Node) -> bool:
        """Simulate deallocating a node's claims whose pods are gone. Returns whether there were any."""
        state, found = self._state, False
        for node_pool in state.pool_cache.node_pools(node):
            if (pool := node_pool.pool).id in self._looked_at:
                continue
            self._looked_at.add(pool.id)
            for uid in list(state.ledger.claims_in(pool.id)):
                hold = state.ledger.holds_of(uid)[0][1]
                claim = state.claims.get((hold.namespace, hold.claim))
                is_unused = claim is not None and not state.live_pods(claim) and self._is_left(claim)
                if claim and is_unused and not state.faults.stuck_users(claim, self._now):
                    self._recall(node.name)
                    self._world.hold(uid, ())
                    self._note(node.name, partial(self._world.hold, uid, ()))
                    found = True
        return found

    def _is_left(self, claim: Claim) -> bool:
        """Check that a claim whose pods have ended will not be reused: it is a pod's own, or deleted."""
        is_own = any(self._state.may_own(pod, claim) for pod in self._state.users_of(claim.key))
        return bool(claim.owner_pod) or claim.meta.deleting or is_own

    def pods_on(self, node: str) -> list[PodKey]:
        self._left_in_step -= 1 / 4
        return list(self._state.population.usage.load(node).pods)

    def arrive(
        self,
        only: Node | None = None,
        *,
        patient: bool = False,
        like: Pod | None = None,
        without: Collection[str] = (),
    ) -> NewPlace | None:
        """Simulate one more new pod, and return its place, or None if it does not fit.

        ``only`` restricts the pod to one node. The devices of the nodes in ``without`` are excluded.
        ``patient`` ignores the reservations that expire, as those for the restarts of other workloads do.
        """
        self._recall(only.name if only is not None else None)
        mover = self._next(only, like := like or self._pending_pod)
        if (attempt := self._attempt(mover)) is None:
            return None
        attempt = attempt.overriding(expires) if patient else attempt
        if without and only is None:
            attempt = attempt.excluding(lambda device: self._state.pools[device[:2]].node_name in without)
        if (uncordoned := self.uncordoned) is not None:
            attempt = attempt.excluding(lambda device: any(uncordoned.left(self._state, like, "", [device])))
        if (winner := self._winner(attempt, only)) is None:
            return None
        self._arrived += 1
        self._came[like.key] += 1
        move = self._world.take(mover, attempt, winner)
        if uncordoned is not None:  # the devices of a cordoned node may be those of a common pool
            uncordoned.nodes.update(uncordoned.left(self._state, like, move.node, ()).nodes)
        holds = {claim.meta.uid: self._state.ledger.holds_of(claim.meta.uid) for claim in mover.claims}
        self._note(move.node, partial(_put, self._world, attempt.pod, move.node, holds))
        return move

    def replace(self, rollout: Rollout) -> Steps[bool]:
        """Place the new pods of a rollout whose old pods have left. Returns whether all fit."""
        pending_pod, nodes = rollout.pending_pods[0], self._state.nodes
        places: list[Node | None] = [None] * max(rollout.missing, len(rollout.pending_pods))
        if rollout.kind == "DaemonSet":
            places = [nodes[name] for name in sorted(rollout.nodes & nodes.keys())]
        for node in places[:1] if self.shares_claim(pending_pod) else places:
            if not self.arrive(node, patient=True, like=pending_pod):
                return False
            yield from self.pause()
        return True

    def fits(self, like: Pod, node: str | None = None) -> str:
        """Return a node on which a copy of the pod ``like`` would fit if nothing were reserved, or else "".

        If ``node`` is given, only that node is tried. The pod is not placed.
        """
        self._recall(node)
        self._left_in_step -= 1
        if (
            attempt := self._world.attempt(self._next(None, like), self._now, self.closed.__contains__)
        ) is None:
            return ""
        winner = self._winner(attempt.overriding(lambda _: True), self._state.nodes.get(node or ""))
        return winner.node.name if winner is not None else ""

    def served(self, pods: Iterable[Pod], *, unreserved: bool = False) -> Steps[list[Pod]]:
        """Return those of ``pods`` that would get devices in the simulation. Each pod is tried alone.

        A pod also counts if kube-scheduler would have to preempt for its CPU or memory. With ``unreserved``,
        all reservations of devices are ignored.
        """
        found = []
        for pod in pods:
            yield from self.pause()
            self._recall(None)
            self._left_in_step -= 1
            if attempt := self._world.attempt(self._next(None, pod), self._now):
                fits = self._winner(attempt := attempt.overriding(lambda _: unreserved), None)
                if fits or any(attempt.victims(n) and attempt.search(n) for n in attempt.crowded.values()):
                    found.append(pod)
        return found

    def uncordon_for(self, like: Pod, only: Node | None = None) -> bool:
        """Simulate lifting the cordons that keep a new pod from its best place.

        Returns whether there were any such cordons.
        """
        self._recall(only.name if only is not None else None)
        attempt = self._attempt(self._next(only, like))
        if self.uncordoned is None or attempt is None or (winner := self._winner(attempt, only)) is None:
            return False
        holds = tentative_holds(attempt.pod_claims.ours, winner.solution)
        nodes, devices = self.uncordoned.left(self._state, like, winner.node.name, [one for one, _ in holds])
        self.uncordoned.nodes.update(nodes)
        self.uncordoned.devices.update(devices)
        return bool(nodes or devices)

    def _winner(self, attempt: Attempt, only: Node | None) -> Winner | None:
        if only is None:
            return best(attempt)
        return on_node(only, attempt)

    def matching_nodes(self) -> set[str]:
        """Return the nodes with devices that the new pods could use.

        Returns all nodes if the new pods ask for a pool that is not local to one node.
        """
        state, found = self._state, set[str]()
        for pod in self._pending_pods:
            if claims := self._state.placer.supposed(pod, self._claims[pod.key]):
                if not all(map(is_local, claims.alternatives)):
                    return set(state.nodes)
                matching = {*nodes for nodes in state.placer.choose(claims).matching}
                found.update(node.name for node in self.may_use(matching, pod))
        return found

    def may_use(self, nodes: Iterable[str], like: Pod | None = None) -> list[Node]:
        """Return those of ``nodes`` on which a new pod could run if the node were empty."""
        known = list(filter(None, map(self._state.nodes.get, dict.fromkeys(nodes))))
        attempt = self._attempt(self._next(next(iter(known), None), like))
        return [node for node in known if attempt is not None and attempt.fixed(node) is None]

    def has_room(self, nodes: Sequence[Node], pods: int) -> Steps[bool]:
        """Check whether ``pods`` new pods fit on the nodes, ignoring devices.

        Pods with topology spread constraints are placed in several rounds.
        """
        before = -1
        while before < self._arrived < pods and (before < 0 or self._pending_pod.spread):
            before = self._arrived
            for node in takewhile(lambda _: self._arrived < pods, nodes):
                yield from self.pause()
                self._recall(node.name)
                self._left_in_step -= 1
                while (
                    self._arrived < pods
                    and (attempt := self._attempt(self._next(node)))
                    and attempt.fits(node)
                ):
                    self._world.count(attempt.pod, node.name)
                    self._note(node.name, partial(self._world.count, attempt.pod, node.name))
                    self._arrived += 1
                    self._came[self._pending_pod.key] += 1
        return self._arrived >= pods

    def clean(self, node: Node, *, of_pods: bool) -> None:
        """Simulate that a node's matching devices are free. With ``of_pods``, remove the node's pods too."""
        state = self._state
        if (attempt := self._attempt(self._next(node))) is None:
            return
        for device in attempt.matching_devices(node):
            self._cleaned.add(device)
            for hold in state.ledger.occupancy(device).holds:
                self._world.hold(hold.uid, ())
        if of_pods:
            for pod in tuple(state.population.usage.load(node.name).pods.values()):
                self._world.count(pod, "")

    def _attempt(self, mover: Mover) -> Attempt | None:
        attempt = self._world.attempt(mover, self._now, self._is_lost)
        return attempt and attempt.overriding(self._is_void)

    def _is_void(self, reservation: Reservation) -> bool:
        """Check whether the simulation ignores a reservation.

        It ignores the preemption plans of the simulated workloads, and reservations on devices that `clean`
        has emptied. If several pods are simulated, it also ignores the devices reserved for the restarts of
        their workloads, because these reservations expire during the wait.
        """
        owner = service_of(self._state.pods[reservation.pod]) if reservation.pod else reservation.owner
        is_simulated = owner is not None and owner in map(service_of, self._pending_pods)
        is_void = is_simulated and (reservation.pod or (len(self._pending_pods) > 1 and expires(reservation)))
        return bool(is_void) or not self._cleaned.isdisjoint(reservation.devices)

    def _is_lost(self, device: DeviceId) -> bool:
        """Check whether new pods cannot get a device.

        That is so if the simulation has closed the device, or if it is empty and closed for a pod of higher
        priority.
        """
        if device in self.closed:
            return True
        plans = (one for one in self._state.reservations.by_device.get(device, ()) if one.pod)
        outranked = any(one.priority > self._pending_pod.priority and not self._is_void(one) for one in plans)
        return outranked and not self._state.ledger.occupancy(device).holds

    def _next(self, node: Node | None, like: Pod | None = None) -> Mover:
        pod, suffix = like or self._pending_pod, f"/{self._arrived}"
        if pod.key not in self._claims:
            self._claims[pod.key] = self._state.open_claims(pod)
        claims = [self._world.invent(claim, claim.meta.uid + suffix) for claim in self._claims[pod.key]]
        if pod.key in self._came:  # each member of a StatefulSet has volumes of its own
            pod = replace(pod, volumes=(), storage=NO_STORAGE)
            if self._state.pool_cache.key_labels:
                pod = self._workloads.relabelled(pod, self._came[pod.key])
        if node is not None and pod.controller.startswith("DaemonSet/"):  # its affinity names one node
            pod = replace(pod, node_affinity=None)
        if self.uncordoned is not None:
            pod, claims = tolerating_cordons(pod, claims)
        pod = replace(pod, meta=replace(pod.meta, name=pod.meta.name + suffix, uid=pod.meta.uid + suffix))
        return Mover(pod, tuple(claims))


def _put(world: Scenario, pod: Pod, node: str, holds: Mapping[str, Iterable[tuple[DeviceId, Hold]]]) -> None:
    world.count(pod, node)
    for uid, held in holds.items():
        world.hold(uid, held)
