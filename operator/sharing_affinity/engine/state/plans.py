"""The plans of pods that wait for devices, and the pods that each plan keeps out.

A closed device is open to:

1. its waiter, pods of higher priority (`Plans.yields`), and bound pods whose claim is repaired;
2. everybody, while the claims of the waiter are allocated.

If the plan evicts, that is all: any other holder would make the evictions useless. For the same reason, its
waiter counts on the node, and unused devices that draw on the same counters are closed as well. A device of a
plan that does not evict is also open to:

3. replacements for holders (:mod:`services`);
4. older pods of the waiter's priority;
5. younger pods of that priority, during the first minute, unless the device is empty.

If the plan repacks, the waiter itself is kept out until the last replacement is bound (:mod:`phases`). While
the plan owes a replica, rules 1 and 2 let no waiting pod in. If it ends then, for whatever reason, it is
*returning*: its devices are open to that replica alone, for the grace period and `reopen_after` at most.

Every replica follows the plans in the conditions of pods. So a new leader has them before its first decision.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from sharing_affinity.api import KeyMap, Pod
from sharing_affinity.api.findings import Finding
from sharing_affinity.api.plans import StoredPlan
from sharing_affinity.api.reader import parse_time
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine.hints import Hints, plan_ended, room_left
from sharing_affinity.engine.state.moves import Move, Moves, Repacking
from sharing_affinity.engine.state.phases import Phase
from sharing_affinity.engine.state.pods import PodTracker
from sharing_affinity.engine.state.rests import Rests
from sharing_affinity.engine.state.services import Services
from sharing_affinity.engine.types import Changes, Notice, Options, PodKey, PoolId, makes_plans
from sharing_affinity.engine.workloads.reader import Workloads
from sharing_affinity.locks import DeviceId, Hold, Ledger
from sharing_affinity.pools import Pool

NEVER: Final = float("-inf")
FIRST_REST: Final = 60.0
"""Seconds until a pod may evict again, unless devices open sooner."""
IN_FLIGHT: Final = 5.0
"""Seconds for which an ordered eviction may still show up."""


def rank(pod: Pod) -> tuple[int, str, PodKey]:
    """A sort key: the pod that goes first is the least."""
    return -pod.priority, pod.meta.created, pod.key


@dataclass(slots=True, eq=False)
class Plan:
    """``content`` is what the waiter's condition has to store. A new leader finds the rest out again."""

    waiter: Pod
    content: StoredPlan
    progress_at: float
    """When a holder last left for good."""
    restored_at: float = NEVER
    stored: bool = False
    like: Hashable = None
    locks: frozenset[tuple[str, KeyMap]] = frozenset()
    """The drivers and keys of the devices that the waiter will share."""
    holds: tuple[tuple[DeviceId, Hold], ...] = ()
    """What the claims of the waiter will hold."""
    preempted: tuple[PodKey, ...] = ()
    shortage: Finding | None = None
    """The pods that kube-scheduler will preempt for the waiter, and why."""
    problem: str = ""
    """Why the plan is paused."""
    paused_at: float = 0.0
    paused_for: float = 0.0
    """When the last pause began, and the length of all before."""
    holders: Mapping[str, bool] | None = None
    """The claims at the last review, and whether each belongs to a service."""
    fewest: int = 1 << 30
    served: bool = False
    check_at: float = 0.0
    evict_at: float = 0.0
    sent_at: float = NEVER
    """When an eviction was ordered that the watch has not shown."""
    grace: int = 0
    """The longest grace period of a victim."""
    told: set[str] = field(default_factory=set)
    """The victims that have an Event."""
    repacking: Repacking | None = None

    def pause(self, problem: str, now: float) -> None:
        """Without a problem, the plan goes on."""
        if problem and not self.problem:
            self.paused_at = now
        elif self.problem and not problem:
            self.paused_for += now - self.paused_at
            self.progress_at = min(now, self.progress_at + now - self.paused_at)
        self.problem = problem


class Plans:
    """Plans by waiter and by device. Methods return the changes, for refused pods and for views."""

    def __init__(
        self,
        options: Options,
        pools: Mapping[PoolId, Pool],
        ledger: Ledger,
        pods: PodTracker,
        freed: Callable[[Iterable[DeviceId]], Hints],
        notices: list[Notice],
        workloads: Callable[[float], Workloads],
    ) -> None:
        self._options, self._ledger, self._pods, self._notices = options, ledger, pods, notices
        self._pools, self._freed = pools, freed
        self.endings = 0
        """Grows by one for each plan that ends."""
        self.enabled = makes_plans(options)
        self.services, self.moves = Services(), Moves(pods, workloads)
        self.by_pod: dict[PodKey, Plan] = {}
        self.by_device: dict[DeviceId, Plan] = {}
        self.returning: dict[str, Plan] = {}
        """By UID of the former waiter. These plans are in `by_device`, but not in `by_pod`."""
        self._evicting_in: dict[PoolId, list[Plan]] = {}
        self._by_victim: dict[str, Plan] = {}
        self.with_condition: dict[PodKey, Pod] = {}
        self.evicted: set[str] = set()
        self.rests = Rests(min(FIRST_REST, options.reopen_after))
        """The UIDs of the pods for which pods may have been evicted in vain, and their rests."""
        self._ended: dict[str, float] = {}
        """The start of the last plan that has ended, by UID. The watch may still bring it."""

    def rivals(self, pod: Pod, device: DeviceId) -> list[Plan]:
        """The plans of other pods that count on a device, or on its counters."""
        plan = self.by_device.get(device)
        own = plan is not None and plan is self.by_pod.get(pod.key)
        found = [] if plan is None or own else [plan]
        evicting = self._evicting_in.get(device[:2])
        if evicting and not (own and self.evicts_for(pod)) and not self._ledger.occupancy(device).holds:
            others = (one for one in evicting if one is not plan and one is not self.by_pod.get(pod.key))
            found += (one for one in others if device in self._siblings(one))
        return found

    def _siblings(self, plan: Plan) -> Iterator[DeviceId]:
        """The devices that draw on the same counter sets as those of a plan."""
        for pool in filter(None, map(self._pools.get, _pools_of(plan))):
            drawn = {
                (*pool.id, one.name): {use.counter_set for use in one.device.counters} for one in pool.listed
            }
            needed = {name for device in plan.content.devices for name in drawn.get(device, ())}
            yield from (device for device, sets in drawn.items() if sets & needed)

    def keeping_out(self, pod: Pod, device: DeviceId, now: float) -> Plan | None:
        """The plan that closes a device to a pod."""
        for plan in self.rivals(pod, device):
            if self._keeps_out(plan, pod, device, now):
                return plan
        own = self.by_pod.get(pod.key)
        if own and own.repacking and device in own.content.devices:
            return None if self.moves.phase(own.repacking, now) is Phase.DONE else own
        return None

    def owes(self, plan: Plan) -> bool:
        """Whether the devices of a plan are the way back for a replica."""
        if plan.repacking is None or plan.content.has_failed:
            return plan.content.has_failed
        return bool(plan.sent_at > NEVER or self.moves.owed(plan.repacking)) and not self._has_devices(plan)

    def _has_devices(self, plan: Plan) -> bool:
        claims = {(plan.waiter.meta.namespace, entry.claim) for entry in plan.waiter.claims}
        holds = (hold for device in plan.content.devices for hold in self._ledger.occupancy(device).holds)
        return any((hold.namespace, hold.claim) in claims for hold in holds)

    def _keeps_out(self, plan: Plan, pod: Pod, device: DeviceId, now: float) -> bool:
        if plan.repacking is not None and not pod.node_name and self.owes(plan):
            return self.moves.goes_on(plan.repacking) or not self.moves.replaces(pod, plan.repacking)
        if pod.node_name or self.yields(plan, pod) or self._pods.is_served(plan.waiter):
            return False
        if plan.content.victims:
            return True
        if self.services.is_replacement(pod):
            return False
        if pod.priority < plan.waiter.priority:
            return True
        early = now < plan.content.since + self._options.close_after and self._ledger.occupancy(device).holds
        return not early and rank(plan.waiter) < rank(pod)

    def yields(self, plan: Plan, pod: Pod) -> bool:
        """Whether a pod outranks a plan. What was evicted for one pod goes only to a pod that has come since,
        and has no victims of its own: the others have had their chance."""
        if pod.priority <= plan.waiter.priority or not plan.content.victims:
            return pod.priority > plan.waiter.priority
        return not self.evicts_for(pod) and (parse_time(pod.meta.created) or 0.0) >= plan.content.since

    def evicts_for(self, pod: Pod) -> bool:
        return (plan := self.by_pod.get(pod.key)) is not None and bool(plan.content.victims)

    def is_doomed(self, pod: Pod) -> bool:
        """Whether a pod ends anyway."""
        plan = self._by_victim.get(pod.meta.uid)
        return pod.meta.deleting or (plan is not None and not plan.content.has_failed)

    def rest(self, pod: Pod, now: float) -> float:
        """Pods were evicted for a pod that still waits. Returns the seconds until it may evict again."""
        self.evicted.add(pod.meta.uid)
        return self.rests.begin(pod.meta.uid, now)

    def start_of(self, pod: Pod, now: float) -> float:
        """The start of a new plan. Conditions have whole seconds, and no two plans of a pod have the same."""
        plan = self.by_pod.get(pod.key)
        last = plan.content.since if plan is not None else self._ended.get(pod.meta.uid, -1.0)
        return max(float(int(now)), last + 1, pod.plan.since + 1 if pod.plan else 0.0)

    def begin(self, plan: Plan) -> Changes:
        """Add a plan. The waiter and the devices have none."""
        self.by_pod[plan.waiter.key] = plan
        self.by_device |= dict.fromkeys(plan.content.devices, plan)
        self._by_victim |= dict.fromkeys(plan.content.victims, plan)
        if not plan.content.victims:
            return Changes(pools=_pools_of(plan))
        if plan.content.replicas:
            plan.repacking = self.moves.begin(plan.waiter.key, plan.content)
        for pool in _pools_of(plan):
            self._evicting_in.setdefault(pool, []).append(plan)
        return Changes(self._pods.expect(plan.waiter.key, plan.content.node), _pools_of(plan))

    def end(self, plan: Plan, now: float) -> Changes:
        """Take a plan from its waiter. It may go on as a returning one."""
        del self.by_pod[plan.waiter.key]
        self._ended[plan.waiter.meta.uid] = plan.content.since
        changes = Changes(self._pods.expect(plan.waiter.key, "")) if plan.content.victims else Changes()
        if plan.repacking is not None:
            plan.content = plan.repacking.content = plan.content._replace(evicted=True)
            pods = (pod for replicas in self.moves.workloads(plan.repacking) for pod in replicas.pods)
            plan.progress_at, plan.grace = now, max([plan.grace, *(pod.grace for pod in pods)])
            self.moves.wake(plan.repacking)
            if self._is_returning(plan, now):
                self.returning[plan.waiter.meta.uid] = plan
                return changes | self.opened(plan) | Changes(frozenset({plan_ended(plan.like)}))
        return changes | self._remove(plan)

    def _is_returning(self, plan: Plan, now: float) -> bool:
        if plan.repacking is None or not (self._options.repack and plan.stored) or self._has_devices(plan):
            return False
        # The watch may not show the last eviction yet.
        owes = now < plan.sent_at + IN_FLIGHT or self.moves.phase(plan.repacking, now) is Phase.RETURNING
        return owes and now < plan.progress_at + plan.grace + self._options.reopen_after

    def end_returns(self, now: float) -> Changes:
        """Open the devices whose replica is bound, unwanted or overdue."""
        changes = Changes()
        for uid in [uid for uid, plan in self.returning.items() if not self._is_returning(plan, now)]:
            changes |= self._remove(self.returning.pop(uid))
        return changes

    def _remove(self, plan: Plan) -> Changes:
        for device in plan.content.devices:
            self.by_device.pop(device, None)
        for victim in plan.content.victims:
            if self._by_victim.get(victim) is plan:
                del self._by_victim[victim]
        self.endings += 1
        changes = self.opened(plan) | Changes(frozenset({plan_ended(plan.like)}))
        if plan.repacking is not None:
            self.moves.active.remove(plan.repacking)
            changes |= Changes(room_left(plan.content.node))
        for pool in _pools_of(plan) if plan.content.victims else ():
            self._evicting_in[pool].remove(plan)
            if not self._evicting_in[pool]:
                del self._evicting_in[pool]
        return changes

    def opened(self, plan: Plan) -> Changes:
        """The changes when a plan no longer keeps pods out. Only pods that can use its devices are woken."""
        siblings = self._siblings(plan) if plan.content.victims else ()
        kept = self.released(plan.repacking.moves if plan.repacking else ())
        return kept | Changes(self._freed((*plan.content.devices, *siblings)), _pools_of(plan))

    def released(self, moves: Iterable[Move]) -> Changes:
        """The changes when room is no longer kept for moves."""
        hints = (room_left(move.node) | self._freed(device for device, _ in move.holds) for move in moves)
        return Changes(frozenset().union(*hints))

    def follow(self, before: Pod | None, pod: Pod | None, now: float) -> Changes:
        """A pod has changed. ``None``: it did not exist, or is gone."""
        changes = Changes()
        if self.enabled:
            self.services.follow(before, pod, now)
        self.moves.follow(before, pod)
        if before is not None and (pod is None or pod.meta.uid != before.meta.uid):
            self._tell_victim(before, now)
            if (plan := self.by_pod.get(before.key)) is not None:
                changes = self.end(plan, now)
            self.with_condition.pop(before.key, None)
            self.evicted.discard(before.meta.uid)
            self._ended.pop(before.meta.uid, None)
        if self.returning:  # a standby makes no reviews
            changes |= self.end_returns(now)
        if pod is None:
            return changes
        if pod.meta.deleting:
            self._tell_victim(pod, now)
        if pod.plan is not None:
            self.with_condition[pod.key] = pod
        else:
            self.with_condition.pop(pod.key, None)
        return changes | self._follow_condition(pod, now) if self.enabled else changes

    def _follow_condition(self, pod: Pod, now: float) -> Changes:
        changes, plan, uid = Changes(), self.by_pod.get(pod.key), pod.meta.uid
        waits = not (pod.node_name or pod.finished or pod.meta.deleting)
        news = pod.plan if pod.plan is not None and pod.plan.since > self._ended.get(uid, -1.0) else None
        if plan is not None:
            plan.waiter = pod
            if waits and pod.plan == plan.content:
                plan.stored = True
                return changes
            # An earlier leader may have stored evictions that the watch brings only now.
            if waits and not plan.stored and not (news and (news.victims or news.evicted)):
                return changes
            if plan.repacking is not None and pod.node_name == plan.content.node and plan.told:
                self.moves.freed += len(plan.content.devices)
            changes = self.end(plan, now)
            if waits and plan.stored and plan.content.victims:
                self.rest(pod, now)  # somebody else has changed the condition
        if news is None:
            return changes
        free = news.devices and uid not in self.returning and self.by_device.keys().isdisjoint(news.devices)
        resumes = free and waits and not news.has_failed
        if waits and uid not in self.evicted and (news.evicted or (news.victims and not resumes)):
            self.rest(pod, now)
        if resumes or (free and news.replicas and plan is None):
            changes |= self.begin(restored := Plan(pod, news, progress_at=now, restored_at=now, stored=True))
            return changes if resumes else changes | self.end(restored, now)
        self._ended[uid] = max(news.since, self._ended.get(uid, -1.0))
        return changes

    def take_over(self, now: float) -> Changes:
        """Replace all plans by the stored ones, for a new leader."""
        changes, told = Changes(), {key: plan.told for key, plan in self.by_pod.items()}
        for plan in tuple(self.by_pod.values()):
            changes |= self.end(plan, now)
        while self.returning:
            changes |= self._remove(self.returning.popitem()[1])
        self._ended.clear()
        self.evicted.clear()
        self.rests.clear()
        self.moves.moved = self.moves.freed = 0  # the last leader has counted them
        pods = self.with_condition.values() if self.enabled else ()
        for pod in sorted(pods, key=lambda pod: (not (pod.plan and pod.plan.victims), rank(pod))):
            changes |= self._follow_condition(pod, now)
            if pod.key in self.by_pod:
                self.by_pod[pod.key].told = told.get(pod.key, set())
        return changes

    def _tell_victim(self, pod: Pod, now: float) -> None:
        """Report from the watch, and not from the eviction: the leader that sent it may be dead."""
        plan = self._by_victim.get(pod.meta.uid)
        if plan is None or not plan.stored or not pod.evicted or pod.meta.uid in plan.told:
            return
        plan.told.add(pod.meta.uid)
        plan.sent_at = NEVER
        same = plan.waiter.meta.namespace == pod.meta.namespace
        waiter = f"pod {plan.waiter.meta.name}" if same else "a pod of another namespace"
        message = f"evicted to free {device_names(plan)} for {waiter}, which has a higher priority"
        if plan.repacking is not None:
            self.moves.past.note(pod.meta.namespace, now)
            self.moves.moved += 1
            message = f"evicted to free {device_names(plan)} for {waiter}; its replacement has room elsewhere"
        self._notices.append(Notice(NoticeReason.EVICTED, "Pod", *pod.key, message, pod.meta.uid))


def _pools_of(plan: Plan) -> frozenset[PoolId]:
    return frozenset(device[:2] for device in plan.content.devices)


def device_names(plan: Plan) -> str:
    names = [f"{pool}/{device}" for _, pool, device in plan.content.devices]
    return f"device {names[0]}" if len(names) == 1 else f"devices {', '.join(names)}"
