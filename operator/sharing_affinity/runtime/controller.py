"""The control loop between the API server and the engine.

The engine runs in a thread of its own, and only this thread uses it. Each turn of the loop has three steps:

1. Collect changes from the watches, and questions of other tasks (`Controller.ask`).
2. Pass them to the engine's thread, which applies them, then extracts keys and decides for a hundredth of a
   second.
3. Carry out the result: :mod:`claim_writes` writes placements, :mod:`reporting` updates Events, conditions
   and views.

Reports and planners come after the decisions of a turn, and only in their share of the time
(:mod:`spare_time`). Their tasks use `Controller.ask_later`. Verdicts on rollouts have a share of their own
(:mod:`plan_turns`).

The loop never waits for the API server. Loop and engine exchange values only.

The engine decides only while `Controller.obstacles` is empty: this replica is the leader and has taken over
(:mod:`take_over`), every watch is up to date, and no problem is known that would stop all writes.

While `BURST` or more writes are in progress, turns and searches for unused allocations are rarer. So a new
pod waits up to `BURST_GATHER` longer.
"""

import asyncio
import time
import uuid
from collections import deque
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from typing import Any, Final

import structlog

from sharing_affinity.engine import (
    Applied,
    Changes,
    Deallocation,
    Decided,
    Engine,
    Gone,
    Notice,
    Placed,
)
from sharing_affinity.engine.gangs import is_of_gang
from sharing_affinity.engine.types import FollowUp, Review
from sharing_affinity.kube.kinds import PODS, Kind
from sharing_affinity.kube.reflector import Change, ListBegun, ListEnded, Reflector, Upsert
from sharing_affinity.process.clock import Budget
from sharing_affinity.process.revisions import Revisions, Topic
from sharing_affinity.process.spare_time import SpareTime
from sharing_affinity.runtime.delayed_pods import DelayedPods, Undecided
from sharing_affinity.runtime.leader.take_over import Lead, TakeOver
from sharing_affinity.runtime.plan_turns import PlanTurns
from sharing_affinity.runtime.reporting.conditions import PodConditions
from sharing_affinity.runtime.reporting.events import Recorder
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.runtime.reporting.reporter import Reporting, Shown, Views, Wanted
from sharing_affinity.runtime.reporting.waits import Delays
from sharing_affinity.runtime.routine import Routine, superseded
from sharing_affinity.runtime.writes.claim_writes import ClaimWrites
from sharing_affinity.runtime.writes.lost_writes import LostWrites
from sharing_affinity.runtime.writes.writer import Writer

SLICE: Final = 0.010
"""Maximum seconds for each stage of a turn in the engine's thread, such as applying changes or deciding."""
GATHER: Final = 0.003
"""Seconds between two turns of the control loop when no extractor evaluation is pending."""
BUSY_GATHER: Final = 0.020
"""Seconds between two turns while allocations are being written, and no pod is due for a decision."""
BURST: Final = 32
BURST_GATHER: Final = 0.100
"""The number of writes in progress that counts as a burst, and the seconds between two turns in a burst.

Pods wait for the API server anyway then, and fewer turns save CPU time.
"""
ROUTINE_GATHER: Final = 0.100
"""Seconds that routine changes and confirmations may wait for a turn (:mod:`routine`)."""
BACKLOG: Final = 500
"""Maximum number of watch events that wait for the engine. Each holds a decoded object of tens of KiB."""
DEALLOCATIONS: Final = 0.5
BURST_DEALLOCATIONS: Final = 5.0
"""Seconds between two searches for claims to deallocate: normally, and in a burst of writes.

In a burst, hundreds of allocations are unused only because their pods are not bound yet.
"""
SEARCHES_SHARE: Final = 0.1
"""Maximum share of the time for each kind of search. A search among a thousand unused allocations is slow."""
FOLLOW_UPS: Final = 0.1
"""Seconds between two searches for follow-up requests (:mod:`follow_ups`). `SEARCHES_SHARE` also applies."""

log = structlog.get_logger("controller")


@dataclass(frozen=True, slots=True)
class _Changes:
    kind: Kind
    changes: list[Change]
    is_routine: bool = False


@dataclass(frozen=True, slots=True)
class _Question:
    question: Callable[[Engine], Any]
    answer: asyncio.Future[Any]
    can_wait: bool = False
    is_routine: bool = False


type _Item = _Changes | _Question


@dataclass(frozen=True, slots=True)
class _Orders:
    """The work that the engine's thread may do in one turn of the control loop, besides applying changes."""

    evaluate: bool
    decide: bool
    report: bool
    shown: Wanted | None
    burst: bool
    delayed: Undecided


@dataclass(slots=True)
class _Result:
    """The output of the engine's thread in one turn of the control loop."""

    handled: int = 0
    answers: list[tuple[asyncio.Future[Any], Any, Exception | None]] = field(default_factory=list)
    decided: tuple[Decided, ...] = ()
    durations: list[float] = field(default_factory=list)
    """The seconds that each decision took."""
    decided_requests: list[asyncio.Future[None]] = field(default_factory=list)
    """The requests of the pod webhook whose pods are decided."""
    deallocations: tuple[Deallocation, ...] = ()
    follow_ups: tuple[FollowUp, ...] = ()
    review: Review | None = None
    wants_workloads: bool = False
    wants_costs: bool = False
    wants_templates: bool = False
    notices: tuple[Notice, ...] = ()
    withdrawn: tuple[str, ...] = ()
    changes: Changes = field(default_factory=Changes)
    evaluations: int = 0
    remaining: int = 0
    next_at: float = float("inf")
    shown: Shown | None = None
    postponed: bool = False
    """Whether reports or planners wait for their share of the time."""


class Controller:
    """The control loop: passes watch events to the engine, and carries out the engine's decisions.

    `run` runs the loop. Other tasks of the same event loop may call the other methods at any time.
    """

    def __init__(
        self,
        engine: Engine,
        *,
        feeds: Iterable[Reflector] = (),
        writer: Writer,
        lead: Lead,
        recorder: Recorder,
        conditions: PodConditions,
        views: Views,
        metrics: Metrics,
        clock: Callable[[], float] = time.monotonic,
        wall: Callable[[], float] = time.time,
        new_uuid: Callable[[], str] = lambda: str(uuid.uuid4()),
    ) -> None:
        self._engine = engine
        self._thread = ThreadPoolExecutor(1, "engine")
        self._feeds = list(feeds)
        self._lead = lead
        self._metrics = metrics
        self._clock, self._wall, self._new_uuid = clock, wall, new_uuid
        self._inbox: asyncio.Queue[_Item | None] = asyncio.Queue(200)
        self._items: deque[_Item] = deque()
        """Items from the inbox that are not applied yet."""
        self._routine = Routine()
        self._backlog = 0
        self._applied = asyncio.Event()
        self.turned_at = clock()
        """Monotonic time of the last turn."""
        self.now = wall
        """The engine's clock, for every task that passes it a time.

        Setting the system time does not move it.
        """
        self._listing: set[str] = set()
        self._rebuilding = False
        self._stopping = asyncio.Event()
        self._paused_until = 0.0
        self._paused_why = ""
        self._remaining = 1
        """The minimum number of extractions that decisions wait for."""
        self._next_at = 0.0
        self._deallocations, self._follow_ups = Budget(clock), Budget(clock)
        """Time budgets of the searches for deallocations and follow-ups, for the engine's thread only."""
        self._plan_turns = PlanTurns(clock)
        self.spare_time = SpareTime(clock)
        self._later: deque[_Question] = deque()
        """The questions that wait for spare time. Only the engine's thread uses them."""
        self._postponed = False
        self._delays = Delays(clock)
        metrics.undecided_age.set_function(self._delays.oldest)
        metrics.longest_turn.set_function(self._delays.longest_turn)
        self.wants_workloads = asyncio.Event()
        """Set while the engine waits for controllers or templates to be read."""
        self.wants_costs = asyncio.Event()
        """Set while pods wait for their deletion costs."""
        self.revisions = Revisions()
        self._role: Hashable = None
        self.reporting = Reporting(recorder, conditions, views, metrics, clock=clock, new_uuid=new_uuid)
        self.lost_writes = LostWrites(writer, self.ask, self._may_decide, clock)
        self.writes = ClaimWrites(
            writer,
            self.ask,
            self.pause,
            self.lost_writes,
            self.reporting,
            metrics,
            clock=clock,
            stopping=self._stopping,
            leads=self._leads,
            confirm=partial(self._ask, can_wait=False, is_routine=True),
        )
        self.take_over = TakeOver(lead, self.ask, self.writes, self.reporting, self._feeds, wall)
        self.delayed_pods = DelayedPods(self.writes.by_pod, self._may_decide, self.poke, self._routine.placed)

    def add_feed(self, feed: Reflector) -> None:
        """Register the watch of one kind. Call this before `run`."""
        self._feeds.append(feed)
        self._listing.add(feed.kind.kind)

    # For other tasks.

    async def deliver(self, kind: Kind, changes: list[Change]) -> None:
        """Queue the events of one watch, in order. Blocks while the engine is behind, to slow the watch."""
        await self._inbox.put(_Changes(kind, changes, len(changes) == 1 and changes[0] in self._routine))
        self._backlog += len(changes)
        while self._backlog > BACKLOG:
            self._applied.clear()
            await self._applied.wait()

    async def ask[T](self, question: Callable[[Engine], T]) -> T:
        """Call ``question`` with the engine, in the engine's thread, and return its result.

        The function has to be fast, because decisions wait for it.
        """
        return await self._ask(question, can_wait=False)

    async def ask_later[T](self, question: Callable[[Engine], T]) -> T:
        """Call ``question`` with the engine in spare time, and return the answer. For reports and planners.

        Decisions and later changes may be handled before the question, but a new list is not.
        """
        return await self._ask(question, can_wait=True)

    async def in_steps[T](self, steps: Iterator[T]) -> list[T]:
        """Run the iterator ``steps`` in the engine's thread, in spare time. Returns all values it yields."""
        found: list[T] = []
        while step := await self.ask_later(lambda _: list(islice(steps, 1))):
            found += step
        return found

    async def _ask[T](
        self, question: Callable[[Engine], T], *, can_wait: bool, is_routine: bool = False
    ) -> T:
        answer: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        await self._inbox.put(_Question(question, answer, can_wait, is_routine))
        return await answer

    def tell(self, notices: Iterable[Notice]) -> None:
        """Write an Event for each notice, if this replica is the leader."""
        if self._lead.leading:
            self.reporting.tell(notices)

    async def repair(self) -> None:
        """Rebuild the holders of all devices from the claims, in steps. No decision is made meanwhile."""
        self._rebuilding = True
        try:
            steps: Iterator[Changes] = await self.ask(lambda engine: engine.state.rederive_steps())
            while (changes := await self.ask(lambda _: next(steps, None))) is not None:
                self.reporting.changed(changes)
        finally:
            self._rebuilding = False

    def poke(self) -> None:
        """Wake the control loop now, although no object has changed."""
        if not self._inbox.full():
            self._inbox.put_nowait(None)

    def pause(self, seconds: float, problem: str) -> None:
        """Stop allocating for ``seconds``, because ``problem`` would make every write fail."""
        why = f"no allocation can be written: {problem}"
        if why != self._paused_why or self._clock() > self._paused_until:
            log.error("allocation paused", seconds=seconds, problem=problem)
        self._paused_until, self._paused_why = self._clock() + seconds, why

    def _leads(self) -> bool:
        """Return whether this replica is the leader, and has finished taking over."""
        return self._lead.leading and self.take_over.done

    def obstacles(self) -> list[str]:
        """Return the reasons why nothing is allocated now. The list is empty if the engine may decide."""
        found = self.blind()
        if self._rebuilding:
            found.append("the claim state is being derived again")
        if not self._lead.leading:
            found.append("this replica does not lead")
        elif not self.take_over.done:
            found.append("new leader: reading all claims")
        if self._clock() < self._paused_until:
            found.append(self._paused_why)
        return found

    def blind(self) -> list[str]:
        """Return a message for each watch that is not up to date."""
        found = []
        for feed in self._feeds:
            listing = not feed.status.synced or feed.kind.kind in self._listing
            if listing or not feed.fresh:
                why = feed.status.problem or ("being listed" if listing else "silent")
                age = feed.age()
                since = "never heard" if age == float("inf") else f"last heard {age:.0f} s ago"
                found.append(f"{feed.kind.kind}: {since}: {why}")
        return found

    async def show_all(self) -> None:
        """Restore deleted SharingAffinityPools and slice conditions, if this replica is the leader."""
        pools = await self.ask_later(lambda engine: engine.reports.affinity_pools())
        if self._leads():
            self.reporting.show_all(pools)

    async def stop(self, seconds: float) -> bool:
        """Start no new writes, and wait for those in progress, for at most ``seconds``.

        Returns false if some writes had not ended. Their outcome is unknown, so the Lease has to expire by
        itself.
        """
        self._stopping.set()
        self.take_over.stop()
        return await self.writes.drain(seconds)

    # The loop.

    async def run(self) -> None:
        """Run the control loop until cancelled."""
        try:
            while True:
                await self._collect()
                await self._turn()
                self.turned_at = self._clock()
                # A turn has a price of its own, so what comes in quick succession shares one.
                await asyncio.sleep(self._gathering())
        finally:
            self._thread.shutdown(wait=False, cancel_futures=True)

    def _gathering(self) -> float:
        if self._remaining or self._items:
            return 0.0
        if not self.writes.busy or self._next_at <= self._wall():
            return GATHER
        return BURST_GATHER if self.writes.in_progress >= BURST else BUSY_GATHER

    async def _turn(self) -> None:
        started = self._clock()
        if self._lead.leading:
            self.take_over.follow()
        elif not self._stopping.is_set():
            self.reporting.stand_by()
        self.reporting.show_feeds(self._feeds)
        items = tuple(self._items)
        for item in items:
            if isinstance(item, _Changes) and ListBegun() in item.changes:
                self._listing.add(item.kind.kind)
        orders = self._orders()
        if (role := (self._lead.leading, self._lead.term, orders.decide)) != self._role:
            self._role = role
            self.revisions.note([Topic.ROLE])
        held = self._clock() - started
        with self._delays.turn():
            result = await asyncio.get_running_loop().run_in_executor(self._thread, self._work, items, orders)
        started = self._clock()
        self._carry_out(result)
        self._metrics.loop_lag.set(max(held, self._clock() - started))

    def _orders(self) -> _Orders:
        may_decide = self._may_decide()
        busy, report = bool(self.writes.busy), not self.spare_time.rest()
        return _Orders(
            # In the middle of a list, the state mixes old and new objects.
            evaluate=not self._listing,
            decide=may_decide,
            report=report,
            shown=self.reporting.due(busy=busy) if may_decide and report else None,
            burst=self.writes.in_progress >= BURST,
            delayed=dict(self.delayed_pods.undecided),
        )

    def _may_decide(self) -> bool:
        return not self._stopping.is_set() and not self.obstacles()

    async def _collect(self) -> None:
        """Move the queued watch events and questions from the inbox to the next turn of the control loop.

        If none is urgent, first wait until an urgent one arrives or the next turn is due.
        """
        is_urgent = bool(self._items)
        if self._take_all() or is_urgent or (pause := self._idle_time()) <= 0:
            return
        now = asyncio.get_running_loop().time
        until = now() + pause
        with suppress(TimeoutError):
            if not self._items:
                async with asyncio.timeout_at(until):
                    is_urgent = self._take(await self._inbox.get())
            if not is_urgent:
                async with asyncio.timeout_at(min(until, now() + ROUTINE_GATHER)):
                    while not self._take(await self._inbox.get()):
                        pass
        self._take_all()

    def _idle_time(self) -> float:
        """Return the seconds until the next turn of the control loop, if no object changes."""
        if self._remaining and not self._listing:
            return 0.0
        rest = self.spare_time.rest()
        pause = min(1.0, rest) if self._postponed else 1.0
        if self._may_decide():
            pause = min(pause, self._next_at - self._wall())
            if not self.writes.busy:  # views wait for the writes
                pause = min(pause, max(rest, self.reporting.rests()))
        return pause

    def _take_all(self) -> bool:
        is_urgent = False
        while not self._inbox.empty():
            is_urgent |= self._take(self._inbox.get_nowait())
        return is_urgent

    def _take(self, item: _Item | None) -> bool:
        """Queue a watch event or a question for the next turn. Returns whether that turn has to begin now.

        Routine items can wait. None only wakes the loop.
        """
        if item is not None:
            self._items.append(item)
        return item is None or not item.is_routine

    # In the engine's thread.

    def _work(self, items: tuple[_Item, ...], orders: _Orders) -> _Result:
        result, engine = _Result(), self._engine
        until, skipped = self._clock() + SLICE, _superseded(items)
        for index, item in enumerate(items):
            if isinstance(item, _Changes):
                if self._later and ListBegun() in item.changes:
                    self._answer_later(result, float("inf"))  # they were asked about a consistent state
                if index not in skipped:
                    self._apply(item)
            elif item.can_wait:
                self._later.append(item)
            else:
                result.answers.append((item.answer, *_answer(item.question, engine)))
            result.handled += 1
            if self._clock() >= until:
                break
        now, began = self._wall(), self._clock()
        if orders.evaluate:
            before, until = engine.state.extractions.evaluations, began + SLICE
            result.remaining = engine.extract(0)
            while result.remaining and self._clock() < until:
                if orders.decide and engine.reports.pods_go_first(now):
                    break
                result.remaining = engine.extract(1)
            result.evaluations = engine.state.extractions.evaluations - before
        if decides := orders.decide and result.handled == len(items):
            # A large selector may take half a second. Decisions get as much time as evaluations.
            until = self._clock() + max(SLICE, self._clock() - began)
            result.decided = engine.work(
                now, self._new_uuid, _Stopwatch(self._clock, until, result.durations)
            )
            interval = BURST_DEALLOCATIONS if orders.burst else DEALLOCATIONS
            if now >= self._deallocations.due(SEARCHES_SHARE, interval):
                result.deallocations = self._deallocations.spend(now, engine.deallocations)
            if now >= self._follow_ups.due(SEARCHES_SHARE, FOLLOW_UPS):
                result.follow_ups = self._follow_ups.spend(now, engine.follow_ups.due)
            result.next_at = self._plan_turns.judge(engine, now, busy=orders.burst or bool(result.remaining))
        if orders.report:
            self._report(result, orders.shown, now if decides else None)
        if decides:
            result.deallocations += engine.deallocations(now, only_urgent=True)
            result.remaining = engine.extract(0)
        result.decided_requests = [
            request for request, pod in orders.delayed.items() if engine.state.is_decided(*pod)
        ]
        self._delays.follow(engine, result.decided, deciding=orders.decide)
        is_due = orders.decide and engine.state.pending.next_at() <= now
        self.spare_time.behind = is_due or result.handled < len(items) or bool(result.remaining)
        result.postponed = bool(self._later) or not orders.report
        wanted = engine.workload_objects.wanted
        if not orders.decide:
            wanted.clear()  # nobody reads them
        # A standby follows the owners too, so that it has the same reservations as the leader.
        result.wants_workloads = bool(wanted or engine.workload_objects.owners.wanted)
        result.wants_costs = orders.decide and bool(engine.workload_objects.lacking_costs)
        result.wants_templates = bool(engine.workload_objects.template_users)
        result.changes, result.notices = engine.settle(), engine.state.pop_notices()
        result.withdrawn = engine.state.pop_withdrawn()
        plans_at = self._plan_turns.next_at if orders.report else float("inf")
        result.next_at = min(result.next_at, engine.state.pending.next_at(), plans_at)
        if engine.follow_ups.expected:
            result.next_at = min(result.next_at, self._follow_ups.due(SEARCHES_SHARE, FOLLOW_UPS))
        return result

    def _report(self, result: _Result, shown: Wanted | None, plan_at: float | None) -> None:
        """Spend one time slice each on preemption plans, `ask_later` questions, and the data for views."""
        began = self._clock()
        if plan_at is not None:
            result.review = self._plan_turns.take(self._engine, plan_at)
        self._answer_later(result, self._clock() + SLICE)
        if shown is not None:
            result.shown = shown.look_up(self._engine, self._clock() + SLICE)
        self.spare_time.charge(began)

    def _answer_later(self, result: _Result, until: float) -> None:
        while self._later:
            item = self._later.popleft()
            result.answers.append((item.answer, *_answer(item.question, self._engine)))
            if self._clock() >= until:
                break

    def _apply(self, item: _Changes) -> None:
        now = self._wall()
        for change in item.changes:
            if isinstance(change, Upsert):
                self._engine.observe(Applied(change.raw), now)
            elif not isinstance(change, ListBegun | ListEnded):
                self._engine.observe(Gone(change.kind, change.namespace, change.name, change.uid), now)

    # The results.

    def _carry_out(self, result: _Result) -> None:
        self.revisions.note(_topics(islice(self._items, result.handled), result))
        for _ in range(result.handled):
            item = self._items.popleft()
            if isinstance(item, _Changes):
                self._backlog -= len(item.changes)
                self._applied.set()
                self.reporting.observed(item.kind, item.changes)
                if ListEnded() in item.changes:
                    self._listing.discard(item.kind.kind)
        for answer, value, error in result.answers:
            if answer.cancelled():
                continue
            if error is not None:
                answer.set_exception(error)
            else:
                answer.set_result(value)
        self._remaining, self._next_at, self._postponed = result.remaining, result.next_at, result.postponed
        if result.wants_workloads:
            self.wants_workloads.set()
        else:
            self.wants_workloads.clear()
        if result.wants_costs:
            self.wants_costs.set()
        else:
            self.wants_costs.clear()
        if result.evaluations:
            self._metrics.extractor_evaluations.inc(result.evaluations)
        for seconds in result.durations:
            self._metrics.decision_seconds.observe(seconds)
        self.reporting.changed(result.changes)
        self.reporting.noticed(result.notices, leading=self._leads())
        if result.shown is not None:
            self.reporting.show(result.shown)
        self._routine.follow(result.decided, self._clock())
        may_write, members = self._may_decide(), []
        for decided in result.decided:
            if isinstance(decided.decision, Placed):
                if decided.decision.writes and may_write:
                    self.writes.place(decided.decision, self.reporting.placed(decided), decided.priority)
                    if is_of_gang(decided.decision):
                        members.append(decided.decision.pod_uid)
                elif decided.decision.writes:
                    # This replica is stopping, or no longer leads.
                    self._forget(decided.decision)
            else:
                self.reporting.refused(decided)
        if members:
            self.writes.join(members)
        self.delayed_pods.decided(result.decided_requests)
        self.writes.withdraw(result.withdrawn)
        if may_write:
            for deallocation in result.deallocations:
                self.writes.deallocate(deallocation)
            for order in result.follow_ups:
                self.writes.follow_up(order)
        if result.review is not None:
            self._metrics.show_review(result.review)
            if may_write:
                for request in result.review.orders:
                    self.writes.plan_order(request)

    def _forget(self, placed: Placed) -> None:
        def forget(engine: Engine) -> None:
            for write in placed.writes:
                engine.forget(write.uid)

        self._items.append(_Question(forget, asyncio.get_running_loop().create_future()))


class _Stopwatch:
    """A callback that tells the engine before each decision whether time is left, and times the decisions."""

    def __init__(self, clock: Callable[[], float], until: float, durations: list[float]) -> None:
        self._clock, self._until, self._durations = clock, until, durations
        self._started: float | None = None

    def __call__(self) -> bool:
        now = self._clock()
        if self._started is not None:
            self._durations.append(now - self._started)
        self._started = now
        return now < self._until


def _superseded(items: Sequence[_Item]) -> set[int]:
    """Return the indexes of the pod and claim updates in ``items`` that the engine can skip.

    These are routine updates that a later one, which shows the object bound or allocated, makes obsolete. The
    search stops at the first question that is not routine, because a question must see all earlier changes.
    """
    changes: dict[int, Change] = {}
    for index, item in enumerate(items):
        if isinstance(item, _Changes) and item.is_routine:
            changes[index] = item.changes[0]
        elif isinstance(item, _Question) and not item.is_routine:
            break
    return superseded(changes)


def _topics(items: Iterable[_Item], result: _Result) -> set[Hashable]:
    """Return the kinds and topics that a turn has changed, to wake the tasks that wait for them."""
    found: set[Hashable] = {item.kind.kind for item in items if isinstance(item, _Changes) and item.changes}
    if found:
        found.add(Topic.OBJECTS)
    if result.wants_templates and PODS.kind in found:
        found.add(Topic.TEMPLATE_USERS)
    if result.changes.pools:
        found.add(Topic.POOLS)
    if result.decided:
        found.add(Topic.DECISIONS)
    return found


def _answer(question: Callable[[Engine], Any], engine: Engine) -> tuple[Any, Exception | None]:
    try:
        return question(engine), None
    except Exception as error:
        return None, error
