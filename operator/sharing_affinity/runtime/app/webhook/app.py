"""``sharing-affinity webhook`` as a kopf application: watch, certificates, admission and probes.

The process is ready when the first list of slices is read and its certificate is trusted. Until then the API
server uses another replica, or accepts writes without the webhook.
"""

import asyncio
import contextlib
import datetime
import logging
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from random import Random
from typing import Any

import kopf
import structlog
from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, ProcessCollector

from sharing_affinity.affinity import extraction
from sharing_affinity.api import names
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import METADATA
from sharing_affinity.kube.reflector import Reflector
from sharing_affinity.kubeconfig.login import Login
from sharing_affinity.process.probes import Probes
from sharing_affinity.runtime.app import kopf_app
from sharing_affinity.runtime.app.webhook import judging
from sharing_affinity.runtime.app.webhook.certificate_rotator import CertificateRotator
from sharing_affinity.runtime.app.webhook.certificates import Material
from sharing_affinity.runtime.app.webhook.peers import Peers
from sharing_affinity.runtime.app.webhook.server import Server

#: The names of the handlers, which are also the paths in the ValidatingWebhookConfiguration.
HANDLER = "slices"
DRIVER_HANDLER = "drivers"

log = structlog.get_logger("webhook")
PREFIX = "sharing_affinity_webhook_"


@dataclass(frozen=True, slots=True)
class Settings:
    """The settings of the admission webhook, with their defaults. Times are in seconds."""

    kubeconfig: str | None = None
    context: str | None = None
    namespace: str = "sharing-affinity-system"
    #: ``host:port`` of the admission server.
    listen: str = ":9443"
    #: ``host:port`` of /healthz, /readyz and /metrics. Empty: no probes.
    http: str = ":8080"
    service: str = "sharing-affinity-webhook"
    secret: str = "sharing-affinity-webhook"
    configuration: str = "sharing-affinity"
    #: Additional names or addresses in the certificate.
    hosts: tuple[str, ...] = ()
    lifetime: float = 90 * 86400.0
    check: float = 60.0
    #: The flags --as, --as-group and --as-uid, as the fields of a kubeconfig's user.
    impersonation: Mapping[str, Any] = field(default_factory=dict, hash=False)

    @property
    def all_hosts(self) -> tuple[str, ...]:
        """The host names for the webhook's certificate: the DNS names of its Service, and ``hosts``."""
        inside = f"{self.service}.{self.namespace}.svc"
        return (inside, f"{inside}.cluster.local", *self.hosts)


class Admission:
    """One webhook process: its HTTPS server, watch, certificate rotation and probes.

    Create this object inside the event loop that runs it.
    """

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.failed: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.login = Login(settings.kubeconfig, settings.context, settings.impersonation)
        self.client = Client(self.login, role=lambda: "every replica writes")
        self.peers = Peers()
        self.environment = extraction.environment()
        self.registry = CollectorRegistry()
        ProcessCollector(registry=self.registry)
        self.metrics = Metrics(self.registry)
        self.feed = Reflector(self.client, METADATA, self.peers.deliver, random=Random())
        self.server = Server(settings.listen, self._listening)
        self.rotator = CertificateRotator(
            self.client,
            namespace=settings.namespace,
            secret=settings.secret,
            configuration=settings.configuration,
            hosts=settings.all_hosts,
            lifetime=datetime.timedelta(seconds=settings.lifetime),
            show=self._show,
            wall=_now,
        )
        self._serving = False
        self._expires = 0.0
        self._tasks: list[asyncio.Task[None]] = []
        self._probes = (
            Probes(settings.http, unhealthy=list, unready=self.unready, registry=self.registry)
            if settings.http
            else None
        )

    def unready(self) -> list[str]:
        """Return the reasons why this process is not ready. The list is empty if it is ready."""
        problems = []
        if not self.feed.fresh:
            problems.append(f"{METADATA.kind}: {self.feed.status.problem or 'silent'}")
        if not self._serving:
            problems.append("not listening yet")
        elif self._expires <= time.time():
            problems.append("the certificate has expired")
        return problems

    async def start(self) -> None:
        """Start the probes, the watch and certificate rotation, and wait until requests can be served.

        Raises `AccessError`, and OSError if the port is in use.
        """
        await self.login.credentials()
        if self._probes is not None:
            await self._probes.start()
            log.info("probes", port=self._probes.port)
        self._run(self.feed.run(), "feed")
        while not await self._sync_certificate() or not self.feed.synced:  # noqa: ASYNC110 - two conditions, once
            await asyncio.sleep(0.5)
        self._run(self.rotator.run(self.settings.check), "certificates")

    async def _sync_certificate(self) -> bool:
        try:
            await self.rotator.once()
        except (ApiError, NoAnswerError) as error:
            log.warning("no certificate yet", problem=str(error))
            return False
        return True

    async def stop(self) -> None:
        """Cancel the watch and the certificate rotation, stop the probes, and close the API client."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        if self._probes is not None:
            await self._probes.stop()
        await self.client.close()
        log.info("stopped")

    async def judge(self, raw: Mapping[str, Any], old: Mapping[str, Any] | None) -> list[judging.FieldError]:
        """Validate a SharingAffinitySlice or SharingAffinityDriver, and return its invalid fields.

        Validation runs in a thread, because compiling an expression of 10 KiB takes time.
        """
        started = time.perf_counter()
        if raw.get("kind") == names.DRIVER_KIND:
            findings = await asyncio.to_thread(judging.judge_driver, raw, old, self.environment)
        else:
            spec = raw.get("spec") or {}
            peers = self.peers.of(spec.get("driver", ""), (spec.get("pool") or {}).get("name", ""))
            findings = await asyncio.to_thread(judging.judge, raw, old, peers, self.environment)
        self.metrics.review_seconds.observe(time.perf_counter() - started)
        self.metrics.reviews.labels("refused" if findings else "allowed").inc()
        return findings

    def _show(self, material: Material) -> None:
        self.server.show(material)
        self._expires = material.expires.timestamp()
        self.metrics.expiry.set(self._expires)

    def _listening(self, port: int) -> None:
        self._serving = True
        log.info("admission", port=port)

    def _run(self, work: Any, name: str) -> None:
        task: asyncio.Task[None] = asyncio.create_task(work, name=name)
        self._tasks.append(task)
        task.add_done_callback(self._ended)

    def _ended(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and not self.failed.done():
            self.failed.set_exception(task.exception() or RuntimeError(f"{task.get_name()} ended"))


def make_registry(
    settings: Settings, stop: asyncio.Event, errors: list[BaseException]
) -> kopf.OperatorRegistry:
    """Return a kopf registry with the webhook's handlers. A fatal error is appended to ``errors``."""
    registry = kopf.OperatorRegistry()
    admission = Admission(settings)

    def end(error: BaseException | None) -> None:
        if error is not None:
            errors.append(error)
        stop.set()

    @kopf.on.startup(registry=registry)
    async def startup(settings: kopf.OperatorSettings, **_: Any) -> None:
        kopf_app.configure(settings)
        # kopf logs every refusal as an error of the handler.
        logging.getLogger("kopf.objects").setLevel(logging.CRITICAL)
        settings.admission.server = admission.server
        admission.failed.add_done_callback(lambda failed: end(failed.exception()))
        starting = asyncio.create_task(admission.start())
        stopping = asyncio.create_task(stop.wait())
        await asyncio.wait({starting, stopping}, return_when=asyncio.FIRST_COMPLETED)
        stopping.cancel()
        if not starting.done():
            starting.cancel()
            return
        if (error := starting.exception()) is not None:
            end(error)
            raise kopf.PermanentError(str(error)) from error

    @kopf.on.cleanup(registry=registry)
    async def cleanup(**_: Any) -> None:
        await admission.stop()
        stop.set()

    sessions = kopf_app.Sessions(admission.login)

    @kopf.on.login(registry=registry)
    async def login(**_: Any) -> kopf.AiohttpSession:
        return await sessions.open()

    async def validate(body: kopf.Body, old: kopf.Body | None, name: str, **_: Any) -> None:
        findings = await admission.judge(dict(body), None if old is None else dict(old))
        if findings:
            log.info("refused", kind=body["kind"], name=name, findings=list(map(str, findings)))
            raise kopf.AdmissionError(judging.message(name, findings, body["kind"]), code=422)

    for path, plural in ((HANDLER, names.SLICE_PLURAL), (DRIVER_HANDLER, names.DRIVER_PLURAL)):
        register = kopf.on.validate(
            names.GROUP, names.VERSION, plural, id=path, operations=["CREATE", "UPDATE"], registry=registry
        )
        register(validate)  # type: ignore[arg-type]

    return registry


async def serve(settings: Settings) -> None:
    """Run the webhook until it is stopped. Raises the error that ended the process, if any."""
    stop = asyncio.Event()
    errors: list[BaseException] = []
    try:
        await kopf.operator(
            registry=make_registry(settings, stop, errors),
            settings=kopf.OperatorSettings(),
            clusterwide=True,
            standalone=True,
            stop_flag=stop,
        )
    except Exception:
        if not errors:
            raise
    if errors:
        raise errors[0]


def main(settings: Settings) -> None:
    """Run the webhook until SIGTERM or SIGINT."""
    with contextlib.suppress(asyncio.CancelledError):
        asyncio.run(serve(settings))


def _now() -> datetime.datetime:
    return datetime.datetime.now(datetime.UTC)


class Metrics:
    """The Prometheus metrics of the admission webhook."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self.reviews = Counter(
            PREFIX + "reviews", "SharingAffinitySlices checked at admission.", ["verdict"], registry=registry
        )
        for verdict in ("allowed", "refused"):
            self.reviews.labels(verdict)
        self.review_seconds = Histogram(
            PREFIX + "review_seconds",
            "Time to check one slice.",
            buckets=(0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 1, 5),
            registry=registry,
        )
        self.expiry = Gauge(
            PREFIX + "certificate_expiry_timestamp_seconds",
            "Expiry of the certificate as Unix time.",
            registry=registry,
        )
