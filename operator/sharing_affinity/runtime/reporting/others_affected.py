"""Updates the conditions of each SharingAffinityDriver that need a scan of all workloads.

OthersAffected lists the workloads whose pods wait because the driver is adopted. Two more conditions are in
:mod:`check_conditions`. All are first written before the devices are fenced. They come from a *replay*, which
checks the existing workloads against the adopted driver, and which may hold the fence back.

A replay walks all pods and claims, so it runs in a thread, has a time limit, and is repeated only as often as
its duration allows. It waits for the lists, and is left out if nothing that it reads has changed. Unless a
fence waits for it, it runs in spare time.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import replace
from math import inf
from typing import Any, Final, NamedTuple

import structlog

from sharing_affinity.api import BadObject
from sharing_affinity.api.dra.claim_templates import parse_templates
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.reasons import OTHERS_AFFECTED, DriverReason
from sharing_affinity.checks.keys import history
from sharing_affinity.checks.snapshot import OPERATOR_LACKS, Snapshot
from sharing_affinity.engine import Engine
from sharing_affinity.engine.adoption import idle_workloads
from sharing_affinity.engine.adoption.effects import Effect, summary, unconverted
from sharing_affinity.engine.adoption.replay import Outlook, controllers_to_read, replay
from sharing_affinity.engine.adoption.stranded import stranded_workloads
from sharing_affinity.engine.reports.inventory import Inventory
from sharing_affinity.kube import snapshot, workloads
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import DRIVERS, TEMPLATES
from sharing_affinity.process.revisions import UNSEEN, Revisions, Topic
from sharing_affinity.process.spare_time import SpareTime
from sharing_affinity.runtime.reporting import check_conditions
from sharing_affinity.runtime.reporting.check_conditions import Checked
from sharing_affinity.runtime.reporting.driver_conditions import INTERVAL
from sharing_affinity.runtime.reporting.metrics import Metrics, PlannerLabel
from sharing_affinity.runtime.reporting.statuses import keep_times, make_condition
from sharing_affinity.runtime.reporting.views import apply_status

type Ask = Callable[[Callable[[Engine], Any]], Awaitable[Any]]

FIELD_MANAGER: Final = "sharing-affinity-fence"
LIMIT: Final = 30.0
"""Maximum seconds for a scan of the workloads, without its pauses. Costly claims must not block a fence."""
PAUSE: Final = 20.0
SHARE: Final = 0.01
"""Minimum seconds between two workload scans for an unchanged driver, and their maximum share of the time."""
RESTART_GAP: Final = 5.0
"""Seconds for which a workload still counts as stranded. Its controller may be about to create a new pod."""
NOTES: Final = 5
"""Maximum number of DeviceClasses in the message of a condition that is False."""
_TOPICS: Final = (Topic.OBJECTS, Topic.POOLS)

log = structlog.get_logger("others affected")


def condition(outlook: Outlook) -> dict[str, Any]:
    """Return the OthersAffected condition for the result of a workload scan, without timestamps."""
    unfinished = "" if outlook.complete else "The check did not finish; run `sharing-affinity preflight -f`. "
    if outlook.effects:
        message = unfinished + summary(outlook.effects)
        return make_condition(OTHERS_AFFECTED, True, DriverReason.WORKLOADS_AFFECTED, message)
    if unfinished:
        unknown = make_condition(OTHERS_AFFECTED, False, DriverReason.NOT_CHECKED, unfinished.strip())
        return {**unknown, "status": "Unknown"}
    notes = (f"; {unconverted(*one)}" for one in outlook.unconverted[:NOTES])
    message = "no pod, claim or template relies on kube-scheduler for these devices" + "".join(notes)
    return make_condition(OTHERS_AFFECTED, False, DriverReason.NOTHING_AFFECTED, message)


class _Replayed(NamedTuple):
    """The cached result of the last workload scan for a driver.

    ``versions`` is a hash of the versions of the templates and controllers, which are not watched.
    """

    seen: int
    versions: int
    outlook: Outlook
    checked: Checked | None
    seconds: float


class _Stranded(NamedTuple):
    effects: tuple[Effect, ...] = ()
    found_at: float = -inf


def _versions(raws: Iterable[Mapping[str, Any]]) -> int:
    return hash(
        frozenset((raw["metadata"].get("uid"), raw["metadata"].get("resourceVersion")) for raw in raws)
    )


def _with_idle(known: Inventory, listed: Iterable[dict[str, Any]]) -> Inventory:
    """Add the next pod of each workload that has no pod now. A workload that cannot be read is left out."""
    found = idle_workloads.next_pods(listed, known.pods)
    return replace(known, idle=tuple(one for one in found if not isinstance(one, BadObject)))


class OthersAffected:
    """Finds the workloads that wait because a driver is adopted, and reports them in the driver's status.

    It writes the conditions OthersAffected, KeysEffective and ChecksPassed of each SharingAffinityDriver.
    ``ask`` calls a function with the engine, and ``blind`` lists the outdated watches. ``leading`` is called
    before each write and during a scan.
    """

    def __init__(
        self,
        client: Client,
        ask: Ask,
        now: Callable[[], float],
        leading: Callable[[], bool],
        metrics: Metrics | None = None,
        *,
        blind: Callable[[], list[str]] = list,
        revisions: Revisions | None = None,
        spare_time: SpareTime | None = None,
    ) -> None:
        self._client, self._ask, self._now, self._leading = client, ask, now, leading
        self._metrics, self._blind, self._revisions = metrics, blind, revisions
        self._spare_time = spare_time
        self._due: dict[tuple[str, int], float] = {}
        """When to scan the workloads again, by the UID and generation of the SharingAffinityDriver."""
        self._last: dict[tuple[str, int], _Replayed] = {}
        self._stranded: dict[tuple[str, int], _Stranded] = {}
        self._gaps: dict[str, int] = {}

    async def run(self) -> None:
        """Regularly scan the workloads for each fenced driver, and write its conditions, until cancelled."""
        try:
            await self._run()
        finally:
            self._count_gaps(())  # another replica leads

    def _count_gaps(self, drivers: Iterable[str]) -> None:
        self._gaps = {name: self._gaps.get(name, 0) for name in drivers}
        if self._metrics is not None:
            self._metrics.ineffective_keys.set(sum(self._gaps.values()))

    async def _run(self) -> None:
        seen = UNSEEN
        current: dict[tuple[str, int], str] = {}
        while True:
            await asyncio.sleep(INTERVAL)
            if self._blind():
                continue
            if self._has_changed(seen):
                seen = self._latest()
                statuses = await self._ask(lambda engine: engine.reports.driver_statuses(self._now()))
                current = {(s.uid, s.generation): s.name for s in statuses if s.accepted and s.fenced}
            self._due = {key: due for key, due in self._due.items() if key in current}
            self._last = {key: last for key, last in self._last.items() if key in current}
            for key, name in current.items():
                if self._due.get(key, 0.0) <= self._now():
                    self._due[key] = self._now() + PAUSE
                    try:
                        await self.show(name, *key, spare_time=self._spare_time)
                    except (ApiError, NoAnswerError) as error:
                        log.debug("condition not written", driver=name, problem=str(error))
            self._count_gaps(current.values())

    def _latest(self) -> int:
        return self._revisions.latest if self._revisions is not None else UNSEEN

    def _has_changed(self, seen: int) -> bool:
        return self._revisions is None or self._revisions.changed(seen, _TOPICS)

    async def _replay(
        self,
        name: str,
        key: tuple[str, int],
        stored: Mapping[str, Any],
        until: float,
        spare_time: SpareTime | None,
        is_first: bool,
    ) -> tuple[Outlook, Checked | None, float]:
        """Find the workloads that wait if driver ``name`` is adopted, and run its configuration checks.

        Returns the affected workloads, the check results (None if unfinished), and the seconds of work. The
        last result is reused if nothing has changed. The scan stops at ``until``. With ``is_first``, it also
        finds the workloads that could not start a pod. Raises `ApiError`, `NoAnswerError`.
        """
        started, cpu, seen = self._now(), time.process_time(), self._latest()
        templates = await snapshot.read(self._client, [TEMPLATES])
        listed = await workloads.list_all(self._client) if is_first else []
        take_break: Callable[[], float] = float
        rested = 0.0

        def more() -> bool:
            nonlocal rested
            rested = take_break()
            return self._now() - rested < until and self._leading()

        def cost() -> float:
            # Elapsed time includes waits for the API server, and CPU time includes other threads.
            return min(self._now() - rested - started, time.process_time() - cpu)

        try:
            known = await self._ask(lambda engine: engine.reports.inventory())
            refs = await asyncio.to_thread(controllers_to_read, known.pods)
            controllers = await workloads.read(self._client, refs)
            unwatched = [*templates, *controllers.found.values(), *listed]
            versions = hash((_versions(unwatched), history.stored(stored)))
            last = self._last.get(key)
            if last is not None and last.versions == versions and not self._has_changed(last.seen):
                return last.outlook, last.checked, last.seconds
            if spare_time is not None:
                take_break = spare_time.breaks(is_wanted=self._leading)
            claims = parse_templates(templates)
            known = await asyncio.to_thread(_with_idle, known, listed)
            outlook = await asyncio.to_thread(replay, known, claims, {name}, more, controllers=controllers)
            if is_first:
                earlier = self._stranded.get(key, _Stranded()).effects
                arguments = known, claims, controllers, name, outlook, earlier, more
                stranded = await asyncio.to_thread(stranded_workloads, *arguments)
                outlook = replace(outlook, stranded=tuple(stranded))
            objects = [*templates, stored]
            known = await self._ask(lambda engine: Snapshot(engine, objects, OPERATOR_LACKS, self._now()))
            checked = await asyncio.to_thread(check_conditions.check, name, known, more)
            if outlook.complete and checked is not None:
                self._last[key] = _Replayed(seen, versions, outlook, checked, cost())
        except Exception:
            # The repair of a fence must not depend on this advice.
            if self._leading():  # an operator that is stopping can start no thread
                log.exception("replay failed", driver=name)
                if self._metrics is not None:
                    self._metrics.count_errors(PlannerLabel.ADOPTION)
            outlook, checked = Outlook(complete=False), None
        return outlook, checked, cost()

    async def show(
        self,
        name: str,
        uid: str,
        generation: int,
        spare_time: SpareTime | None = None,
        *,
        is_first: bool = False,
    ) -> Outlook:
        """Scan the workloads for one driver, write its conditions, and return the effects of its adoption.

        With ``is_first``, kube-scheduler still serves the driver. Then the scan also finds the workloads that
        could not start a pod after the fence. Raises `ApiError`, `NoAnswerError`.
        """
        until = self._now() + LIMIT
        while self._blind() and self._leading() and self._now() < until:  # noqa: ASYNC110 - another thread's
            await asyncio.sleep(INTERVAL / 10)
        outlook, checked, seconds = Outlook(complete=False), None, 0.0
        if not self._blind():
            stored = await self._client.request("GET", DRIVERS.item("", name))
            key = uid, generation
            outlook, checked, seconds = await self._replay(name, key, stored, until, spare_time, is_first)
        self._due[uid, generation] = self._now() + max(PAUSE, seconds / SHARE)
        self._gaps[name] = len(checked.gaps) if checked else 0
        outlook = replace(outlook, seconds=seconds)
        conditions = (condition(outlook), *check_conditions.conditions(checked))
        await self._write(name, uid, [{**one, "observedGeneration": generation} for one in conditions])
        return self._with_recent(outlook, (uid, generation)) if is_first else outlook

    def _with_recent(self, outlook: Outlook, key: tuple[str, int]) -> Outlook:
        """Remember the stranded workloads of a scan. If it found none, fill in those of a recent scan.

        A workload is stranded if it could not start a pod after the fence. It counts for `RESTART_GAP`
        seconds more, because its controller may be between two pods. ``key`` is the driver's UID and
        generation.
        """
        last = self._stranded.get(key, _Stranded())
        if outlook.stranded:
            last = _Stranded(outlook.stranded, self._now())
        self._stranded = {one: kept for one, kept in self._stranded.items() if one[0] != key[0]}
        if self._now() >= last.found_at + RESTART_GAP:
            return outlook
        self._stranded[key] = last
        return replace(outlook, stranded=last.effects)

    async def _write(self, name: str, uid: str, conditions: list[dict[str, Any]]) -> None:
        stored: Mapping[str, Any] = await self._client.request("GET", DRIVERS.item("", name))
        known, before = (stored.get("status") or {}).get("conditions") or (), history.stored(stored)
        timed = keep_times(conditions, known, format_time(time.time()))
        read = history.with_spec(stored)
        is_news = any(one not in known for one in timed)
        if not (is_news or read != before) or not self._leading():
            return
        status = {"conditions": timed, history.KEY_HISTORY: [one.as_json() for one in read]}
        await apply_status(self._client, DRIVERS, name, status, uid, FIELD_MANAGER)
