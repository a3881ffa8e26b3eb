"""Runs the writes in progress: allocations, follow-ups, deallocations and the requests of preemption plans.

Each placement has its own task. The task waits for the allocations that the placement relies on, lets the
writer write the claims, and reports to the engine how each write ended. The engine counts a device as held
from the decision until then, so no write delays another.

A write without an answer is left to :mod:`lost_writes`.
"""

import asyncio
import contextlib
from collections.abc import Callable, Collection, Coroutine, Iterable, Mapping
from typing import Any, Final
from weakref import WeakSet, WeakValueDictionary

import structlog

from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.engine import ClaimWrite, Deallocation, Engine, Placed
from sharing_affinity.engine.types import FollowUp, PlanOrder
from sharing_affinity.kube.outcome import WriteOutcome
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.runtime.reporting.reporter import Reporting
from sharing_affinity.runtime.writes import plan_orders
from sharing_affinity.runtime.writes.follow_ups import follow_up
from sharing_affinity.runtime.writes.lost_writes import Ask, LostWrites
from sharing_affinity.runtime.writes.writer import Result, Writer

FORBIDDEN_PAUSE: Final = 15.0
"""Seconds without allocations after a permission was missing."""
DROPPED_PAUSE: Final = 60.0
"""Seconds without allocations after the API server dropped fields. Only an administrator can fix that."""

log = structlog.get_logger("writes")


class ClaimWrites:
    """Runs the writes of allocations, deallocations, follow-ups and plans as background tasks.

    The outcome of each allocation is reported to the engine. `drain` waits for all writes to end.
    """

    def __init__(
        self,
        writer: Writer,
        ask: Ask,
        pause: Callable[[float, str], None],
        lost: LostWrites,
        reporting: Reporting,
        metrics: Metrics,
        *,
        clock: Callable[[], float],
        stopping: asyncio.Event,
        leads: Callable[[], bool],
        confirm: Ask,
    ) -> None:
        """Take the writer, and the callbacks into the control loop.

        ``ask`` calls a function with the engine. ``confirm`` does the same without urgency, and reports
        successful writes. ``pause`` stops allocation for some seconds. ``leads`` says whether this replica
        may still write.
        """
        self._confirm = confirm
        self._writer, self._ask, self._pause, self._lost = writer, ask, pause, lost
        self._reporting, self._metrics = reporting, metrics
        self._clock, self._stopping, self._leads = clock, stopping, leads
        self._tasks: set[asyncio.Task[None]] = set()
        self._written: dict[str, asyncio.Future[bool]] = {}
        """By claim UID, a future that says whether the write succeeded.

        Kept until the engine has the outcome.
        """
        self.by_pod: WeakValueDictionary[str, asyncio.Future[Any]] = WeakValueDictionary()
        """By pod UID, a future that ends with the writes that kube-scheduler needs to bind the pod."""
        self._withdrawn: WeakSet[asyncio.Future[bool]] = WeakSet()
        self._deallocating: set[str] = set()
        self._following: set[str] = set()

    @property
    def busy(self) -> bool:
        return bool(self._tasks)

    @property
    def in_progress(self) -> int:
        """The number of allocations that are being written, or are queued."""
        return len(self._written)

    def place(self, placed: Placed, decision: str, priority: int = 0) -> None:
        """Start writing the allocations of a placed pod. The engine already counts its devices as held."""
        loop = asyncio.get_running_loop()
        needed = [self._written[uid] for uid in placed.after if uid in self._written]
        written = {write.uid: loop.create_future() for write in placed.writes}
        self._written |= written
        self.by_pod[placed.pod_uid] = written[placed.writes[0].uid]  # they all end together
        self._start(self._place(placed, decision, priority, needed, written))

    def join(self, members: Collection[str]) -> None:
        """Make the pod webhook wait for the writes of a whole gang, which kube-scheduler tries together."""
        together = asyncio.gather(*(self.by_pod[uid] for uid in members))
        self.by_pod.update(dict.fromkeys(members, together))

    def withdraw(self, uids: Iterable[str]) -> None:
        """Stop the unfinished allocation writes of the claims with these UIDs, before their next request.

        Their devices go to kube-scheduler, or to another pod.
        """
        for uid in filter(self._written.__contains__, uids):
            self._withdrawn.add(self._written[uid])
            self._writer.hurry(uid)

    def deallocate(self, order: Deallocation) -> None:
        """Start deallocating an unused claim, unless that is in progress."""
        if order.uid not in self._deallocating:
            self._deallocating.add(order.uid)
            self._start(self._deallocate(order))

    def follow_up(self, order: FollowUp) -> None:
        """Start a follow-up request, such as waking a pod, unless the object has another in progress."""
        self._start_once(order.uid, lambda: follow_up(order, self._writer, self._ask))

    def plan_order(self, order: PlanOrder) -> None:
        """Start storing a preemption plan or evicting its victims, unless that is in progress for the pod."""
        key = f"{type(order).__name__}/{order.pod}"
        self._start_once(key, lambda: plan_orders.send(order, self._writer, self._metrics, self._leads))

    async def drain(self, seconds: float = float("inf")) -> bool:
        """Wait for the writes in progress. Returns false if some had to be cancelled after ``seconds``."""
        pending: set[asyncio.Task[None]] = set(self._tasks)
        if pending:
            _, pending = await asyncio.wait(pending, timeout=None if seconds == float("inf") else seconds)
        for task in pending:
            task.cancel()
        return not pending

    async def abandon(self) -> None:
        """Cancel the writes of an earlier leadership term, and treat their outcome as unknown.

        They were decided on outdated claims.
        """
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)
        self._written.clear()
        await self._ask(lambda engine: [engine.doubt(uid) for uid in tuple(engine.state.assumed)])
        self._lost.add()

    def _start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = asyncio.ensure_future(work)
        self._tasks.add(task)
        task.add_done_callback(self._ended)
        return task

    def _start_once(self, key: str, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Run ``work()`` as a background task, unless a task with the same ``key`` still runs."""
        if key not in self._following:
            self._following.add(key)
            self._start(work()).add_done_callback(lambda _: self._following.discard(key))

    def _ended(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and task.exception() is not None:
            log.error("task failed", exc_info=task.exception())

    # --- allocations ----------------------------------------------------------------------------------------

    async def _place(
        self,
        placed: Placed,
        decision: str,
        priority: int,
        needed: list[asyncio.Future[bool]],
        written: Mapping[str, asyncio.Future[bool]],
    ) -> None:
        started = self._clock()
        if needed and not all(await asyncio.gather(*needed)):
            why = "an allocation this one relied on was not written"
            results = [Result(write.uid, WriteOutcome.RETRY, why) for write in placed.writes]
        elif len(placed.writes) == 1:  # saves a task
            results = [await self._write(w, written[w.uid], priority) for w in placed.writes]
        else:
            results = await asyncio.gather(*(self._write(w, written[w.uid], priority) for w in placed.writes))
        for write, result in zip(placed.writes, results, strict=True):
            written[write.uid].set_result(result.outcome is WriteOutcome.WRITTEN)
            self._metrics.writes.labels(result.outcome.value).inc()
            self._metrics.write_seconds.observe(self._clock() - started)
            if result.outcome is not WriteOutcome.WRITTEN:
                self._failed(placed, write, result, decision)
            elif write.warm or write.cold:
                self._metrics.count_starts(warm=write.warm, cold=write.cold)
        if is_stored := all(result.outcome is WriteOutcome.WRITTEN for result in results):
            self._reporting.allocated(placed, decision)
        await (self._confirm if is_stored else self._ask)(lambda engine: _end(engine, placed.writes, results))
        for uid, future in written.items():
            if self._written.get(uid) is future:
                del self._written[uid]

    async def _write(self, write: ClaimWrite, written: asyncio.Future[bool], priority: int) -> Result:
        try:
            # After another replica has led, this one writes nothing that it decided before.
            return await self._writer.write(
                write, lambda: self._leads() and written not in self._withdrawn, priority
            )
        except Exception as error:
            # A defect must not block the claim, nor the placements that rely on it.
            log.exception("write failed", claim=f"{write.namespace}/{write.name}")
            return Result(write.uid, WriteOutcome.UNKNOWN, str(error))

    def _failed(self, placed: Placed, write: ClaimWrite, result: Result, decision: str) -> None:
        log.info(
            "allocation not written",
            decision=decision,
            pod="/".join(placed.pod),
            claim=f"{write.namespace}/{write.name}",
            outcome=result.outcome.value,
            problem=result.message,
        )
        if result.outcome is WriteOutcome.UNKNOWN:
            self._lost.add()
        elif result.outcome is WriteOutcome.FORBIDDEN:
            self._pause(FORBIDDEN_PAUSE, result.message)
        elif result.outcome is WriteOutcome.DROPPED:
            self._pause(DROPPED_PAUSE, result.message)
        elif result.outcome is WriteOutcome.REJECTED:
            message = (
                f"the API server refuses the allocation of claim {write.name}: {result.message}; "
                "change what it names, or the policy that refuses it"
            )
            reason = NoticeReason.ALLOCATION_REJECTED
            self._reporting.tell_pod(
                placed.pod, placed.pod_uid, reason, message, write.name, write.uid, decision
            )

    # --- releases -------------------------------------------------------------------------------------------

    async def _deallocate(self, order: Deallocation) -> None:
        try:
            result = await self._writer.release(order)
            self._metrics.releases.labels(result.outcome.value).inc()
            log.info(
                "released",
                claim=f"{order.namespace}/{order.name}",
                why=order.reason,
                outcome=result.outcome.value,
                problem=result.message,
            )
            if result.outcome is WriteOutcome.FORBIDDEN:
                self._pause(FORBIDDEN_PAUSE, result.message)
            if result.outcome is not WriteOutcome.WRITTEN:
                # The watch shows what changed; until it does, asking again would give the same answer.
                await self._rest(1.0)
        finally:
            self._deallocating.discard(order.uid)

    async def _rest(self, seconds: float) -> None:
        """Sleep for ``seconds``, or until the operator begins to stop."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._stopping.wait()


def _end(engine: Engine, writes: Iterable[ClaimWrite], results: Iterable[Result]) -> None:
    for write, result in zip(writes, results, strict=True):
        if not engine.state.awaits(write):
            # The claim was deallocated and decided on again, before the last write of the pod ended.
            continue
        if result.outcome is WriteOutcome.WRITTEN:
            engine.confirm(result.uid, result.resource_version, result.attempt)
        elif result.outcome is WriteOutcome.UNKNOWN:
            engine.doubt(result.uid)
        elif result.outcome is WriteOutcome.REJECTED:
            engine.reject(result.uid, result.attempt)
        else:
            engine.forget(result.uid, result.attempt)
