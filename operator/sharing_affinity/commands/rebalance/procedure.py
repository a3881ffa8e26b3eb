"""Runs ``rebalance``: begins the first moves of a plan, and plans again, until no move helps.

1. Replacements get their nodes one after the other, and then start side by side.
2. The open moves of other runs are finished too. A move that takes long holds up only its own devices.
3. An eviction runs alone, and only while an operator leads. If its workload does not recover, the run ends.
4. A workload of which a move fails is left alone for the rest of the run.
5. No device is reserved for a waiting pod. Instead, each plan gives it the devices that are being emptied.
   No further move begins until those for waiting pods have ended, because a plan would empty other devices
   meanwhile. The run ends when the pods are bound, or after a limited wait.
6. The replacement of a moved pod is not moved again.
7. However the run ends, it undoes the moves that are still open.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from math import inf
from typing import Final

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.findings import Finding
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.reasons import READY, DriverReason, NoticeReason
from sharing_affinity.commands.rebalance import old_pod_first, planning
from sharing_affinity.engine.features.moves.side_by_side import AT_ONCE, Move
from sharing_affinity.engine.features.rebalancing.devices import Counts
from sharing_affinity.engine.features.rebalancing.planner import RebalancePlan
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.engine.types import PodKey
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import AccessError, Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import DRIVERS
from sharing_affinity.process.command_errors import FINDINGS, CommandError
from sharing_affinity.runtime.moves import new_pod_first
from sharing_affinity.runtime.moves.new_pod_first import OverQuotaError
from sharing_affinity.runtime.moves.owner import (
    SCHEDULING,
    ChangedError,
    FailedError,
    Owner,
    polls,
    refusal,
    released_pods,
)
from sharing_affinity.simulator.simulation import Simulation

_PATIENCE: Final = 30.0
"""Seconds to wait for unfinished moves before further moves are planned."""
_CHANGES: Final = 3
"""A run skips a workload after this many changes between the plan and the move of one of its pods.

The count is for each pod, because a parallel run can be the first to move each of them.
"""


@dataclass(slots=True)
class _Open:
    """The open moves of one ReplicaSet, their replacement pods (``new``), and the task that ends them."""

    moves: list[Move] = field(default_factory=list)
    new: list[Pod] = field(default_factory=list)
    task: asyncio.Task[None] | None = None


class Run:
    """One run of ``rebalance`` on a cluster: plans moves of pods to better devices, and carries them out.

    ``tell`` is called with a line of progress for each step. ``timeout`` is the time in which a new pod has
    to be available. ``load`` reads the cluster. ``outage`` returns why no operator allocates, or None.
    """

    def __init__(
        self,
        client: Client,
        load: Callable[[], Awaitable[Simulation]],
        outage: Callable[[], Awaitable[Finding | None]],
        scope: Scope,
        timeout: float,
        tell: Callable[[str], None],
    ) -> None:
        self._client, self._load, self._outage = client, load, outage
        self._scope, self._timeout, self._tell = scope, timeout, tell
        self.begun = 0
        """The number of moves that this run has begun, including the failed ones."""
        self._done: list[Move] = []
        self._expected = 0
        self._before: Counts | None = None
        self._plans = planning.Plans(scope)
        self._open: dict[Owner, _Open] = {}
        self._changes: Counter[str] = Counter()
        self._quotas: dict[str, int] = {}
        """By namespace, the number of additional pods for which the ResourceQuota has room."""
        self._is_bound: dict[PodKey, bool] = {}
        """The pending pods that a plan of this run has served, and whether each has got its node."""
        self._is_down = False
        self._writes_events = True

    async def until_balanced(self, most: float) -> RebalancePlan:
        """Move pods until no move helps or ``most`` moves have begun, and return the finished moves.

        Raises `CommandError`, `ApiError` and `NoAnswerError`.
        """
        try:
            await self._until_adopted()
            while True:
                await self._resume()
                was_open = bool(self._open)
                plan, moves = await self._next_moves(0 if self._is_down else most - self.begun)
                if was_open and not all(self._is_bound.values()):
                    await self._wait(None, asyncio.ALL_COMPLETED)
                elif moves and not moves[0].overlaps and not was_open:
                    await self._evict(moves[0])
                elif moves and moves[0].overlaps and await self._release_all(moves):
                    await self._wait(_PATIENCE, asyncio.ALL_COMPLETED)
                elif was_open:
                    await self._wait(None, asyncio.FIRST_COMPLETED)
                else:
                    self._note_quotas_in_the_way()
                    before = self._before or plan.before
                    is_cut = plan.is_cut and not self._is_down
                    served = [key for key, is_bound in self._is_bound.items() if is_bound]
                    return RebalancePlan(self._done, plan.stays, before, plan.before, served, is_cut)
        finally:
            await self._undo_all()

    # --- planning ---

    async def _until_adopted(self) -> None:
        """Wait, for a limited time, until the new SharingAffinityDrivers are Ready.

        Until then, the operator would refuse replacements.
        """
        told: set[str] = set()
        async for _ in polls(SCHEDULING):
            drivers = (await snapshot.get(self._client, DRIVERS.path) or {}).get("items") or ()
            drivers = [raw for raw in drivers if self._scope.driver in ("", raw["metadata"]["name"])]
            names = {raw["metadata"]["name"] for raw in drivers if _is_settling(raw)}
            if not names:
                self._tell_held_back(drivers)
                return
            for name in sorted(names - told):
                self._tell(f"waiting for SharingAffinityDriver {name} to be Ready")
            told |= names

    def _tell_held_back(self, drivers: Iterable[JSON]) -> None:
        for raw in drivers:
            for condition in (raw.get("status") or {}).get("conditions") or ():
                if condition["type"] == READY and condition.get("reason") == DriverReason.HELD_BACK:
                    name = raw["metadata"]["name"]
                    self._tell(f"driver {name} is not adopted yet, so its pods stay: {condition['message']}")

    async def _next_moves(self, most: float) -> tuple[RebalancePlan, list[Move]]:
        """Plan as `_plan` does. If no move can begin yet, wait a limited time for one, or for served pods."""
        is_told = False
        async for _ in polls(SCHEDULING):
            plan, moves = await self._plan(most)
            has_given_up = self._scope.failed or (self._scope.over_quota and not self._done)
            awaits_pods = not (all(self._is_bound.values()) or has_given_up)
            if moves or self._open or not (plan.moves or awaits_pods):
                break
            if not is_told:
                self._tell(f"waiting up to {SCHEDULING:.0f}s for devices to be released and allocated")
                is_told = True
        return plan, moves

    async def _plan(self, most: float) -> tuple[RebalancePlan, list[Move]]:
        """Read the cluster again, and plan at most ``most`` moves.

        Return the plan and the moves that can begin now.

        If no operator allocates, this waits for one, and raises `CommandError` if none comes.
        """
        is_told = False
        async for _ in polls(SCHEDULING):
            if not (simulation := await self._load()).outage or most <= 0:
                break
            if not is_told:
                self._tell(f"waiting up to {SCHEDULING:.0f}s for an operator")
                is_told = True
        else:
            raise _no_operator(simulation.outage)
        await planning.read_workloads(self._client, simulation, self._scope)
        # Only the first plan is needed whole, for the number of moves.
        plan, moves = self._plans.make(simulation, min(most, 4 * AT_ONCE if self._expected else inf))
        self._before = self._before or plan.before
        self._expected = self._expected or len(self._done) + len(plan.moves)
        pods = simulation.every_pod
        served = (key for key in (*self._is_bound, *plan.served) if key in pods)
        self._is_bound = {key: bool(pods[key].node_name) for key in served}
        return plan, moves

    # --- moves whose new pod starts first ---

    async def _resume(self) -> None:
        """Continue the unfinished moves that another run has begun."""
        found: dict[Owner, list[Pod]] = {}
        for pod in await released_pods(self._client, self._scope.namespace):
            owner = Owner.of(self._client, pod)
            if owner not in self._open and owner.workload not in self._scope.failed:
                found.setdefault(owner, []).append(pod)
        if not found:
            return
        self._open |= {owner: _Open() for owner in found}
        planner = planning.planner_for(await self._load(), self._scope)
        self._before = self._before or planner.plan(0).before
        for owner, pods in found.items():
            if all(pod.move and pod.move.destination for pod in pods):
                self._open[owner].moves = list(map(planner.describe, pods))
                self._tell(f"resuming the move of pod {', '.join(map(_named, pods))}")
                self._follow(owner)
            else:  # it was not planned by the present rules
                await self._give_up(owner, pods[0], ChangedError("an earlier version began its move"))
                del self._open[owner]
        await self._wait(_PATIENCE, asyncio.ALL_COMPLETED)

    async def _release_all(self, moves: Iterable[Move]) -> bool:
        """Begin moves in order, until one fails or a limit is reached. Return whether any move was tried."""
        has_tried = False
        for move in moves:
            if not self._has_room_for(move):
                break
            has_tried = True
            if not await self._release(move):
                break  # the later moves were planned to follow this one
        for owner, batch in list(self._open.items()):
            if not batch.moves:
                del self._open[owner]
            elif batch.task is None:
                self._follow(owner)
        return has_tried

    async def _release(self, move: Move) -> bool:
        """Begin a move: take its pod out of the ReplicaSet, and wait until the replacement is placed.

        Returns whether that has succeeded. A move that fails is undone.
        """
        owner, old = Owner.of(self._client, move.pod), None
        batch = self._open.setdefault(owner, _Open())
        try:
            old = await _whole(new_pod_first.release(owner, move.pod, move.destination, self._timeout))
            self.begun += 1
            self._tell(f"starting a replacement for pod {_named(old)}")
            await self._announce(owner, move)
            batch.new.append(await new_pod_first.until_placed(owner, old))
        except FailedError as error:
            await self._give_up(owner, old or move.pod, error, only_this=True)
            return False
        batch.moves.append(move._replace(pod=old))
        return True

    def _has_room_for(self, move: Move) -> bool:
        namespace, batch = move.pod.meta.namespace, self._open.get(Owner.of(self._client, move.pod))
        if batch is not None and batch.task is not None:
            return False  # the old pods of its last moves are still ending
        return self._count_open() < AT_ONCE and self._count_open(namespace) < self._quotas.get(namespace, inf)

    def _count_open(self, namespace: str = "") -> int:
        batches = self._open.items()
        return sum(len(one.moves) for owner, one in batches if namespace in ("", owner.workload.namespace))

    def _follow(self, owner: Owner) -> None:
        self._open[owner].task = asyncio.create_task(self._finish(owner, self._open[owner]))

    async def _finish(self, owner: Owner, batch: _Open) -> None:
        olds = [move.pod for move in batch.moves]
        try:
            for old in olds[len(batch.new) :]:
                batch.new.append(await new_pod_first.until_placed(owner, old))
            await new_pod_first.finish(owner, olds, self._timeout)
        except FailedError as error:
            batch.moves = []
            await self._give_up(owner, olds[0], error)
        except ApiError as error:
            await self._give_up(owner, olds[0], refusal(error))
        else:
            for move, new in zip(batch.moves, batch.new, strict=True):
                self._note_done(move, new)

    async def _wait(self, seconds: float | None, until: str) -> None:
        """Wait up to ``seconds`` for the tasks of the open moves, and forget the moves whose task has ended.

        ``until`` is the ``return_when`` of `asyncio.wait`.
        """
        if tasks := [batch.task for batch in self._open.values() if batch.task]:
            await asyncio.wait(tasks, timeout=seconds, return_when=until)
        for owner, batch in list(self._open.items()):
            if batch.task is not None and batch.task.done():
                batch.task.result()
                del self._open[owner]

    async def _give_up(self, owner: Owner, pod: Pod, error: FailedError, *, only_this: bool = False) -> None:
        """Undo the open moves of a workload after ``error``, and note the failure for later plans.

        With ``only_this``, only the move of ``pod`` is undone. Waits until the removed replacements are gone.
        """
        self._tell(f"giving up on pod {_named(pod)}: {error}")
        removed: list[Pod] = []
        try:
            if pod.move is not None:
                removed = await new_pod_first.undo(owner, pod if only_this else None)
        except ApiError as refused:
            error = FailedError(f"it cannot be given back to its ReplicaSet: {refusal(refused)}")
            self._tell(f"pod {_named(pod)} stays released: {error}")
        self._learn(owner, pod, error, has_begun=only_this)
        if pod.move is not None:
            await self._record(owner, NoticeReason.MOVE_FAILED, f"pod {pod.meta.name} is not moved: {error}")
        for new in removed:
            self._tell(f"waiting up to {new.grace + SCHEDULING:.0f}s for pod {_named(new)} to end")
            await owner.until_gone(new)

    def _learn(self, owner: Owner, pod: Pod, error: FailedError, *, has_begun: bool = False) -> None:
        workload = owner.workload
        self._changes[pod.meta.uid] += 1
        if isinstance(error, OverQuotaError) and workload not in self._scope.over_quota:
            self.begun -= has_begun  # no pod has started
            if others := self._count_open(workload.namespace):
                self._quotas[workload.namespace] = others
            else:
                self._scope.over_quota[workload] = str(error)
        elif not isinstance(error, ChangedError) or self._changes[pod.meta.uid] >= _CHANGES:
            self._scope.failed[workload] = f"a move of its workload failed: {error}"

    def _note_quotas_in_the_way(self) -> None:
        """Count the moves that a ResourceQuota has stopped as failed, if a served pod still waits."""
        if not all(self._is_bound.values()):
            for workload, reason in self._scope.over_quota.items():
                self._scope.failed.setdefault(workload, f"a move of its workload failed: {reason}")

    async def _undo_all(self) -> None:
        tasks = [batch.task for batch in self._open.values() if batch.task]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        if self._open:
            self._tell("undoing the open moves")
            await asyncio.gather(*map(self._undo, self._open))

    async def _undo(self, owner: Owner) -> None:
        try:
            await new_pod_first.undo(owner)
        except (AccessError, ApiError, NoAnswerError) as error:
            self._tell(f"a move of {owner.workload} stays open: {error}; run the command again")

    # --- moves with downtime ---

    async def _evict(self, move: Move) -> None:
        if outage := await self._outage():
            raise _no_operator(outage)
        owner, old = Owner.of(self._client, move.pod), move.pod
        try:
            before = await _whole(old_pod_first.evict(owner, move))
        except FailedError as error:
            await self._give_up(owner, old, error)
            return
        self.begun += 1
        self._tell(f"evicted pod {_named(old)}")
        await self._announce(owner, move)
        try:
            new = await old_pod_first.until_recovered(owner, old, before, self._timeout)
        except FailedError as error:
            self._is_down = True
            self._tell(f"pod {_named(old)} was evicted, and {error}; no further pod is moved")
            self._learn(owner, old, error)
            await self._record(
                owner, NoticeReason.MOVE_FAILED, f"pod {old.meta.name} was evicted, and {error}"
            )
            return
        if new is not None and (await owner.devices_of(new)).issuperset(move.destination.devices):
            self._note_done(move, new)
        elif new is not None:
            await self._give_up(owner, old, FailedError("its replacement got other devices than planned"))

    # --- reporting ---

    def _note_done(self, move: Move, new: Pod) -> None:
        self._done.append(move)
        self._scope.replacements.add(new.meta.uid)
        count = f"{len(self._done)} of {max(self._expected, len(self._done))}"
        where = names_of(move.destination.devices)
        self._tell(f"pod {_named(new)} has replaced {move.pod.meta.name}, on {where} ({count})")

    async def _announce(self, owner: Owner, move: Move) -> None:
        why = "has pods with other values of a key" if move.separates else "is crowded"
        if move.makes_room:
            why = "is needed for a pod of a mixed device"
        elif move.serves:
            why = "is needed for a waiting pod"
        note = (
            f"rebalance replaces pod {move.pod.meta.name} by a pod on {names_of(move.destination.devices)}, "
            f"because {names_of(move.source)} {why}"
        )
        await self._record(owner, NoticeReason.MOVING_POD, note)

    async def _record(self, owner: Owner, reason: NoticeReason, note: str) -> None:
        try:
            await owner.record_event(reason, note)
        except ApiError as error:
            if self._writes_events:
                self._tell(f"warning: {owner.workload} gets no Event: {error}")
            self._writes_events = False


async def _whole[T](writes: Awaitable[T]) -> T:
    """Await API writes to the end even if the run is cancelled, so that no write arrives after its undo."""
    task = asyncio.ensure_future(writes)
    try:
        return await asyncio.shield(task)
    except asyncio.CancelledError:
        with suppress(FailedError):
            await task
        raise


def names_of(devices: Iterable[DeviceId]) -> str:
    return ",".join(f"{pool}/{name}" for _, pool, name in devices)


def _no_operator(outage: Finding | None) -> CommandError:
    assert outage is not None
    return CommandError(f"{outage.sentence}; no pod is moved meanwhile", FINDINGS)


def _is_settling(driver: JSON) -> bool:
    """Check whether a SharingAffinityDriver has no condition Ready yet, or is about to become Ready."""
    conditions = (driver.get("status") or {}).get("conditions") or ()
    temporary = (DriverReason.SETTLING, DriverReason.RULE_MISSING)
    return all(one.get("reason") in temporary for one in conditions if one["type"] == READY)


def _named(pod: Pod) -> str:
    return "/".join(pod.key)
