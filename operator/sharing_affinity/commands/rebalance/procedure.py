"""Runs ``rebalance``: begins the first moves of a plan, and plans again, until no move helps.

1. Replacements get their nodes one after the other, and then start side by side.
2. The run waits for the open moves of other runs and of the operator, because two plans would compete for the
   same devices. It takes a move over, and counts it, only if the other process lets a step wait. A move that
   takes long holds up only its own devices.
3. An eviction is announced as soon as a plan has it. It runs alone, and only while an operator leads. If its
   workload does not recover, the run ends.
4. A workload of which a move fails is left alone for the rest of the run.
5. No device is reserved for a waiting pod. Instead, each plan gives it the devices that are being emptied.
   No further move begins until those for waiting pods have ended, because a plan would empty other devices
   meanwhile. The run ends when the pods are bound, or after a limited wait.
6. The replacement of a moved pod is not moved again.
7. However the run ends, it undoes its own moves that are still open.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial
from math import inf
from typing import Final, override

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.findings import Finding
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.reasons import READY, DriverReason, NoticeReason
from sharing_affinity.commands.rebalance import old_pod_first, planning
from sharing_affinity.engine import durations
from sharing_affinity.engine.features.moves import steps
from sharing_affinity.engine.features.moves.reasons import NO_OVERLAP
from sharing_affinity.engine.features.moves.side_by_side import AT_ONCE, Move
from sharing_affinity.engine.features.moves.steps import MoveStep, among
from sharing_affinity.engine.features.rebalancing.candidates import Candidates
from sharing_affinity.engine.features.rebalancing.devices import Counts
from sharing_affinity.engine.features.rebalancing.planner import RebalancePlan
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.engine.types import PodKey
from sharing_affinity.engine.workloads.reader import Replicas
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import AccessError, Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import DRIVERS
from sharing_affinity.process.command_errors import FINDINGS, CommandError
from sharing_affinity.runtime.moves.executor import Executor, until_placed, whole
from sharing_affinity.runtime.moves.owner import (
    SCHEDULING,
    ChangedError,
    FailedError,
    OverQuotaError,
    Owner,
    polls,
    refusal,
    released_pods,
)
from sharing_affinity.runtime.moves.undo import undo
from sharing_affinity.simulator.simulation import Simulation

_PATIENCE: Final = 30.0
"""Seconds to wait for unfinished moves before further moves are planned."""
_TAKE_OVER: Final = {MoveStep.AWAIT_NODE: SCHEDULING, MoveStep.EVICT: 3.0, MoveStep.UNDO: 3.0}
"""Seconds that another process gets for each step of its moves. A run looks at its own every two seconds."""
_CHANGES: Final = 3
"""A run skips a workload after this many changes between the plan and the move of one of its pods.

The count is for each pod, because a parallel run can be the first to move each of them.
"""


@dataclass(slots=True)
class _Open:
    """The open moves of one ReplicaSet, and the task that ends them.

    ``is_own``: the timeout of this run applies to them, and they are undone when it ends.
    """

    moves: list[Move] = field(default_factory=list)
    is_own: bool = True
    task: asyncio.Task[None] | None = None


class Run(Executor):
    """One run of ``rebalance`` on a cluster: plans moves of pods to better devices, and carries them out.

    ``tell`` is called with a line of progress for each step. ``timeout`` is the time in which a new pod has
    to be available, or None for its workload's own limit. ``load`` reads the cluster. ``outage`` returns why
    no operator allocates, or None.
    """

    def __init__(
        self,
        client: Client,
        load: Callable[[], Awaitable[Simulation]],
        outage: Callable[[], Awaitable[Finding | None]],
        scope: Scope,
        timeout: float | None,
        tell: Callable[[str], None],
    ) -> None:
        self._client, self._load, self._outage = client, load, outage
        self._scope, self._timeout, self._tell = scope, timeout, tell
        self.begun = 0
        """The number of moves that this run has begun, including the failed ones."""
        self._own: set[str] = set()
        """The UIDs of the pods that this run has released or ended. Only their moves are in its result."""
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
        self._is_outdated = False
        """Whether the last plan has seen a move that this run does not follow."""
        self._announced_down: set[str] = set()
        """The UIDs of the pods whose downtime this run has announced."""
        self._is_down = False
        self._writes_events = True

    async def until_balanced(self, most: float) -> RebalancePlan:
        """Move pods until no move helps or ``most`` moves have begun, and return the finished moves.

        Raises `CommandError`, `ApiError` and `NoAnswerError`.
        """
        try:
            await self._until_adopted()
            while True:
                while found := await self._of_others():
                    await self._resume(found, takes_over=most == 0)
                was_open = bool(self._open)
                plan, moves = await self._next_moves(0 if self._is_down else most - self.begun)
                if self._is_outdated or await self._of_others():
                    continue  # another process has begun moves since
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
                    stays = self._plans.stays_of(plan)
                    return RebalancePlan(self._done, stays, before, plan.before, served, is_cut)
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
        self._is_outdated = any(map(self._is_of_others, simulation.every_pod.values()))
        await planning.read_workloads(self._client, simulation, self._scope)
        # Only the first plan is needed whole, for the number of moves.
        plan, moves = self._plans.make(simulation, min(most, 4 * AT_ONCE if self._expected else inf))
        self._announce_downtime(simulation, plan.moves)
        self._before = self._before or plan.before
        self._expected = self._expected or len(self._done) + self._count_open() + len(plan.moves)
        pods = simulation.every_pod
        served = (key for key in (*self._is_bound, *plan.served) if key in pods)
        self._is_bound = {key: bool(pods[key].node_name) for key in served}
        return plan, moves

    # --- moves whose new pod starts first ---

    def _is_of_others(self, pod: Pod) -> bool:
        """Check whether a pod has an open move that this run has yet to follow."""
        if pod.move is None or self._scope.namespace not in ("", pod.meta.namespace):
            return False
        owner = Owner.of(self._client, pod)
        return owner not in self._open and owner.workload not in self._scope.failed

    async def _of_others(self) -> dict[Owner, list[Pod]]:
        found: dict[Owner, list[Pod]] = {}
        for pod in filter(self._is_of_others, await released_pods(self._client, self._scope.namespace)):
            found.setdefault(Owner.of(self._client, pod), []).append(pod)
        return found

    async def _resume(self, found: dict[Owner, list[Pod]], *, takes_over: bool) -> None:
        """Follow the unfinished moves that other processes have begun.

        With ``takes_over``, they are undone like the run's own: after its timeout, and when it is cancelled.
        """
        planner = planning.planner_for(await self._load(), self._scope)
        self._before = self._before or planner.plan(0).before
        for owner, pods in found.items():
            if all(pod.move and pod.move.destination for pod in pods):
                self._tell(f"waiting for the open move of pod {', '.join(map(_named, pods))}")
                batch = self._open[owner] = _Open(list(map(planner.describe, pods)), is_own=takes_over)
                batch.task = asyncio.create_task(self._follow(owner, batch))
            else:
                await self.take_step(owner, pods, await owner.status(), inf)
        await self._wait(_PATIENCE, asyncio.ALL_COMPLETED)

    async def _release_all(self, moves: Iterable[Move]) -> bool:
        """Begin moves in order, until one fails or a limit is reached. Return whether any move was tried."""
        has_tried = False
        for move in moves:
            if not self._has_room_for(move):
                break
            has_tried = True
            owner = Owner.of(self._client, move.pod)
            batch = self._open.setdefault(owner, _Open())
            old = await self.begin(owner, move, self._timeout, partial(self._note_begun, owner, move))
            if old is None:
                break  # the later moves were planned to follow this one
            batch.moves.append(move._replace(pod=old))
        for owner, batch in list(self._open.items()):
            if not batch.moves:
                del self._open[owner]
            elif batch.task is None:
                batch.task = asyncio.create_task(self._finish(owner, batch, inf))
        return has_tried

    def _has_room_for(self, move: Move) -> bool:
        namespace, batch = move.pod.meta.namespace, self._open.get(Owner.of(self._client, move.pod))
        if batch is not None and batch.task is not None:
            return False  # the old pods of its last moves are still ending
        return self._count_open() < AT_ONCE and self._count_open(namespace) < self._quotas.get(namespace, inf)

    def _count_open(self, namespace: str = "") -> int:
        batches = self._open.items()
        return sum(len(one.moves) for owner, one in batches if namespace in ("", owner.workload.namespace))

    async def _follow(self, owner: Owner, batch: _Open) -> None:
        """Wait until another process has ended its moves. If it lets a step wait, take the moves over.

        A process first begins all moves of its plan. So a step does not wait while further pods are released.
        """
        olds = [move.pod for move in batch.moves]
        deadline = owner.now + await self._longest_wait(owner, batch)
        begun: set[str] = set()
        progress, since = None, owner.now
        async for _ in polls(inf):
            status = await owner.status()
            if not among(status.released, olds):
                await self._note_replaced(owner, batch, status.replicas)
                return
            due = steps.next_step(among(status.released, olds), status.replicas, deadline, owner.now)
            if due.step in _TAKE_OVER:
                begun.update(pod.meta.uid for pod in await released_pods(self._client))
            if progress != (due.step, len(begun)):
                progress, since = (due.step, len(begun)), owner.now
            if owner.now > since + _TAKE_OVER.get(due.step, inf):
                break
        self._tell(f"resuming the move of pod {', '.join(map(_named, olds))}")
        batch.is_own = True
        await self._finish(owner, batch, deadline)

    async def _longest_wait(self, owner: Owner, batch: _Open) -> float:
        """Limit the wait for another process's moves. Tenants can store a move too, with any deadline."""
        if batch.is_own and self._timeout is not None:
            return self._timeout
        workload = await owner.read_workload()
        return max(self._timeout or 0, workload.start_limit if workload else 0) + durations.MOVE_TRIAL

    async def _finish(self, owner: Owner, batch: _Open, deadline: float) -> None:
        """Take the steps of open moves, until they are finished or undone."""
        olds = [move.pod for move in batch.moves]
        try:
            for old in olds:
                if old.meta.uid not in self._own:
                    await until_placed(owner, old)
            replicas = await self.finish(owner, olds, deadline)
        except FailedError as error:
            batch.moves = []
            await self.give_up(owner, olds, error)
        except ApiError as error:
            await self.give_up(owner, olds, refusal(error))
        else:
            if replicas is not None:
                await self._note_replaced(owner, batch, replicas)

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

    @override
    async def undo(self, owner: Owner, olds: Sequence[Pod]) -> None:
        """Undo moves, and wait until the removed replacements are gone."""
        self._own -= {old.meta.uid for old in olds}
        try:
            removed = await undo(owner, olds)
        except ApiError as refused:
            problem = f"it cannot be given back to its ReplicaSet: {refusal(refused)}"
            self._tell(f"pod {_named(olds[0])} stays released: {problem}")
            self._skip(owner.workload, problem)
            return
        for new in removed:
            self._tell(f"waiting up to {new.grace + SCHEDULING:.0f}s for pod {_named(new)} to end")
            await owner.until_gone(new)

    @override
    async def note_failed(self, owner: Owner, pod: Pod, error: FailedError) -> None:
        """Report a failure, and note it for later plans."""
        workload = owner.workload
        self._changes[pod.meta.uid] += 1
        may_retry = isinstance(error, ChangedError) and self._changes[pod.meta.uid] < _CHANGES
        if may_retry and pod.move is None:  # nothing has begun, as when another run was first
            self._tell(f"planning again for pod {_named(pod)}: {error}")
            return
        self._tell(f"giving up on pod {_named(pod)}: {error}")
        if isinstance(error, OverQuotaError) and workload not in self._scope.over_quota:
            self.begun -= pod.meta.uid in self._own  # no pod has started
            if others := self._count_open(workload.namespace):
                self._quotas[workload.namespace] = others
            else:
                self._scope.over_quota[workload] = str(error)
        elif not may_retry:
            self._skip(workload, str(error))
        if pod.move is not None:
            await self._record(owner, NoticeReason.MOVE_FAILED, f"pod {pod.meta.name} is not moved: {error}")

    def _skip(self, workload: Ref, reason: str) -> None:
        """Leave a workload alone for the rest of the run."""
        self._scope.failed[workload] = f"a move of its workload failed: {reason}"

    def _note_quotas_in_the_way(self) -> None:
        """Count the moves that a ResourceQuota has stopped as failed, if a served pod still waits."""
        if not all(self._is_bound.values()):
            for workload, reason in self._scope.over_quota.items():
                if workload not in self._scope.failed:
                    self._skip(workload, reason)

    async def _undo_all(self) -> None:
        tasks = [batch.task for batch in self._open.values() if batch.task]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        if owners := [owner for owner, batch in self._open.items() if batch.is_own]:
            self._tell("undoing the open moves")
            await asyncio.gather(*map(self._undo_at_exit, owners))

    async def _undo_at_exit(self, owner: Owner) -> None:
        try:
            await undo(owner)
        except (AccessError, ApiError, NoAnswerError) as error:
            self._tell(f"a move of {owner.workload} stays open: {error}; run the command again")

    # --- moves with downtime ---

    def _announce_downtime(self, simulation: Simulation, moves: Iterable[Move]) -> None:
        candidates = Candidates(simulation.engine.handle, simulation.now, self._scope)
        for pod in (move.pod for move in moves if not move.overlaps):
            if pod.meta.uid not in self._announced_down:
                self._announced_down.add(pod.meta.uid)
                self._tell(f"pod {_named(pod)} will be down: {candidates.downtime(pod) or NO_OVERLAP}")

    async def _evict(self, move: Move) -> None:
        if outage := await self._outage():
            raise _no_operator(outage)
        owner, old = Owner.of(self._client, move.pod), move.pod
        try:
            before = await whole(old_pod_first.evict(owner, move))
        except FailedError as error:
            await self.note_failed(owner, old, error)
            return
        self.begun += 1
        self._tell(f"evicted pod {_named(old)}")
        await self._announce(owner, move)
        try:
            new = await old_pod_first.until_recovered(owner, old, before, self._timeout)
        except FailedError as error:
            self._is_down = True
            self._tell(f"pod {_named(old)} was evicted, and {error}; no further pod is moved")
            self._skip(owner.workload, str(error))
            await self._record(
                owner, NoticeReason.MOVE_FAILED, f"pod {old.meta.name} was evicted, and {error}"
            )
            return
        if new is not None:
            await self.note_placed(owner, move, new)
        if new is not None and (await owner.devices_of(new)).issuperset(move.destination.devices):
            self._note_done(move, new)
        elif new is not None:
            await self.note_failed(owner, old, FailedError("its replacement got other devices than planned"))

    # --- reporting ---

    async def _note_begun(self, owner: Owner, move: Move, old: Pod) -> None:
        self.begun += 1
        self._own.add(old.meta.uid)
        self._tell(f"starting a replacement for pod {_named(old)}")
        await self._announce(owner, move)

    @override
    def note_ended(self, old: Pod) -> None:
        self._own.add(old.meta.uid)

    async def _note_replaced(self, owner: Owner, batch: _Open, replicas: Replicas) -> None:
        """Wait until the old pods of ended moves are gone, and count the moves of this run."""
        new = steps.replacement_of_each([move.pod for move in batch.moves], replicas)
        self._scope.replacements.update(pod.meta.uid for pod in new.values())
        for move in batch.moves:
            if not among(replicas.live, [move.pod]):  # or else another process has undone the move
                await owner.until_gone(move.pod)
            if move.pod.meta.uid in self._own and move.pod.meta.uid in new:
                self._note_done(move, new[move.pod.meta.uid])

    def _note_done(self, move: Move, new: Pod) -> None:
        self._done.append(move)
        self._scope.replacements.add(new.meta.uid)
        count = f"{len(self._done)} of {max(self._expected, len(self._done))}"
        if not self._expected:  # the moves of other runs end before the first plan
            count = "resumed"
        where = names_of(move.destination.devices)
        self._tell(f"pod {_named(new)} has replaced {move.pod.meta.name}, on {where} ({count})")

    async def _announce(self, owner: Owner, move: Move) -> None:
        where = names_of(move.destination.devices)
        note = f"rebalance replaces pod {move.pod.meta.name} by a pod on {where}, because {_why(move)}"
        await self._record(owner, NoticeReason.MOVING_POD, note)

    @override
    async def note_placed(self, owner: Owner, move: Move, new: Pod) -> None:
        note = f"rebalance replaces pod {move.pod.meta.name} by this pod, because {_why(move)}"
        await self._record(owner, NoticeReason.REPLACES_POD, note, new)

    async def _record(self, owner: Owner, reason: NoticeReason, note: str, pod: Pod | None = None) -> None:
        try:
            await owner.record_event(reason, note, pod)
        except ApiError as error:
            if self._writes_events:
                self._tell(f"warning: {owner.workload} gets no Event: {error}")
            self._writes_events = False


def _why(move: Move) -> str:
    why = "has pods with other values of a key" if move.separates else "is crowded"
    if move.makes_room:
        why = "is needed for a pod of a mixed device"
    elif move.serves:
        why = "is needed for a waiting pod"
    return f"{names_of(move.source)} {why}"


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
