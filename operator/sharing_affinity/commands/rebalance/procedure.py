"""Carries out one round of a plan, and plans again, until no move helps.

Replacements get their nodes one after the other, as the plan has foreseen them. They then start side by side.
A workload of which a move fails is left alone for the rest of the run.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.reasons import READY, DriverReason
from sharing_affinity.commands.rebalance.replacement import (
    JSON,
    SCHEDULING,
    FailedError,
    OverQuotaError,
    Replacement,
    open_moves,
    polls,
)
from sharing_affinity.engine.features.rebalancing.movers import Scope
from sharing_affinity.engine.features.rebalancing.planner import Counts, Move, Plan
from sharing_affinity.engine.workloads.reader import references
from sharing_affinity.kube import snapshot, workloads
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import DRIVERS
from sharing_affinity.process.command_errors import FINDINGS, CommandError
from sharing_affinity.simulator import foresight, offline
from sharing_affinity.simulator.simulation import Simulation

AT_ONCE: Final = 25
"""The most pods that start side by side."""

Load = Callable[[], Awaitable[Simulation]]


class _Begun(NamedTuple):
    """``move`` is None if an earlier run has begun it."""

    replacement: Replacement
    new: list[Pod]
    move: Move | None


def plan(simulation: Simulation, scope: Scope, most: float = inf) -> Plan:
    """Plan after the pending pods that fit have their devices."""
    foresight.check_stored(simulation)
    offline.settle(simulation)
    return simulation.engine.plan_rebalancing(simulation.now, scope, most)


async def read_workloads(client: Client, simulation: Simulation, scope: Scope) -> None:
    """Read the controllers and templates of the pods that share a device."""
    engine, objects = simulation.engine, simulation.engine.workloads.objects
    uses = engine.device_uses(pool for pool in engine.affinity_pools() if scope.driver in ("", pool[0]))
    holds = (hold for use in uses if len(use.occupancy.holds) > 1 for hold in use.occupancy.holds)
    keys = (key for hold in holds for key in simulation.users.get((hold.namespace, hold.claim), ()))
    refs = {ref for key in keys for ref in references(simulation.every_pod[key])}
    objects.note(await workloads.read(client, refs - objects.views.keys()), inf)


class Run:
    """``tell`` gets a line for each step. ``timeout`` is the time in which a new pod has to be available."""

    def __init__(
        self, client: Client, load: Load, scope: Scope, timeout: float, tell: Callable[[str], None]
    ) -> None:
        self._client, self._load, self._scope, self._timeout, self._tell = client, load, scope, timeout, tell
        self._done: list[Move] = []
        self._expected = 0
        self._before: Counts | None = None

    async def until_balanced(self, most: float) -> Plan:
        """Return what was done. Raises `CommandError`, `ApiError` and `NoAnswerError`."""
        await self._until_adopted()
        first = latest = await self._plan(most)
        self._expected = len(self._done) + len(first.moves)
        while latest.rounds:
            moves = latest.rounds[0][:AT_ONCE]
            await self._finish([one for move in moves if (one := await self._begin(move))])
            latest = await self._plan(min(most, len(self._done) + AT_ONCE))
        return Plan([self._done], latest.stays, self._before or first.before, latest.after)

    async def _until_adopted(self) -> None:
        """Wait while the operator takes over the devices of a driver. It would refuse each replacement."""
        told: set[str] = set()
        async for _ in polls(SCHEDULING):
            drivers = (await snapshot.get(self._client, DRIVERS.path) or {}).get("items") or ()
            names = {raw["metadata"]["name"] for raw in drivers if _is_settling(raw)}
            if not (names := {name for name in names if self._scope.driver in ("", name)}):
                return
            for name in sorted(names - told):
                self._tell(f"waiting for SharingAffinityDriver {name} to be Ready")
            told |= names

    async def _plan(self, most: float) -> Plan:
        """Finish the open moves, and plan the next ones. ``most`` includes those that are done."""
        while released := await open_moves(self._client, self._scope.namespace):
            resumed = [Replacement.resumed(self._client, raw) for raw in released]
            for one in resumed:
                self._tell(f"resuming the move of pod {_named(one.old)}")
            await self._finish([begun for one in resumed if (begun := await self._until_bound(one, None))])
        async for _ in polls(SCHEDULING):
            if not (outage := (simulation := await self._load()).outage):
                await read_workloads(self._client, simulation, self._scope)
                return plan(simulation, self._scope, most - len(self._done))
        assert outage is not None
        raise CommandError(f"{outage.sentence}; no pod is moved meanwhile", FINDINGS)

    async def _begin(self, move: Move) -> _Begun | None:
        replacement = Replacement.of(self._client, move.pod)
        try:
            await replacement.begin(overlaps=move.overlaps)
        except FailedError as error:
            await self._fail(replacement, error)
            return None
        self._tell(f"{'starting a replacement for' if move.overlaps else 'evicted'} pod {_named(move.pod)}")
        return await self._until_bound(replacement, move)

    async def _until_bound(self, replacement: Replacement, move: Move | None) -> _Begun | None:
        try:
            return _Begun(replacement, await replacement.until_bound(overlaps=_overlaps(move)), move)
        except FailedError as error:
            await self._fail(replacement, error)
            return None

    async def _finish(self, begun: list[_Begun]) -> None:
        if begun:
            simulation = await self._load()
            await asyncio.gather(*(self._finish_one(simulation, *one) for one in begun))
            if not self._expected and not self._before:  # these moves come before the first plan
                self._before = plan(simulation, self._scope, 0).before

    async def _finish_one(
        self, simulation: Simulation, replacement: Replacement, new: list[Pod], move: Move | None
    ) -> None:
        old, overlaps = replacement.old, _overlaps(move)
        made = ((pod, simulation.engine.move_if_better(old, pod, move)) for pod in new)
        pod, better = next((one for one in made if one[1]), (new[0], None))
        try:
            if better or not overlaps:  # an evicted pod has no way back
                await replacement.finish(pod, self._timeout, overlaps=overlaps)
            if not better:
                raise FailedError("a replacement got no better device")
        except FailedError as error:
            await self._fail(replacement, error)
            return
        self._done.append(better)
        count = f"{len(self._done)} of {max(self._expected, len(self._done))}"
        self._tell(f"pod {_named(pod)} has replaced {old.meta.name}, on {names_of(better.target)} ({count})")

    async def _fail(self, replacement: Replacement, error: FailedError) -> None:
        self._tell(f"giving up on pod {_named(replacement.old)}: {error}")
        if isinstance(error, OverQuotaError):
            self._scope.over_quota.add(replacement.workload)
        else:
            self._scope.failed[replacement.workload] = f"a move of its workload failed: {error}"
        await replacement.undo()


def names_of(devices: Iterable[DeviceId]) -> str:
    return ",".join(f"{pool}/{name}" for _, pool, name in devices)


def _is_settling(driver: JSON) -> bool:
    """Check whether a SharingAffinityDriver has no condition Ready yet, or is about to become Ready."""
    conditions = (driver.get("status") or {}).get("conditions") or ()
    temporary = (DriverReason.SETTLING, DriverReason.RULE_MISSING)
    return all(one.get("reason") in temporary for one in conditions if one["type"] == READY)


def _overlaps(move: Move | None) -> bool:
    return move is None or move.overlaps


def _named(pod: Pod) -> str:
    return "/".join(pod.key)
