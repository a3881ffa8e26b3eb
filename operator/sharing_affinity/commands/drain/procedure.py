"""The steps of a drain: check rights and holders, cordon, evict, and wait until no claim holds the device.

An allocator may not have seen the cordon yet, and its write may be under way. So all claims are listed again
when the cordon has settled, and whenever the known ones have left. A device is drained only if such a list
shows no holder. A claim that arrives even later has an allocator that ignores the cordon. Its pod is not
evicted, because the replacement could arrive in the same way.
"""

import asyncio
import sys
import time
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.apps.jobs import Evicted, read_retries
from sharing_affinity.api.dra.cordons import DeviceName
from sharing_affinity.api.dra.taints import TaintRule
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.reader import Reader, parse_time
from sharing_affinity.commands.drain import holders, obstacles, rights
from sharing_affinity.commands.drain.cordons import Rules, announce
from sharing_affinity.commands.drain.evictor import Evictor
from sharing_affinity.commands.drain.holders import Holder, User
from sharing_affinity.kube import workloads
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import CLAIMS, PODS
from sharing_affinity.process.command_errors import FINDINGS, CommandError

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


async def drain(client: Client, name: str, driver: str | None, options: Options) -> None:
    """Cordon the device ``POOL/DEVICE``, evict its pods, and wait until no claim holds it.

    The device stays cordoned. Raises `CommandError` if it is not empty in the end. A drain that is refused
    from the start changes nothing.
    """
    rules = await Rules.read(client)
    device, present = await find(rules, name, driver)
    cordon = next(iter(rules.cordons(device)), None)
    if options.dry_run != "client":
        needed = [("get", rules.kind, ""), ("get", CLAIMS, "")]
        if cordon is None:
            needed.append(("create", rules.kind, ""))
        for namespace in sorted({holder.claim.meta.namespace for holder in present}):
            needed += [("get", PODS, namespace), ("create", rights.EVICTIONS, namespace)]
        await rights.require(client, needed)
    present = await holders.with_users(client, present)
    async with Client(client.login) as without_retries:
        run = _Drain(rules, device, options, Evictor(without_retries, options.grace_period), present)
        await run.check()
        state = "cordoned" if cordon is None else "already cordoned"
        if cordon is None and options.dry_run != "client":
            cordon = await rules.cordon(device, dry_run=options.dry_run == "server")
        announce(device, state, options.dry_run)
        if cordon is None or options.dry_run != "none":
            await run.show_dry_run()
            announce(device, "drained", options.dry_run)
            return
        try:
            await run.empty(cordon)
            announce(device, "drained", options.dry_run)
        finally:
            if run.cordoned:
                command = f"sharing-affinity uncordon device {device}"
                if driver:
                    command += f" --driver {driver}"
                print(f"the device stays cordoned until you run `{command}`", file=sys.stderr)


async def find(rules: Rules, name: str, driver: str | None) -> tuple[DeviceName, list[Holder]]:
    """Find a device and its holders, also if its driver no longer publishes it."""
    everywhere = await holders.list_all(rules.client)
    device = await rules.find_device(name, driver, (d for holder in everywhere for d in holder.devices))
    return device, [holder for holder in everywhere if device in holder.devices]


class _Drain:
    def __init__(
        self, rules: Rules, device: DeviceName, options: Options, evictor: Evictor, present: list[Holder]
    ) -> None:
        self._rules, self._client, self._device = rules, rules.client, device
        self._options, self._evictor, self._present = options, evictor, present
        self._first_users = {user.uid for holder in present for user in holder.users}
        self._timely = {holder.claim.meta.uid for holder in present}
        """The UIDs of the claims that got the device before all schedulers could have seen the cordon."""
        self._settled = False
        self._evicted: dict[str, User] = {}
        self.cordoned = True

    async def show_dry_run(self) -> None:
        """Print the evictions of a dry run. Raises `CommandError` if the device cannot be drained.

        The API server checks each eviction alone, so a PodDisruptionBudget may still refuse them together.
        """
        for user in self._survey().victims:
            if self._options.dry_run == "server":
                await self._evictor.evict(user, dry_run=True)
            else:
                print(f"evicting {user} (dry run)")
        if problems := [*self._evictor.refused.values(), *self._evictor.failed.values()]:
            raise self._unfinished("cannot be drained now", problems)

    async def empty(self, cordon: TaintRule) -> None:
        try:
            async with asyncio.timeout(self._options.timeout):
                await self._until_empty(cordon)
        except TimeoutError:
            survey = self._survey()
            left = [*survey.obstacles, *survey.awaited] or ["the cordon has not settled yet; see --settle"]
            raise self._unfinished(f"is not drained after {self._options.timeout:g}s", left) from None

    async def check(self) -> None:
        """Raise `CommandError` if the device would not become empty. Warn about DaemonSets and Jobs."""
        survey = self._survey()
        if survey.obstacles:
            raise self._unfinished("cannot be drained, so nothing was changed", survey.obstacles)
        for user in survey.victims:
            if user.controller.startswith("DaemonSet "):
                print(f"warning: the replacement of {user} needs another device on its node", file=sys.stderr)
        for line in await job_warnings(self._client, survey.victims):
            print(f"warning: {line}", file=sys.stderr)

    async def _until_empty(self, cordon: TaintRule) -> None:
        # Both times are in whole seconds.
        age = self._client.server_time - (parse_time(cordon.meta.created) or self._client.server_time) - 1
        settled_at = time.monotonic() + self._options.settle - max(age, 0)
        reported, report_at = [""], time.monotonic()
        while True:
            for user in self._survey().victims:
                self._evicted[user.uid] = user
                await self._evictor.evict(user)
            await asyncio.sleep(POLL)
            if not await self._rules.still_cordons(cordon):
                self.cordoned = False
                raise CommandError(f"device {self._device} was uncordoned during the drain", FINDINGS)
            await self._look(settled=time.monotonic() >= settled_at)
            survey = self._survey()
            if survey.obstacles and not survey.awaited:
                raise self._unfinished("is not drained", survey.obstacles)
            if self._settled and not self._present:
                return
            if (left := [*survey.obstacles, *survey.awaited]) != reported:
                reported, report_at = left, time.monotonic() + REPORT_AFTER
            elif left and time.monotonic() >= report_at:
                print(_listing("still waiting", left), file=sys.stderr)
                report_at = float("inf")

    async def _look(self, *, settled: bool) -> None:
        present = self._on_device(await holders.read_again(self._client, self._present))
        if settled and not (present and self._settled):
            present = self._on_device(await holders.list_all(self._client))
            if not self._settled:
                self._timely.update(holder.claim.meta.uid for holder in present)
        self._present, self._settled = await holders.with_users(self._client, present), settled
        staying = {user.uid for holder in self._present for user in holder.users}
        for uid in [uid for uid in self._evicted if uid not in staying]:
            print(f"{self._evicted.pop(uid)} has left the device", flush=True)

    def _on_device(self, found: Iterable[Holder]) -> list[Holder]:
        return [holder for holder in found if self._device in holder.devices]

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
            elif reasons:
                survey.obstacles += dict.fromkeys(reasons)
            else:
                survey.victims.append(user)
                survey.awaited.append(self._evictor.refused.get(user.uid, f"{user} is being evicted"))
        return survey

    def _objections(self, user: User, holder: Holder) -> list[str]:
        if user.uid in self._evictor.failed:
            return [self._evictor.failed[user.uid]]
        if holder.claim.meta.uid not in self._timely and not holder.tolerates_cordon:
            return [f"{user} got the device in spite of the cordon; check its scheduler, and drain again"]
        newcomer = user.uid not in self._first_users
        return list(obstacles.of_pod(user, holder, self._options.consent, newcomer=newcomer))

    def _unfinished(self, state: str, problems: Iterable[str]) -> CommandError:
        return CommandError(_listing(f"device {self._device} {state}", problems), FINDINGS)


def _listing(title: str, lines: Iterable[str]) -> str:
    return "\n  ".join([f"{title}:", *lines])


async def job_warnings(client: Client, victims: Iterable[User]) -> list[str]:
    """Return a warning for each Job that these evictions can make fail, or that cannot be read.

    The drain continues anyway, because a broken device has to be emptied.
    """
    jobs: dict[Ref, list[Evicted]] = {}
    for user in victims:
        kind, _, name = user.controller.partition(" ")
        if kind == "Job":
            jobs.setdefault(Ref(kind, user.namespace, name), []).append(Evicted(user.index_failures))
    answers, lines = await workloads.read(client, jobs), []
    for ref, pods in sorted(jobs.items()):
        risk = "" if answers.failed.get(ref) == 404 else "it cannot be read, so its retries are not known"
        with suppress(KeyError, BadObject):
            risk = read_retries(Reader.document_of(answers.found[ref], ref.kind)).risk(pods)
        if risk:
            lines.append(f"evicting {len(pods)} pod(s) can fail {ref}: {risk}")
    return lines
