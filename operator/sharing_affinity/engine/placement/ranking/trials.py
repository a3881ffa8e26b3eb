"""Simulates placing the pending pods with `allocationPolicy: Pack`, and reports which do not fit.

:mod:`lookahead` uses the result. A pod that needs several devices, or a partition, may fit only later. Such a
pod counts if it would fit on a node after the pods there that run to completion have ended. It then needs the
devices of that node.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from itertools import islice
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Abort, device_use
from sharing_affinity.allocator.partitions import overlapped
from sharing_affinity.api import Node, Pod
from sharing_affinity.engine.placement.candidates.node_order import Choice, choose
from sharing_affinity.engine.placement.claims.pod_claims import PodClaims
from sharing_affinity.engine.placement.filters.attempt import Attempt, LiveAttempt
from sharing_affinity.engine.placement.filters.ordinary import tentative_holds
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.queue import debts
from sharing_affinity.engine.state.lasting import outlast
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.state.wishes import Wish
from sharing_affinity.engine.types import PodKey

type Best = Callable[[Attempt, Choice], Winner | None]
type _Awaited = dict[DeviceId, int]
"""The devices that a pod waits for, with the number of their claims."""

_NODES: Final = 8
"""Maximum number of nodes to try for a pod that fits only later."""
_COST: Final = 500_000
"""The most work that the simulations for one decision may cost, in the unit of :mod:`debts`."""


class TooCostlyError(Exception):
    """The simulations have exceeded their budget. More would let one namespace delay another."""


class Loss(NamedTuple):
    """Measures how much a placement harms the other pending pods. Less is better."""

    is_short: bool = False  # too few devices stay idle for the pods that are only counted
    waiting: int = 0  # the pods that do not fit now
    blocked: int = 0  # those of them that would not fit later either
    idle: int = 0  # negated, the idle devices among those that the others wait for
    claims: int = 0  # the claims on these devices


class Trial(NamedTuple):
    """The result of simulating the pending pods after one placement.

    ``needs`` has the pending pod that needs each device, and ``lacking`` the pods that do not fit now.
    """

    loss: Loss
    needs: dict[DeviceId, PodKey]
    lacking: list[PodKey]


class Trials:
    """Simulates placing other pending pods after the pod of ``attempt``.

    ``has_partitions`` is true if that pod takes a partition of a device.
    """

    def __init__(self, attempt: Attempt, best: Best, *, has_partitions: bool) -> None:
        self._attempt, self._state, self._best = attempt, attempt.state, best
        self.has_partitions = has_partitions
        self.undecided: list[PodClaims] = []
        self.refused: list[PodClaims] = []
        self._tried: dict[PodKey, PodClaims] = {}
        self._census = attempt.state.surroundings.census
        self._rule_steps = self._census.rule_steps

    def may_fit_later(self, wish: Wish) -> bool:
        """Check whether keeping a device idle can help a pending pod with the requests ``wish`` to fit later.

        That is so if it needs several devices, or if the pod that is being placed takes a partition.
        """
        return self.has_partitions or wish.has_several_devices()

    def fits_later(self, claims: PodClaims, node: Node) -> bool:
        with self._supposing() as world:
            return bool(self._later_on(world, claims, node))

    @contextmanager
    def _supposing(self) -> Iterator[WhatIf]:
        try:
            with WhatIf(self._state) as world:
                yield world
        finally:
            self._catch_up(self._attempt.pod_claims)

    def after(self, winner: Winner | None, rival: Pod | None) -> Trial:
        """Simulate that the current pod gets the placement ``winner``, and the other pending pods follow.

        Without ``winner``, the current pod is left out. Returns which pods do not fit, and which devices the
        others need. ``rival`` is a pod that is not simulated, but is known from counting to lack a device.
        """
        wishes, now, later = self._state.wishes, dict[PodKey, set[DeviceId]](), dict[PodKey, _Awaited]()
        with self._supposing() as world:
            if winner:
                self._suppose(world, self._attempt.pod_claims, winner)
            for claims in self.undecided:
                if any(self._state.ledger.devices_of(claim.meta.uid) for claim in claims.ours):
                    now[claims.pod.key] = set()  # it shares a claim with an earlier pod
                elif found := self.place(self.attempt_of(claims)):
                    idle = self._idle_on(found.node)
                    self._suppose(world, claims, found)
                    taken = {one.candidate.id for one in device_use.holding(found.solution.results)}
                    now[claims.pod.key] = taken | (idle - self._idle_on(found.node))
            for claims in (*self.undecided, *self.refused):
                is_to_try = claims.pod.key not in now and self.may_fit_later(wishes[claims.pod.key])
                if is_to_try and (awaited := self._later(world, claims)):
                    later[claims.pod.key] = awaited
        for key in self._in_broken_gangs(now.keys() | later.keys()):
            now.pop(key, None)
            later.pop(key, None)
        lacking = [claims.pod.key for claims in (*self.undecided, *self.refused) if claims.pod.key not in now]
        holds = [count for awaited in later.values() for count in awaited.values()]
        loss = Loss(rival is not None, len(lacking), len(lacking) - len(later), -holds.count(0), sum(holds))
        needs = {device: key for key, devices in later.items() for device in devices}
        own = wishes[self._attempt.pod.key]
        needs |= {device: key for key, devices in now.items() if wishes[key] is not own for device in devices}
        return Trial(loss, needs, [rival.key, *lacking] if rival else lacking)

    def _in_broken_gangs(self, served: Collection[PodKey]) -> Iterator[PodKey]:
        """Yield the pending members of other gangs that could not start, because too few are ``served``.

        ``served`` are the pods that got devices in the simulation. Devices would not help such a gang.
        """
        gangs: dict[tuple[str, str], list[Pod]] = defaultdict(list)
        for pod in (claims.pod for claims in (*self.undecided, *self.refused) if claims.pod.group):
            gangs[pod.meta.namespace, pod.group].append(pod)
        gangs.pop((self._attempt.pod.meta.namespace, self._attempt.pod.group), None)
        for pods in gangs.values():
            needed = self._state.groups.needed(pods[0]) - len(self._state.groups.members(pods[0]).placed)
            if sum(pod.key in served for pod in pods) < min(needed, len(pods)):
                yield from (pod.key for pod in pods)

    def _later(self, world: WhatIf, claims: PodClaims) -> _Awaited:
        """Simulate a pending pod on the emptiest node where it fits after pods have run to completion.

        Returns the devices that it waits for, each with its present number of claims. Empty: none of the few
        nodes that are tried would do.
        """
        state, attempt = self._state, self.attempt_of(claims)
        choice = self._choose(attempt)
        emptied = choice.sieve.if_emptied() if choice.sieve is not None else None
        drivers = {driver for way in claims.holding() for one in way.matches for driver, _ in one.sets}
        state.fill.refresh()
        names = (name for name in state.fill.emptiest(drivers) if any(name in one for one in choice.matching))
        nodes = (state.nodes[name] for name in names if emptied is None or emptied[name])
        ending = (node for node in nodes if self._ending_on(node) and not attempt.fixed(node))
        return next(filter(None, (self._later_on(world, claims, one) for one in islice(ending, _NODES))), {})

    def _later_on(self, outer: WhatIf, claims: PodClaims, node: Node) -> _Awaited:
        """Simulate a pod on a node after the pods there that run to completion or terminate have ended.

        Returns the devices that the pod waits for, each with its present number of claims, or nothing if it
        does not fit. If it fits, the changes stay in the simulation ``outer``.
        """
        state, ending = self._state, self._ending_on(node)
        before = {device: len(state.ledger.occupancy(device).holds) for device in self._devices_on(node)}
        with WhatIf(state) as world:
            for pod in ending:
                world.leave(
                    pod, [c for c in state.claims_of(pod) if not outlast(state, state.users_of(c.key))]
                )
            self._catch_up(claims)
            attempt, idle = self.attempt_of(claims), self._idle_on(node)
            with suppress(Abort):
                if ending and attempt.fits(node) and (solution := attempt.search(node)):
                    wanted = {one for one in attempt.matching_devices(node) if not before.get(one)}
                    wanted.update(one.candidate.id for one in device_use.holding(solution.results))
                    self._suppose(world, claims, Winner(node, solution))
                    world.keep(outer)
                    return {one: before.get(one, 0) for one in wanted | (idle - self._idle_on(node))}
        return {}

    def _ending_on(self, node: Node) -> list[Pod]:
        pods = self._state.usage.load(node.name).pods.values()
        return [pod for pod in pods if pod.ends_by_itself or pod.meta.deleting]

    def _devices_on(self, node: Node) -> Iterator[DeviceId]:
        for here in self._state.pool_cache.node_pools(node):
            yield from ((*here.pool.id, device.name) for device in here.devices)

    def _idle_on(self, node: Node) -> set[DeviceId]:
        ledger, pools = self._state.ledger, [here.pool for here in self._state.pool_cache.node_pools(node)]
        blocked = {
            (*pool.id, name) for pool in pools if pool.counter_sets for name in overlapped(pool, ledger)
        }
        return {device for device in self._devices_on(node) if not ledger.occupancy(device).holds} - blocked

    def _suppose(self, world: WhatIf, claims: PodClaims, winner: Winner) -> None:
        holds = list(tentative_holds(claims.ours, winner.solution))
        world.arrive(claims.pod, winner.node.name, claims.ours, holds)

    def attempt_of(self, claims: PodClaims) -> Attempt:
        """Begin a simulated attempt for a pending pod. Raises `TooCostlyError` if the budget is used up."""
        self._tried[claims.pod.key] = claims
        claims.cost += debts.REQUEST * (len(claims.alternatives) - 1)
        self._state.debts.add(claims.pod.meta.namespace, debts.REQUEST * len(claims.alternatives))
        terms = debts.DEVICE * (self._census.rule_steps - self._rule_steps)
        if terms + sum([one.cost for one in self._tried.values()]) > _COST:
            raise TooCostlyError
        return LiveAttempt(self._state, self._attempt.reader, claims, self._attempt.now).packing()

    def place(self, attempt: Attempt) -> Winner | None:
        with suppress(Abort):
            return self._best(attempt, self._choose(attempt))
        return None

    def _choose(self, attempt: Attempt) -> Choice:
        self._catch_up(attempt.pod_claims)
        return choose(self._state, attempt.reader, attempt.pod_claims, attempt.now)

    def _catch_up(self, claims: PodClaims) -> None:
        self._state.device_index.follow_holders(
            self._attempt.reader.signatures((*claims.ours, *claims.others))
        )
