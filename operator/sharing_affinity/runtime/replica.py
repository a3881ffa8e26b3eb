"""One running operator process, from the first list to the release of its Lease.

kopf or a test calls `start` and `stop`, and waits for `failed`. Probes start first, so that a slow start is
visible. Then comes leader election, because a leader does not have to repeat a list that was made after its
election. Watches and controller follow. `stop` goes in reverse order, and releases the lease only after the
last write has ended.

After a restore of etcd, the operator restarts, because its outdated memory would cause double allocations.
The watches detect the restore. The UID of `kube-system` would not show it, because a restore keeps that.
"""

import asyncio
import contextlib
import datetime
import gc
import os
import socket
import time
import uuid
from collections.abc import AsyncIterator, Coroutine
from pathlib import Path
from random import Random
from typing import Any, Final

import structlog

from sharing_affinity import __version__
from sharing_affinity.api.kubernetes_version import version_of_server
from sharing_affinity.engine import Engine
from sharing_affinity.engine.types import uses_evictions
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import RestoredError
from sharing_affinity.kube.kinds import CLAIMS, FEEDS, NODE_GROUPS, TAINT_RULES, Kind
from sharing_affinity.kube.reflector import Reflector
from sharing_affinity.kubeconfig.login import Login
from sharing_affinity.process import clock, memory
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.process.probes import PrivateMetrics, Probes
from sharing_affinity.runtime import (
    audit,
    deletion_costs,
    ended_pods,
    kept_nodes,
    mixed_keys,
    plan_rights,
    preflight,
    record_policy,
    server_version,
    workload_reads,
)
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.extended_templates import ExtendedTemplates
from sharing_affinity.runtime.leader import leader_report
from sharing_affinity.runtime.leader.lease import Elector
from sharing_affinity.runtime.moves.leader import Moves
from sharing_affinity.runtime.reporting.conditions import PodConditions
from sharing_affinity.runtime.reporting.driver_conditions import DriverConditions
from sharing_affinity.runtime.reporting.events import Recorder
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.runtime.reporting.views import Views
from sharing_affinity.runtime.scaling.placeholder_writes import PlaceholderWrites
from sharing_affinity.runtime.scaling.planning import Planning
from sharing_affinity.runtime.scaling.reconciler import NodeGroups, Surroundings
from sharing_affinity.runtime.settings import Settings
from sharing_affinity.runtime.writes.claims_client import ClaimsClient
from sharing_affinity.runtime.writes.policy_parameter import PolicyParameter
from sharing_affinity.runtime.writes.writer import Writer

FIRST_LOOK: Final = 1.0
"""Maximum seconds to wait at the start until the Lease has been read."""

log = structlog.get_logger("replica")


def tune_collector() -> None:
    """Tune Python's garbage collector to collect young objects in small steps, and old objects rarely.

    With ten thousand claims, a full collection blocks the event loop for a quarter of a second.
    """
    gc.set_threshold(10_000, 10, 1000)


def unique_identity() -> str:
    """Return a holder identity for the Lease that is unique to this process, also across restarts."""
    return f"{socket.gethostname()[:60]}_{os.getpid()}_{uuid.uuid4().hex[:12]}"


class Alone:
    """Replaces leader election if it is switched off: this replica always leads."""

    leading = True
    term = 1
    since = 0.0
    renewed = float("inf")

    def budget(self) -> float:
        """Return a long time limit for writes, because no Lease limits them."""
        return 3600.0

    def outlived(self, server_time: float) -> bool:
        """Return False: without leader election, no Lease can expire."""
        return False

    def start(self) -> None: ...

    def looked(self, within: float) -> None:
        """Return at once: without leader election, there is no Lease to read."""

    def stop(self, *, release: bool) -> None: ...


class Replica:
    """One operator process: its watches, control loop, leader election and background tasks.

    Create this object inside the event loop that runs it.
    """

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.metrics = Metrics()
        self.failed: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.failed.add_done_callback(_explain)
        self._tasks: list[asyncio.Task[Any]] = []
        self.identity = identity = settings.identity or unique_identity()
        random = Random()
        self.login = Login(settings.kubeconfig, settings.context, settings.impersonation)
        self.client = Client(self.login, role=lambda: self.elector.leading and self.elector.term)
        loop = asyncio.get_running_loop()
        self.elector: Elector | Alone
        if settings.leader_elect:
            self.elector = Elector(
                lambda: Client(Login(settings.kubeconfig, settings.context, settings.impersonation)),
                namespace=settings.namespace,
                name=settings.lease_name,
                identity=identity,
                timing=settings.lease,
                changed=lambda: _ignore(loop.call_soon_threadsafe(self._lead_changed)),
                restored=lambda error: _ignore(loop.call_soon_threadsafe(self._fail, error)),
                annotations=lambda: leader_report.encode(
                    identity, settings.engine, self._obstacles(), self._forbidden(), self.metrics.repacked
                ),
                random=random,
            )
        else:
            self.elector = Alone()
        self.feeds: list[Reflector] = []
        self.held_back: dict[str, str] = {}
        """The reason for each held-back adoption, by SharingAffinityDriver UID. kopf's thread writes this."""
        self._missing_rights: set[str] = set()
        self.claims = ClaimsClient(self.login, lease=self.elector, feeds=self.feeds, failed=self.failed)
        self._pacer = pacer = Pacer(settings.qps, settings.burst)
        self._views_pacer = views_pacer = self._spare_pacer()
        self.recorder = Recorder(
            self.client,
            pacer=views_pacer,
            identity=identity,
            namespace="default",  # the API server takes Events about cluster-scoped objects only there
            clock=time.monotonic,
            wall=_now,
            new_id=lambda: uuid.uuid4().hex,
            dropped=self.metrics.events_dropped.inc,
        )
        self.conditions = PodConditions(
            self.client,
            pacer=views_pacer,
            clock=time.monotonic,
            wall=_now,
            leading=lambda: self.elector.leading,
            enabled=settings.pod_conditions,
        )
        self.views = Views(self.client, pacer=views_pacer, wall=_now, leading=lambda: self.elector.leading)
        self._engine = Engine(settings.engine)
        self._engine.workload_objects.on_demand = True
        self.controller = Controller(
            self._engine,
            writer=Writer(
                self.claims,
                budget=self.elector.budget,
                pacer=pacer,
                new_id=lambda: uuid.uuid4().hex,
                random=random,
                concurrency=settings.concurrency,
                timeout=settings.write_timeout,
            ),
            lead=self.elector,
            recorder=self.recorder,
            conditions=self.conditions,
            views=self.views,
            metrics=self.metrics,
            wall=clock.epoch_clock(),
        )
        self.node_groups = NodeGroups(
            Surroundings(
                self.client,
                self.controller,
                self.elector,
                Planning(
                    self.controller, self.metrics, self.has_node_groups, settings.placeholders.namespace
                ),
                PlaceholderWrites(
                    self.client, settings.placeholders, lambda: self.elector.leading, self.controller.now
                ),
                self.recorder,
                self.metrics,
            )
        )
        self.probes = (
            Probes(
                settings.http,
                unhealthy=self.unhealthy,
                unready=self.controller.blind,
                registry=self.metrics.registry,
                private=PrivateMetrics(
                    "/metrics/namespaces", self.metrics.namespace_registry, Path(settings.metrics_token_file)
                ),
            )
            if settings.http
            else None
        )

    def _spare_pacer(self) -> Pacer:
        """Return a small rate limiter for low-priority requests. Writes to claims go first."""
        return Pacer(max(1.0, self.settings.qps / 10), max(5, self.settings.burst // 10), first=self._pacer)

    def _lead_changed(self) -> None:
        self.controller.poke()

    def _obstacles(self) -> list[str]:
        """Return the reasons why this replica does not allocate, for its report in the Lease.

        The elector's thread calls this.
        """
        return self.controller.obstacles() if self.elector.leading else ["it is just taking over"]

    def _forbidden(self) -> list[str]:
        reads = [f"{verb} {feed.kind.resource}" for feed in self.feeds if (verb := feed.status.forbidden)]
        return [*reads, *sorted(self._missing_rights)]

    def feed(self, kind: Kind) -> Reflector:
        """Return the watch of a kind, regardless of its API version."""
        return next(feed for feed in self.feeds if feed.kind.kind == kind.kind)

    def has_node_groups(self) -> bool:
        return len(self.feed(NODE_GROUPS).known) > 0

    def rules_fence(self) -> bool:
        """Return whether DeviceTaintRules can keep kube-scheduler from allocating devices in this cluster."""
        rules = self.feed(TAINT_RULES)
        return rules.status.served and (rules.kind == TAINT_RULES or self.settings.engine.rule_fences)

    def unhealthy(self) -> list[str]:
        """Return the reasons why this process should be restarted. The list is empty if it is healthy."""
        problems = []
        turned = time.monotonic() - self.controller.turned_at
        if turned > self.settings.hung_after:
            problems.append(f"the controller has not taken a turn for {turned:.0f} s")
        # An upgrade of Kubernetes replaces a beta version. The next process finds the new one.
        problems += [
            f"{feed.kind.kind}: the API server no longer has {feed.kind.group_version}"
            for feed in self.feeds
            if feed.kind not in FEEDS and not feed.status.served
        ]
        # If only some watches are interrupted, this process is at fault. If all are, the server is.
        heard = [feed.age() <= feed.stale_after for feed in self.feeds if feed.status.served]
        if any(heard):
            problems += [
                f"{feed.kind.kind}: blind for {feed.age():.0f} s"
                for feed in self.feeds
                if feed.status.served and 3 * feed.stale_after < feed.age() < float("inf")
            ]
        return problems

    async def start(self) -> None:
        """Check the API server, then start probes, leader election, watches and all background tasks.

        Raises the errors of `preflight.check`, and OSError if the port is in use.
        """
        # The client is closed here, because nobody calls `stop` after a failed start. It reopens by itself.
        async with self.client:
            version, kinds = await preflight.check(self.client, self.settings.namespace)
            await record_policy.check(self.client, self.settings.namespace)
        kubernetes = version_of_server({"gitVersion": version})
        self._engine.follow(kubernetes)  # its thread does not run yet
        log.info("starting", version=__version__, server=version, namespace=self.settings.namespace)
        for kind in kinds:
            feed = Reflector(
                self.client,
                kind,
                self.controller.deliver,
                random=Random(),
                silence=self.settings.watch_silence,
                stale_after=self.settings.stale_after,
            )
            self.feeds.append(feed)
            self.controller.add_feed(feed)
        tune_collector()
        if self.probes is not None:
            await self.probes.start()
            log.info("probes", port=self.probes.port)
        self.elector.start()
        await asyncio.to_thread(self.elector.looked, FIRST_LOOK)
        for feed in self.feeds:
            self._run(feed.run(), f"feed {feed.kind.kind}")
        self._run(self.controller.run(), "controller")
        self._run(self.controller.lost_writes.run(), "lost writes")
        self._run(server_version.follow(self.client, self.controller, kubernetes), "server version")
        if uses_evictions(self.settings.engine):
            self._run(
                plan_rights.follow(self.client, plan_rights.EVICTION, self._missing_rights), "eviction right"
            )
        if self.settings.engine.move_pods:
            self._run(plan_rights.follow(self.client, plan_rights.MOVES, self._missing_rights), "move rights")
        if self.settings.engine.repack:
            self._run(
                plan_rights.follow(self.client, plan_rights.WORKLOADS, self._missing_rights),
                "workload rights",
            )
        pacer = Pacer(self.settings.qps / 2, self.settings.burst)
        self._run(workload_reads.run(self.client, self.controller, pacer, self.metrics), "workloads")
        self._run(deletion_costs.run(self.client, self.controller, self._views_pacer), "deletion costs")
        self._run(
            ended_pods.run(self.client, self.controller, self.elector, self._spare_pacer()), "ended pods"
        )
        self._run(
            kept_nodes.run(self.client, self.controller, self.elector, self._spare_pacer()), "kept nodes"
        )
        self._run(self.recorder.run(), "events")
        self._run(self.views.run(), "views")
        self._run(self.conditions.run(), "conditions")
        parameter = PolicyParameter(
            self.client,
            ask=self.controller.ask,
            blind=self.controller.blind,
            leading=lambda: self.elector.leading,
            now=self.controller.now,
            self_tainting=self.settings.self_tainting_drivers,
            revisions=self.controller.revisions,
        )
        self._run(parameter.run(), "policy parameter")
        drivers = DriverConditions(
            self.client,
            pacer=self._views_pacer,
            ask=self.controller.ask_later,
            blind=self.controller.blind,
            leading=lambda: self.elector.leading,
            rules_served=self.rules_fence,
            failing=self.metrics.failing_drivers.set,
            mixed=self.metrics.with_mixed_pods.show,
            held_back=self.held_back,
            now=self.controller.now,
            wall=_now,
            revisions=self.controller.revisions,
        )
        self._run(drivers.run(), "driver conditions")
        self._run(self.node_groups.run(), "node groups")
        templates = ExtendedTemplates(
            self.client, self.controller, self.elector, self.settings.audit_interval
        )
        self._run(templates.run(), "templates")
        self._run(mixed_keys.run(self.controller, self.elector, self.metrics), "mixed keys")
        move_pods = self.settings.engine.move_pods
        moves = Moves(self.client, self.controller, self.elector, self.metrics, move_pods=move_pods)
        self._run(moves.run(), "moves")
        self._run(self._settle_memory(), "memory")
        self._run(
            audit.run(
                self.client,
                self.feed(CLAIMS),
                self.controller,
                self.metrics,
                interval=self.settings.audit_interval,
                strict=self.settings.strict_audit,
            ),
            "audit",
        )

    async def stop(self) -> None:
        """Stop deciding, wait for writes in progress, write the remaining Events, and release the lease.

        Every step has a time limit, and none prevents the next one.
        """
        drained = False
        async with self._step("writes", self.settings.drain + 1.0):
            drained = await self.controller.stop(self.settings.drain)
        async with self._step("events", 2.0):
            await self.recorder.flush(1.0)
        # While a write is in progress the lease is kept, because the next leader could be faster than the
        # write.
        async with self._step("lease", self.settings.lease.renew + 1.0):
            await asyncio.to_thread(self.elector.stop, release=drained)
        async with self._step("tasks", 3.0):
            for task in self._tasks:
                task.cancel()
            await asyncio.wait(self._tasks)
        if self.probes is not None:
            async with self._step("probes", 3.0):
                await self.probes.stop()
        async with self._step("connections", 2.0):
            await self.client.close()
            await self.claims.close()
        log.info("stopped")

    @contextlib.asynccontextmanager
    async def _step(self, what: str, seconds: float) -> AsyncIterator[None]:
        try:
            async with asyncio.timeout(seconds):
                yield
        except TimeoutError:
            log.warning("stopping takes too long", step=what, seconds=seconds)
        except Exception:
            log.exception("stopping failed", step=what)

    def _run(self, work: Coroutine[Any, Any, Any], name: str) -> None:
        task = asyncio.create_task(work, name=name)
        self._tasks.append(task)
        task.add_done_callback(self._ended)

    def _ended(self, task: asyncio.Task[Any]) -> None:
        if task.cancelled() or self.failed.done():
            return
        error = task.exception()
        if error is not None:
            if not isinstance(error, RestoredError):
                log.error("task failed", task=task.get_name(), exc_info=error)
            self.failed.set_exception(error)
        else:
            log.error("task ended", task=task.get_name())
            self.failed.set_exception(RuntimeError(f"{task.get_name()} ended"))

    def _fail(self, error: BaseException) -> None:
        if not self.failed.done():
            self.failed.set_exception(error)

    async def _settle_memory(self) -> None:
        """Pause garbage collection until all watches have listed, then exempt their objects from it.

        A collection during the lists would block the event loop for a quarter of a second. Afterwards, and
        until cancelled, run a full collection whenever the process has grown.
        """
        gc.disable()
        try:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(60.0):
                    while not all(feed.synced for feed in self.feeds):  # noqa: ASYNC110 - few, once
                        await asyncio.sleep(0.1)
        finally:
            gc.freeze()
            gc.enable()
        await memory.collect_garbage(lambda: sum(len(f.known) for f in self.feeds if f.kind.kind == "Pod"))


def _explain(failed: asyncio.Future[None]) -> None:
    if isinstance(error := failed.exception(), RestoredError):
        log.error("restarting", problem=str(error))


def _now() -> datetime.datetime:
    return datetime.datetime.now(datetime.UTC)


def _ignore(_: object) -> None: ...
