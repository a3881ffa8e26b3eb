"""The steps of a drain: check, announce, cordon, move or evict, and wait until no claim is left.

An allocator may not have seen the cordon yet, and its write may be under way. So all claims are listed again
when the cordon has settled, and whenever the known ones have left. A device is drained only if such a list
shows no holder. A claim that arrives even later has an allocator that ignores the cordon. Its pod is not
evicted, because the replacement could arrive in the same way.
"""

import asyncio
import time
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from sharing_affinity.commands.drain import holders, obstacles, outlook, rights
from sharing_affinity.commands.drain.announcement import tell
from sharing_affinity.commands.drain.cordons import announce
from sharing_affinity.commands.drain.evictor import Evictor
from sharing_affinity.commands.drain.holders import Holder, User
from sharing_affinity.commands.drain.jobs import job_warnings
from sharing_affinity.commands.drain.mover import Mover
from sharing_affinity.commands.drain.open_moves import OpenMoves
from sharing_affinity.commands.drain.outlook import Load
from sharing_affinity.commands.drain.targets import DeviceTarget, NodeTarget, Target
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import CLAIMS, PODS
from sharing_affinity.process.command_errors import FINDINGS, NO_ACCESS, CommandError

POLL: Final = 1.0
REPORT_AFTER: Final = 15.0
"""Seconds without progress after which the drain prints the pods and claims that it waits for."""


@dataclass(frozen=True, slots=True)
class Options:
    """The flags of a drain. ``dry_run`` is none, client or server. A ``timeout`` of None means no limit."""

    consent: obstacles.Consent
    dry_run: str
    grace_period: int
    timeout: float | None
    settle: float


@dataclass(slots=True)
class _Survey:
    """The state of a drain: the pods to evict, and messages on the holders that are leaving or stuck."""

    victims: list[User] = field(default_factory=list)
    awaited: list[str] = field(default_factory=list)
    obstacles: list[str] = field(default_factory=list)


async def drain_device(client: Client, load: Load, name: str, driver: str | None, options: Options) -> None:
    """Cordon the device ``POOL/DEVICE``, move or evict its pods, and wait until no claim holds it.

    The device stays cordoned. Raises `CommandError` if it is not empty in the end. A drain that is refused
    from the start changes nothing.
    """
    await _drain(client, load, *await DeviceTarget.find(client, name, driver), options)


async def drain_node(client: Client, load: Load, name: str, options: Options) -> None:
    """As `drain_device`, for all devices of a node that the operator allocates."""
    if (simulation := await outlook.whole_cluster(load)) is None:
        problem = "cannot read the nodes, pods and devices of the whole cluster, or the operator's Lease"
        raise CommandError(f"{problem}; nothing was changed; bind ClusterRole {rights.ROLE}", NO_ACCESS)
    target = NodeTarget(client, name, simulation)
    await _drain(client, load, target, await target.list_holders(), options)


async def _drain(client: Client, load: Load, target: Target, present: list[Holder], options: Options) -> None:
    if options.dry_run != "client":
        needed = [*target.rights(), ("get", CLAIMS, "")]
        for namespace in sorted({holder.claim.meta.namespace for holder in present}):
            needed += [("get", PODS, namespace), ("create", rights.EVICTIONS, namespace)]
        await rights.require(client, needed)
    present = await holders.with_users(client, present)
    for user in {user for holder in present for user in holder.users if not target.drains(user)}:
        if user.node == target.node:
            tell(f"warning: {user} of {user.controller} stays, as with kubectl drain --ignore-daemonsets")
    scope = Scope(deletes_empty_dirs=options.consent.delete_emptydir_data, must_leave=True)
    moves = OpenMoves(client, str(target), options.grace_period)
    planning = partial(outlook.read, client, load, target)
    mover = Mover(moves, partial(planning, scope))
    with_consent = Mover(moves, partial(planning, replace(scope, deletes_empty_dirs=True)))
    async with Client(client.login) as without_retries:
        evictor = Evictor(without_retries, str(target), options.grace_period)
        run = _Drain(client, target, options, mover, evictor, present)
        await run.check(with_consent)
        if not target.was_cordoned and options.dry_run != "client":
            await target.cordon(dry_run=options.dry_run == "server")
        announce(target, "already cordoned" if target.was_cordoned else "cordoned", options.dry_run)
        if options.dry_run != "none":
            await run.show_dry_run()
            announce(target, target.drained, options.dry_run)
            return
        try:
            await run.empty()
            announce(target, target.drained, options.dry_run)
            if target.next_step:
                tell(target.next_step)
        finally:
            await moves.undo_all()
            if run.cordoned:
                tell(f"the {target.kind} stays cordoned until you run `{target.uncordon_command}`")


class _Drain:
    def __init__(
        self,
        client: Client,
        target: Target,
        options: Options,
        mover: Mover,
        evictor: Evictor,
        present: list[Holder],
    ) -> None:
        self._client, self._target, self._options = client, target, options
        self._mover, self._evictor, self._present = mover, evictor, self._drained(present)
        self._first_users = {user.uid for holder in present for user in holder.users}
        self._timely = {holder.claim.meta.uid for holder in present}
        """The UIDs of the claims that got their device before all schedulers could have seen the cordon."""
        self._settled = False
        self._evicted: dict[str, User] = {}
        self.cordoned = True

    async def check(self, with_consent: Mover) -> None:
        """Say what will happen to each pod. Raises `CommandError` if the target would not become empty.

        A refused dry run still shows a plan: that of ``with_consent``, which may delete each emptyDir.
        """
        lines = await self._mover.foresee(self._users(), awaits_operator=self._options.dry_run == "none")
        survey = self._survey()
        if survey.obstacles:
            if self._options.dry_run != "none":
                await self._show_refused_plan(with_consent)
            raise self._unfinished("cannot be drained, so nothing was changed", survey.obstacles)
        for line in lines:
            print(line, flush=True)
        for user in survey.victims:
            if user.controller.startswith("DaemonSet "):
                tell(f"warning: the replacement of {user} needs another device on its node")
        for line in await job_warnings(self._client, survey.victims):
            tell(f"warning: {line}")

    async def _show_refused_plan(self, mover: Mover) -> None:
        if lines := await mover.foresee(self._users(), awaits_operator=False):
            tell("without the problems that are listed below, the drain would do this:")
            print("\n".join(lines), flush=True)
        for line in await job_warnings(self._client, self._users()):
            tell(f"warning: {line}")

    async def show_dry_run(self) -> None:
        """Print the evictions of a dry run. Raises `CommandError` if the target cannot be drained.

        The API server checks each eviction alone, so a PodDisruptionBudget may still refuse them together.
        """
        is_checked = self._options.dry_run == "server"
        for user in self._survey().victims:
            if is_checked:
                await self._evictor.evict(user, dry_run=True)
            else:
                print(f"evicting {user} (dry run)")
        problems = [*self._evictor.refused.values(), *self._evictor.failed.values()]
        if is_checked:
            problems += await self._mover.refusals()
        if problems:
            raise self._unfinished("cannot be drained now", problems)

    async def empty(self) -> None:
        try:
            async with asyncio.timeout(self._options.timeout):
                await self._until_empty()
        except TimeoutError:
            survey = self._survey()
            left = [*survey.obstacles, *survey.awaited] or ["the cordon has not settled yet; see --settle"]
            raise self._unfinished(f"is not drained after {self._options.timeout:g}s", left) from None

    async def _until_empty(self) -> None:
        settled_at = time.monotonic() + self._options.settle - self._target.cordon_age()
        reported, report_at = [""], time.monotonic()
        while True:
            await self._mover.advance(self._users())
            for user in filter(self._mover.allows_eviction, self._survey().victims):
                self._evicted[user.uid] = user
                await self._evictor.evict(user)
            await asyncio.sleep(POLL)
            if not await self._target.is_cordoned():
                self.cordoned = False
                raise CommandError(f"{self._target} was uncordoned during the drain", FINDINGS)
            await self._look(settled=time.monotonic() >= settled_at)
            for line in await self._mover.foresee(self._users(), awaits_operator=True):
                print(line, flush=True)
            survey = self._survey()
            if not self._mover.is_busy:
                if survey.obstacles and not survey.awaited:
                    raise self._unfinished("is not drained", survey.obstacles)
                if self._settled and not self._present:
                    return
            if (left := [*survey.obstacles, *survey.awaited]) != reported:
                reported, report_at = left, time.monotonic() + REPORT_AFTER
            elif left and time.monotonic() >= report_at:
                tell(_listing("still waiting", left))
                report_at = float("inf")

    async def _look(self, *, settled: bool) -> None:
        again = filter(self._target.has, await holders.read_again(self._client, self._present))
        present = self._drained(await holders.with_users(self._client, again))
        if settled and not (present and self._settled):
            present = self._drained(await holders.with_users(self._client, await self._target.list_holders()))
            if not self._settled:
                self._timely.update(holder.claim.meta.uid for holder in present)
        self._present, self._settled = present, settled
        staying = {user.uid for holder in self._present for user in holder.users}
        for uid in [uid for uid in self._evicted if uid not in staying]:
            print(f"{self._evicted.pop(uid)} has left the {self._target.kind}", flush=True)

    def _drained(self, found: Iterable[Holder]) -> list[Holder]:
        """Leave out the pods that may stay, and the claims that only such pods use."""
        kept = ((holder, tuple(filter(self._target.drains, holder.users))) for holder in found)
        return [replace(holder, users=users) for holder, users in kept if users or not holder.users]

    def _users(self) -> list[User]:
        """List the pods that have yet to be moved or evicted, without those that ignored the cordon."""
        pairs = ((user, holder) for holder in self._present for user in holder.users if not user.terminating)
        return list({user.uid: user for user, holder in pairs if not self._is_late(user, holder)}.values())

    def _survey(self) -> _Survey:
        survey = _Survey()
        objections: dict[User, list[str]] = {}
        for holder in self._present:
            survey.obstacles += (stays := list(obstacles.of_claim(holder)))
            if not stays and not holder.users:
                survey.awaited.append(obstacles.awaited(holder))
            for user in holder.users:
                objections.setdefault(user, []).extend(self._objections(user, holder))
        for user, reasons in objections.items():
            if user.terminating:
                survey.awaited.append(f"{user} is terminating")
            elif progress := self._mover.progress(user):
                survey.awaited.append(progress)
            elif reasons:
                survey.obstacles += dict.fromkeys(reasons)
            else:
                survey.victims.append(user)
                state = "is being evicted" if user.uid in self._evicted else "is evicted after the moves"
                survey.awaited.append(self._evictor.refused.get(user.uid, f"{user} {state}"))
        return survey

    def _is_late(self, user: User, holder: Holder) -> bool:
        return holder.claim.meta.uid not in self._timely and not self._target.is_tolerated(user, holder)

    def _objections(self, user: User, holder: Holder) -> list[str]:
        if problem := self._evictor.failed.get(user.uid) or self._mover.failure(user):
            return [problem]
        if self._is_late(user, holder):
            return [f"{user} got the device in spite of the cordon; check its scheduler, and drain again"]
        way_back, newcomer = self._target.way_back(user, holder), user.uid not in self._first_users
        return list(obstacles.of_pod(user, way_back, self._options.consent, newcomer=newcomer))

    def _unfinished(self, state: str, problems: Iterable[str]) -> CommandError:
        return CommandError(_listing(f"{self._target} {state}", problems), FINDINGS)


def _listing(title: str, lines: Iterable[str]) -> str:
    return "\n  ".join([f"{title}:", *lines])
