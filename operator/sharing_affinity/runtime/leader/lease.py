"""Leader election with a Lease, so that only one replica writes allocations.

This is the protocol of client-go, because no library is sufficient: the asyncio elector of the official
client cannot create its Lease and still leads after the Lease has expired; kopf's peering can stop both
peers. `decide` is a pure function, and a thread acts on its result. The thread has its own event loop and
connections, so that a long list cannot delay a renewal.

The clocks of two machines are never compared. A standby measures with its own clock how long the Lease has
not *changed*. The holder measures from the moment *before* it sent the last successful renewal.

Three times make the writes exclusive. The deadline of a write is never after the renew deadline
(`Elector.budget`). The renew deadline is shorter than the lease. And no replica takes over before the whole
lease has passed without a change. A write that got no answer is settled by :mod:`lost_writes`, not by the
Lease.

If a virtual machine is paused, its clocks stop, and its leader continues as if no time had passed. Only the
server's clock shows the pause: `Elector.outlived` compares it with the time of the last renewal.

All replicas read the Lease all the time, and the leader changes it all the time. So the Lease is also the
first object to show that etcd was restored from a backup: its resourceVersion is lower than before.
"""

import asyncio
import contextlib
import datetime
import threading
from collections.abc import Callable
from dataclasses import dataclass, replace
from enum import Enum
from random import Random
from typing import Any

import structlog

from sharing_affinity.kube.client import AccessError, Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError, RestoredError
from sharing_affinity.kube.kinds import LEASES
from sharing_affinity.process.clock import elapsed, micro_time

log = structlog.get_logger("lease")


@dataclass(frozen=True, slots=True)
class Timing:
    """The times of leader election, in seconds. The defaults are those of client-go.

    ``renew`` must be shorter than ``duration``, and ``retry`` shorter than ``renew``.
    """

    duration: float = 15.0
    renew: float = 10.0
    retry: float = 2.0

    def __post_init__(self) -> None:
        if not 0 < self.retry < self.renew < self.duration:
            raise ValueError("lease times must satisfy 0 < retry period < renew deadline < lease duration")


@dataclass(frozen=True, slots=True)
class Seen:
    """The state of the Lease as last read.

    ``since`` is the local time at which this version was first seen.
    """

    resource_version: str
    holder: str
    duration: float
    transitions: int
    since: float


class Act(Enum):
    """What a replica does next with the Lease in leader election: create, take or renew it, or wait."""

    CREATE = "create"
    TAKE = "take"
    RENEW = "renew"
    WAIT = "wait"


def decide(identity: str, seen: Seen | None, now: float) -> Act:
    """Return the next action of the candidate ``identity``. ``seen`` is None if the Lease does not exist."""
    if seen is None:
        return Act.CREATE
    if seen.holder == identity:
        return Act.RENEW
    if not seen.holder or now - seen.since > seen.duration:
        return Act.TAKE
    return Act.WAIT


def observe(before: Seen | None, lease: dict[str, Any], now: float) -> Seen:
    """Return the state of the Lease as read at ``now``, or ``before`` if the Lease has not changed."""
    version = lease["metadata"]["resourceVersion"]
    if before is not None and before.resource_version == version:
        return before
    spec = lease.get("spec") or {}
    return Seen(
        resource_version=version,
        holder=spec.get("holderIdentity") or "",
        duration=float(spec.get("leaseDurationSeconds") or 15),
        transitions=int(spec.get("leaseTransitions") or 0),
        since=now,
    )


def missing(identity: str, before: Seen | None, now: float) -> Seen | None:
    """Return the state to assume for a Lease that was not found, or None if it may be created at once.

    If another replica held it ``before``, that replica may not know of the deletion yet. So it still counts
    as the holder, and its lease runs from the time at which the Lease was first found missing.
    """
    if before is None or before.holder in ("", identity):
        return None
    return before if not before.resource_version else replace(before, resource_version="", since=now)


def spec(
    act: Act, identity: str, seen: Seen | None, timing: Timing, wall: datetime.datetime, acquired: str
) -> dict[str, Any]:
    """Return the Lease spec to write for ``act``. ``wall`` only fills the informational timestamps."""
    stamp = micro_time(wall)
    transitions = seen.transitions if seen is not None else 0
    return {
        "holderIdentity": identity,
        # Rounded up, so that a standby never waits for less than the holder's time.
        "leaseDurationSeconds": int(-(-timing.duration // 1)),
        "acquireTime": acquired if act is Act.RENEW else stamp,
        "renewTime": stamp,
        "leaseTransitions": transitions + (1 if act is Act.TAKE else 0),
    }


class Elector:
    """Acquires and renews the Lease, in a thread of its own.

    The thread calls ``changed`` when leadership begins or ends. It calls ``restored`` once, if the Lease
    shows that the API server went back to an earlier state, and then stops. `leading`, `budget`, `renewed`
    and `outlived` can be read from any thread. ``identity`` must be unique for each process, so that a
    restarted process is not taken for its predecessor. Each renewal writes the ``annotations``.
    """

    def __init__(
        self,
        connect: Callable[[], Client],
        *,
        namespace: str,
        name: str,
        identity: str,
        timing: Timing,
        changed: Callable[[], None] = lambda: None,
        restored: Callable[[RestoredError], None] = lambda error: None,
        annotations: Callable[[], dict[str, str]] = dict,
        random: Random,
        clock: Callable[[], float] = elapsed,
    ) -> None:
        self.identity, self.timing = identity, timing
        self.problem = ""
        self.holder = ""
        #: How often this process has become the leader. A decision of an earlier term is void.
        self.term = 0
        #: When this process last became the leader, by ``clock``. No other replica has led since.
        self.since = 0.0
        self._connect, self._changed, self._restored = connect, changed, restored
        self._namespace, self._name, self._annotations = namespace, name, annotations
        self._clock, self._random = clock, random
        self._renewed: float | None = None
        self._renewed_at_server = 0.0
        self._newest = 0
        self._reported_leading = False
        self._looked = threading.Event()
        self._stop = threading.Event()
        self._wake: Callable[[], object] = lambda: None
        self._release = threading.Event()
        self._thread = threading.Thread(target=self._main, name="lease", daemon=True)

    @property
    def leading(self) -> bool:
        """Whether this process certainly holds the lease and may write."""
        # Until ``changed`` was called, `term` is that of an earlier leadership.
        return self._reported_leading and self.budget() > 0

    def budget(self) -> float:
        """Return the seconds left until the renew deadline. At 0 or less, nothing may be written."""
        renewed = self._renewed
        return 0.0 if renewed is None else renewed + self.timing.renew - self._clock()

    @property
    def renewed(self) -> float:
        """When the last successful renewal was sent, or -inf if this process does not hold the Lease."""
        renewed = self._renewed
        return float("-inf") if renewed is None else renewed

    def outlived(self, server_time: float) -> bool:
        """Return whether the renew deadline has passed at ``server_time``, regardless of the local clock."""
        # The server's time has whole seconds.
        return server_time - self._renewed_at_server >= self.timing.renew + 1.0

    def start(self) -> None:
        """Start the thread that acquires and renews the Lease."""
        self._thread.start()

    def looked(self, within: float) -> None:
        """Wait until the Lease has been read once, for at most ``within`` seconds."""
        self._looked.wait(within)

    def stop(self, *, release: bool) -> None:
        """Stop leader election. With ``release``, release the Lease so that a standby can take over at once.

        Blocks for a few seconds.

        Call this only when no write is in progress.
        """
        if release:
            self._release.set()
        self._stop.set()
        self._wake()
        if self._thread.is_alive():
            self._thread.join(self.timing.renew)

    def _main(self) -> None:
        asyncio.run(self._campaign())

    async def _campaign(self) -> None:
        loop, woken = asyncio.get_running_loop(), asyncio.Event()
        self._wake = lambda: loop.call_soon_threadsafe(woken.set)
        seen: Seen | None = None
        acquired = micro_time(_wall())
        async with self._connect() as client:
            while not self._stop.is_set():
                try:
                    seen, acquired = await self._round(client, seen, acquired)
                    self.problem = ""
                except (AccessError, ApiError, NoAnswerError) as error:
                    if str(error) != self.problem:
                        log.warning("lease", problem=str(error))
                    self.problem = str(error)
                except RestoredError as error:
                    self._renewed = None
                    self._report_leadership()
                    self._restored(error)
                    await woken.wait()
                self._report_leadership()
                self._looked.set()
                pause = self.timing.retry * (1 + 0.2 * self._random.random())
                if self._renewed is not None:
                    # Wake up in time to report that the lease has expired.
                    pause = min(pause, max(0.01, self.budget()))
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(pause):
                        await woken.wait()
            self._renewed = None
            self._report_leadership()
            if self._release.is_set() and seen is not None and seen.holder == self.identity:
                await self._give_up(client, seen, acquired)
        self._wake = lambda: None

    async def _round(self, client: Client, seen: Seen | None, acquired: str) -> tuple[Seen | None, str]:
        path = LEASES.item(self._namespace, self._name)
        holding = self._renewed is not None
        # A holder can wait for the rest of its renew deadline. A standby has to read again soon.
        timeout = max(0.2, self.budget()) if holding else self.timing.renew
        timeout = min(timeout, self.timing.renew)
        try:
            lease = await client.request("GET", path, within=timeout)
        except ApiError as error:
            if error.status != 404:
                raise
            lease = None
        now, server_time = self._clock(), client.server_time
        seen = missing(self.identity, seen, now) if lease is None else self._observe(seen, lease, now)
        self.holder = "" if seen is None else seen.holder
        act = decide(self.identity, seen, now)
        if act is Act.WAIT:
            self._renewed = None
            return seen, acquired
        if holding and (lease is None or act is not Act.RENEW):
            # The Lease was deleted or taken. Stop leading now, and campaign again in the next round.
            self._renewed = None
            return seen, acquired
        wanted = spec(act, self.identity, seen, self.timing, _wall(), acquired)
        sent = self._clock()
        if lease is None:
            body = {
                "apiVersion": LEASES.group_version,
                "kind": LEASES.kind,
                "metadata": {
                    "name": self._name,
                    "namespace": self._namespace,
                    "annotations": self._annotations(),
                },
                "spec": wanted,
            }
            written = await client.request("POST", path.rpartition("/")[0], body=body, within=timeout)
        else:
            lease["metadata"].setdefault("annotations", {}).update(self._annotations())
            written = await client.request("PUT", path, body={**lease, "spec": wanted}, within=timeout)
        seen = self._observe(seen, written, self._clock())
        self.holder = self.identity
        if holding and self.budget() <= 0:
            # No other replica has led, but writes may have been given up. A new term settles them.
            self._report_leadership()
        self._renewed, self._renewed_at_server = sent, server_time
        return seen, wanted["acquireTime"]

    def _observe(self, before: Seen | None, lease: dict[str, Any], now: float) -> Seen:
        version = int(lease["metadata"]["resourceVersion"])
        if version < self._newest:
            raise RestoredError(f"Lease {self._name} has resourceVersion {version}, it had {self._newest}")
        self._newest = version
        return observe(before, lease, now)

    async def _give_up(self, client: Client, seen: Seen, acquired: str) -> None:
        path = LEASES.item(self._namespace, self._name)
        try:
            lease = await client.request("GET", path, within=2.0)
            if (lease.get("spec") or {}).get("holderIdentity") != self.identity:
                return
            wanted = spec(Act.RENEW, "", seen, self.timing, _wall(), acquired)
            wanted["leaseDurationSeconds"] = 1
            await client.request("PUT", path, body={**lease, "spec": wanted}, within=2.0)
            log.info("lease released")
        except (ApiError, NoAnswerError) as error:
            log.warning("lease not released", problem=str(error))

    def _report_leadership(self) -> None:
        leading = self.budget() > 0
        if not leading:
            self._renewed = None
        if leading != self._reported_leading:
            if leading:
                self.term, self.since = self.term + 1, self._clock()
            self._reported_leading = leading
            log.info("leading" if leading else "not leading", identity=self.identity, holder=self.holder)
            self._changed()


def _wall() -> datetime.datetime:
    return datetime.datetime.now(datetime.UTC)
