"""Runs the operator as a kopf application.

kopf owns the process: signals, start, end, login, and the admission server of the webhook. The operator's
watches are in `runtime`, because kopf's watches lose deletions during a relist and end the process on errors
that a controller has to survive. Both share one event loop. Each `Handlers` runs another kopf in a thread.

The runtime starts in kopf's startup activity and stops in its cleanup. If a task of the runtime fails, the
process ends, because a restart is simpler than an operator that works in part.
"""

import asyncio
import contextlib
import datetime
import itertools
import logging
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from typing import Any, Final, override

import aiohttp
import kopf
import structlog
import uvloop

from sharing_affinity.api import names
from sharing_affinity.engine import Engine
from sharing_affinity.kube.client import AccessError, Client
from sharing_affinity.kube.connections import UnreachableError, open_session
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import DRIVERS, NODE_GROUPS, POD_WEBHOOK, SERVICES, TAINT_RULES, Kind
from sharing_affinity.kubeconfig import Credentials
from sharing_affinity.kubeconfig.login import Login
from sharing_affinity.runtime.app.driver_handlers import Fences
from sharing_affinity.runtime.app.driver_handlers import make_registry as make_driver_registry
from sharing_affinity.runtime.preflight import UnfitServerError
from sharing_affinity.runtime.replica import Replica
from sharing_affinity.runtime.settings import Settings
lazy from sharing_affinity.runtime.app.webhook.pods import PodWebhook  # cryptography needs several MiB

LOOK: Final = 0.5
"""Seconds between two checks of whether the kopf handlers have to run."""

log = structlog.get_logger("kopf")


class _EndlessBackoff:
    """Endless delays between kopf's retries. kopf exits when they run out."""

    def __iter__(self) -> Iterator[float]:
        return itertools.chain((1, 1, 2, 3, 5, 8, 13), itertools.repeat(30))


class _Run:
    """The state that kopf's startup, login and cleanup handlers share."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.stop = asyncio.Event()
        self.replica: Replica | None = None
        self.sessions: Sessions | None = None
        self.handlers: tuple[Handlers, ...] = ()
        self.pod_webhook: asyncio.Task[None] | None = None
        self.error: BaseException | None = None


def make_registry(run: _Run) -> kopf.OperatorRegistry:
    """Return a kopf registry with the operator's startup, cleanup and login handlers."""
    registry = kopf.OperatorRegistry()

    @kopf.on.startup(registry=registry)
    async def startup(settings: kopf.OperatorSettings, **_: Any) -> None:
        configure(settings)
        try:
            run.replica = Replica(run.settings)
            run.sessions = Sessions(run.replica.login)
            await run.replica.login.credentials()  # a plugin has more time than a request
            await run.replica.start()
        except (UnfitServerError, AccessError, ApiError, NoAnswerError, OSError) as error:
            run.error = error
            run.stop.set()
            raise kopf.PermanentError(str(error)) from error
        run.replica.failed.add_done_callback(failed)
        run.handlers = (DriverHandlers(run.replica), NodeGroupHandlers(run.replica))
        for handlers in run.handlers:
            handlers.start()
        run.pod_webhook = asyncio.create_task(_serve_pod_webhook(run.replica))

    def failed(future: asyncio.Future[None]) -> None:
        run.error = future.exception()
        run.stop.set()

    @kopf.on.cleanup(registry=registry)
    async def cleanup(**_: Any) -> None:
        for handlers in run.handlers:
            handlers.stop()
        if run.pod_webhook is not None:
            run.pod_webhook.cancel()
        if run.replica is not None:
            await run.replica.stop()
        # Otherwise kopf would wait for its own task, which waits for this flag.
        run.stop.set()

    @kopf.on.login(registry=registry)
    async def login(**_: Any) -> kopf.AiohttpSession | None:
        return None if run.sessions is None else await run.sessions.open()

    return registry


async def _serve_pod_webhook(replica: Replica) -> None:
    """Serve the pod webhook whenever this replica leads, and the webhook's Service exists."""
    services, key = replica.feed(SERVICES).known, (replica.settings.namespace, POD_WEBHOOK)

    def is_wanted() -> bool:
        return replica.elector.leading and key in services

    while True:
        if is_wanted():
            await PodWebhook(replica).serve(is_wanted)
        await asyncio.sleep(LOOK)


class Handlers(ABC):
    """Runs kopf's handlers for one kind, while this replica leads and objects of that kind exist.

    An error that makes kopf exit must not stop allocation. On exit, kopf cancels all younger tasks of its
    event loop. So this kopf has its own thread and event loop, and is restarted after an exit.
    """

    def __init__(self, replica: Replica, kind: Kind) -> None:
        self._replica, self._kind, self._loop = replica, kind, asyncio.get_running_loop()
        self._stopping = threading.Event()
        # Nothing waits for it at the end: each of its writes may happen or not.
        self._thread = threading.Thread(target=lambda: asyncio.run(self._run()), name="handlers", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        """Ask the handlers' thread to start no new work. Does not wait for the thread."""
        self._stopping.set()

    def _wanted(self) -> bool:
        here = not self._stopping.is_set() and self._replica.elector.leading
        return here and len(self._replica.feed(self._kind).known) > 0

    @abstractmethod
    async def _handle(self, login: Login) -> None:
        """Run kopf with the event handlers for this kind, until they are no longer needed or kopf exits."""

    async def _run(self) -> None:
        while not self._stopping.is_set():
            if self._wanted():
                try:
                    login = self._replica.login
                    await self._handle(Login(login.kubeconfig, login.context, login.impersonation))
                except Exception as error:
                    log.warning(f"handlers of {self._kind.kind}s start again", problem=str(error))
                    await asyncio.sleep(5.0)
            await asyncio.sleep(LOOK)

    async def _operate(self, registry: kopf.OperatorRegistry, login: Login) -> None:
        """Run kopf with the handlers in ``registry``, until kopf exits or they are no longer needed.

        That is when this replica stops or no longer leads, or when no object of the kind is left.
        """
        stop = asyncio.Event()

        async def look() -> None:
            while self._wanted():  # noqa: ASYNC110 - the answer is another thread's
                await asyncio.sleep(LOOK)
            stop.set()

        settings = kopf.OperatorSettings()
        configure(settings)
        settings.process.ultimate_exiting_timeout = None
        # It warns that signals are ignored in this thread, as they should be.
        logging.getLogger("kopf._core.reactor.running").setLevel(logging.ERROR)
        sessions = Sessions(login)

        @kopf.on.login(registry=registry)
        async def log_in(**_: Any) -> kopf.AiohttpSession:
            return await sessions.open()

        looking = asyncio.create_task(look())
        try:
            await kopf.operator(
                registry=registry, settings=settings, clusterwide=True, standalone=True, stop_flag=stop
            )
        finally:
            looking.cancel()


class DriverHandlers(Handlers):
    """Runs the kopf handlers that create and repair the DeviceTaintRule of each SharingAffinityDriver.

    They run only on the leader, and only if the cluster can fence devices with DeviceTaintRules.
    """

    def __init__(self, replica: Replica) -> None:
        super().__init__(replica, DRIVERS)

    @override
    def _wanted(self) -> bool:
        return super()._wanted() and self._replica.rules_fence()

    @override
    async def _handle(self, login: Login) -> None:
        async with Client(login, role=self._wanted) as client:
            controller, rules = self._replica.controller, self._replica.feed(TAINT_RULES).kind
            fences = Fences(
                client,
                self._ask,
                controller.now,
                self._wanted,
                rules,
                self._replica.metrics,
                blind=controller.blind,
                revisions=controller.revisions,
                spare_time=controller.spare_time,
                held_back=self._replica.held_back,
            )
            others = asyncio.create_task(fences.others.run())
            try:
                await self._operate(make_driver_registry(fences), login)
            finally:
                others.cancel()

    async def _ask(self, question: Callable[[Engine], Any]) -> Any:
        asked = asyncio.run_coroutine_threadsafe(self._replica.controller.ask_later(question), self._loop)
        return await asyncio.wrap_future(asked)


class NodeGroupHandlers(Handlers):
    def __init__(self, replica: Replica) -> None:
        super().__init__(replica, NODE_GROUPS)

    @override
    async def _handle(self, login: Login) -> None:
        def follow(name: str, uid: str) -> None:
            with contextlib.suppress(RuntimeError):  # the operator has stopped, and its loop is closed
                self._loop.call_soon_threadsafe(self._replica.node_groups.follow, name, uid)

        await self._operate(_node_group_registry(follow), login)


class Sessions:
    """Opens kopf's HTTP sessions to the API server, with the operator's credentials."""

    def __init__(self, login: Login) -> None:
        self._login = login
        self._credentials: Credentials | None = None

    async def open(self) -> kopf.AiohttpSession:
        """Return a new session. kopf calls this at its start, when a session expires, and after each 401."""
        if self._credentials is not None:
            # After a 401, the new credentials may be refused as well.
            await asyncio.sleep(1.0)
        found = self._credentials = await self._login.credentials(rejected=self._credentials)

        async def close_if_outdated(
            request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType
        ) -> aiohttp.ClientResponse:
            # kopf repeats a failed request in the same session until that is closed.
            try:
                return await send(request)
            except UnreachableError:
                now = await self._login.credentials()
                if (now.server, now.tls, now.proxy) != (found.server, found.tls, found.proxy):
                    await request.session.close()
                raise

        opened = open_session(found.proxy, found.headers, found.ssl_context, [close_if_outdated])
        expiration = datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=10)
        return kopf.AiohttpSession(server=found.server, aiohttp_session=opened, expiration=expiration)


def configure(settings: kopf.OperatorSettings) -> None:
    """Configure kopf not to annotate objects, post Events, watch other resources, or give up."""
    settings.persistence.finalizer = "sharingaffinity.dev/kopf"
    settings.persistence.progress_storage = kopf.AnnotationsProgressStorage(prefix="kopf.sharingaffinity.dev")
    settings.persistence.diffbase_storage = kopf.AnnotationsDiffBaseStorage(prefix="kopf.sharingaffinity.dev")
    settings.posting.enabled = False
    settings.scanning.disabled = True
    settings.networking.error_backoffs = _EndlessBackoff()
    logging.getLogger("kopf.objects").setLevel(logging.WARNING)


async def serve(settings: Settings, *, stop: asyncio.Event | None = None) -> None:
    """Run the operator until it is stopped. Raises the error that ended the operator, if any."""
    run = _Run(settings)
    if stop is not None:
        run.stop = stop
    try:
        await kopf.operator(
            registry=make_registry(run),
            settings=kopf.OperatorSettings(),
            clusterwide=True,
            standalone=True,
            stop_flag=run.stop,
        )
    except Exception:
        if run.error is None:
            raise
    if run.error is not None:
        raise run.error


def main(settings: Settings) -> None:
    """Run the operator until SIGTERM or SIGINT."""
    with contextlib.suppress(asyncio.CancelledError):
        # uvloop saves about a tenth of the CPU time for a pod. Rejected:
        # orjson, which changes large integers in parameters, and reusing a parsed spec, which saves < 5 %.
        uvloop.run(serve(settings))


def _node_group_registry(follow: Callable[[str, str], None]) -> kopf.OperatorRegistry:
    """Return a kopf registry that calls ``follow`` with the name and UID of each node group.

    The handler runs only while this replica leads.

    A group owns its placeholders, so it needs no finalizer. kopf's daemons and timers would add one.
    """
    registry = kopf.OperatorRegistry()

    @kopf.on.event(names.GROUP, names.VERSION, names.NODE_GROUP_PLURAL, registry=registry)
    async def group_changed(name: str, uid: str, event: kopf.RawEvent, **_: Any) -> None:
        if event["type"] != "DELETED":
            follow(name, uid)

    return registry
