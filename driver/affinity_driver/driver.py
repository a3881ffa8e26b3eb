"""One driver process: what it consists of, and the order in which it starts and stops.

Prepared claims are checked before the kubelet can call. The service DRAPlugin listens before the
registration socket exists, because the kubelet uses it at once. Slices are published when the kubelet has
accepted the driver, so that no device is allocated that cannot be prepared. Stopping is the reverse; slices
and prepared claims stay.

During an upgrade two processes run. The kubelet calls either, and only one publishes: the new one waits
until the old one stops. The old one serves for a while after it has left the kubelet's registry, since
calls may be on their way.
"""

import os
import threading
import time
from dataclasses import dataclass, field, replace
from pathlib import Path

import grpc
import structlog

from sharing_affinity.api import Extractor

from .cdi import CdiDirectory
from .claims.resolve import Resolver
from .claims.status_writer import StatusWriter
from .claims.sweep import Sweeper
from .disk import Disk
from .errors import PrepareError
from .events import DriverEvents
from .hardware import MockDevices, boot_id
from .kube import ApiError, KubeClient
from .kubeletplugin import sockets
from .kubeletplugin.health import SERVICES, HealthService
from .kubeletplugin.registrar import Registrar
from .kubeletplugin.server import UnixServer
from .kubeletplugin.service import SERVICE_V1, DRAPlugin
from .metrics import Metrics
from .prepare import LOCK_FILE, ClaimPreparer, DeviceState
from .probes import call_driver
from .profiles import ProfileOptions, find
from .profiles.base import Device
from .profiles.checked import CheckedProfile, MistakeError
from .profiles.definition import ProfileError, create, driver_name, unused_methods
from .publish.publisher import Publisher
from .publish.slices import Pool, device_problems
from .state.locks import FileLocks

STATUS_GRACE = 3.0
"""Seconds to write claim status before the process ends."""
HANDOVER = 3.0
"""Seconds until the kubelet has noticed that a registration socket is gone; it looks once a second."""
HANDOVER_POLL = 0.2
THREADS = 256
"""gRPC calls in progress: one for each pod that starts or ends, far more than a node has."""


@dataclass(frozen=True, slots=True)
class DriverOptions:
    """Options of the command line. Folders are as the kubelet sees them; times are in seconds."""

    profile: str
    node: str
    kubelet_root: Path
    cdi: Path
    driver: str | None = None
    instance: str = "driver"
    affinity: bool = True
    publish: bool = True
    wait_for_kubelet: bool = True
    profile_options: ProfileOptions = field(default_factory=ProfileOptions)
    resync: float = 30.0
    fence_settle: float = 30.0
    grace: float = 10.0


class Driver:
    """A driver for one kind of hardware on one node."""

    def __init__(self, options: DriverOptions, api: KubeClient) -> None:
        self.options = options
        kind = find(options.profile)
        self.name = driver_name(kind, options.driver)
        self.directory = options.kubelet_root / "plugins" / self.name
        boot, seconds = boot_id(), options.profile_options.program_seconds
        seconds = kind.program_seconds if seconds is None else seconds
        hardware = MockDevices(self.directory / "hardware", boot, seconds, kind.survives_reboot)
        self._api = api
        self._events = DriverEvents(api, options.node, self.name)
        self.profile = create(kind, options.profile_options, hardware)
        self._checked = CheckedProfile(self.profile, self._warn)
        try:  # later failures fall back on these answers
            self._checked.devices()
            keys = [extractor.name for extractor in self._checked.extractors()]
        except MistakeError as error:
            blames_node = isinstance(error.__cause__, OSError | RuntimeError)
            raise (RuntimeError if blames_node else ProfileError)(str(error)) from error
        self.metrics = Metrics(self.name, keys)

        cdi = CdiDirectory(options.cdi, self.name, kind.name, Disk())
        self.state = DeviceState(self.directory, self._checked, cdi, boot, Disk())
        resolver = Resolver(self.name, options.node, self._checked)
        self._status = StatusWriter(
            api, self.name, options.node, self._checked, self.state.snapshot, self.metrics, self._events
        )
        self.preparer = ClaimPreparer(
            api, resolver, self.state, self._extractors, self._status, self.metrics, self._claims_changed
        )
        self._with_old_defaults: set[str] = set()
        self._sweeper = Sweeper(api, self.name, self.state.snapshot, self.preparer.undo_stale)
        times = options.resync, options.fence_settle
        self._publisher = Publisher(
            api, self.name, options.node, self._pool, self.metrics, self._events, *times
        )
        self._publisher_started = False
        self._publishing_lock = FileLocks(self.directory / LOCK_FILE, "publish")
        self._publishing: int | None = None
        self._stopping = threading.Event()
        self._guard = threading.Lock()

        self.endpoint = sockets.plugin_socket(self.directory, options.instance)
        registry = options.kubelet_root / "plugins_registry"
        self.registration = sockets.registration_socket(registry, self.name, options.instance)
        own = [self.endpoint, self.registration]
        self._instance = sockets.Instance(self.directory, options.instance, own)
        versions = [SERVICE_V1, *SERVICES]
        self.registrar = Registrar(self.name, self.endpoint, versions, self._registered, self._refused)
        self._plugin = DRAPlugin(self.preparer, self.metrics.call)
        self._health = HealthService(options.node, self._faults, self._publisher.loop.wake)
        self._servers: list[UnixServer] = []
        self._log = structlog.get_logger("affinity_driver")

    def start(self) -> None:
        """Start. Raises OSError or RuntimeError if folders or sockets cannot be used."""
        for folder in (self.directory, self.registration.parent, self.options.cdi):
            folder.mkdir(parents=True, exist_ok=True)
        removed = self._instance.claim()
        if removed:
            self._log.info("removed sockets of killed processes", sockets=[str(path) for path in removed])
        prepared = self.state.start()
        self.metrics.prepared(prepared, self.state.recovered)
        if self.state.recovered:
            self._warn(
                "CheckpointSetAside",
                f"driver {self.name}: the checkpoint in {self.directory} was unreadable and was set aside; "
                "prepared claims were recovered from CDI files",
            )
        for warning in unused_methods(type(self.profile)):
            self._log.warning("unused method", problem=warning)
            self._warn("ProfileMethodUnused", warning)
        handlers = [*self._plugin.handlers(), *self._health.handlers()]
        self._servers = [
            UnixServer(self.endpoint, handlers, THREADS),
            UnixServer(self.registration, self.registrar.handlers(), 4),
        ]
        for server in self._servers:
            server.start()
        self._log.info(
            "serving", driver=self.name, node=self.options.node, registration=str(self.registration)
        )
        self._health.start()
        self._sweeper.start()
        self._status.start(prepared)
        if not self.options.wait_for_kubelet:
            self._publish()

    def stop(self) -> None:
        """Stop: finish calls in progress and remove the sockets."""
        with self._guard:
            self._stopping.set()
        self._publisher.loop.stop()
        self._sweeper.stop()
        self._publisher.loop.join(self.options.grace)
        if self._publishing is not None:
            os.close(self._publishing)
        plugin, registrar = self._servers
        registrar.stop(self.options.grace)
        if len(sockets.live_instances(self.directory)) > 1:
            self._log.info("another process takes over", seconds=HANDOVER)
            time.sleep(HANDOVER)
        self._health.close()
        plugin.stop(self.options.grace)
        if not self._plugin.drain(self.options.grace):
            self._log.warning("claims in progress are left to the next process")
        self._status.stop(STATUS_GRACE)
        self._instance.release()

    def unhealthy(self) -> str:
        """Why the process should be restarted, "" if it answers at its own sockets."""
        try:
            call_driver(sockets.LiveInstance(self.endpoint, self.registration, ""))
        except grpc.RpcError as error:
            return f"no answer at the driver's own sockets: {error.code().name}"
        return ""

    def unready(self) -> str:
        """Why the process cannot replace another one, "" if the kubelet has accepted it."""
        if self.registrar.problem:
            return f"the kubelet refuses the driver: {self.registrar.problem}"
        return "" if self.registrar.registered.is_set() else "the kubelet has not accepted the driver yet"

    def _registered(self) -> None:
        self._instance.tell(sockets.REGISTERED)
        self._publish()

    def _refused(self, error: str) -> None:
        self._instance.tell(error or "refused")
        self._warn("RegistrationRefused", f"the kubelet refuses driver {self.name}: {error}")

    def _warn(self, reason: str, message: str) -> None:
        """Write an event without waiting for it."""
        threading.Thread(target=self._events.warn, args=(reason, message), name="event", daemon=True).start()

    def _publish(self) -> None:
        """Start publishing, or publish again: a restarted kubelet has deleted the slices."""
        if self._publisher_started:
            self._publisher.loop.wake()
        elif self.options.publish:
            self._publisher_started = True
            threading.Thread(target=self._publish_alone, name="publish-lock", daemon=True).start()

    def _publish_alone(self) -> None:
        """Publish when no other process does."""
        waiting = False
        while (lock := self._publishing_lock.take("slices")) is None:
            if not waiting:
                self._log.info("another process publishes; waiting until it stops")
                waiting = True
            if self._stopping.wait(HANDOVER_POLL):
                return
        with self._guard:
            if self._stopping.is_set():
                os.close(lock)
                return
            self._publishing = lock
            self._publisher.loop.start()

    def _extractors(self) -> tuple[Extractor, ...]:
        """The published extractors. Raises PrepareError."""
        try:
            published = self._publisher.extractors() if self.options.publish else ()
        except ApiError as error:
            raise PrepareError(f"the published extractors cannot be read: {error}") from error
        return published or self._checked.extractors()

    def _claims_changed(self) -> None:
        if self._with_old_defaults:
            self._publisher.loop.wake()

    def _faults(self) -> dict[str, str]:
        return {device.name: self._checked.fault(device.name) for device in self._checked.devices()}

    def _devices(self) -> tuple[Device, ...]:
        """The devices to publish. Those with a fault get a taint, since health alone keeps no pod away.

        So do those with an old default. The operator knows no default of a claim that is older than its key.
        """
        self._with_old_defaults = self.state.with_old_defaults(self._publisher.last_extractors)
        old_default = {"key": f"{self.name}/default-changed", "effect": "NoSchedule"}
        unhealthy = {"key": f"{self.name}/unhealthy", "effect": "NoSchedule"}
        devices = []
        for device in self._checked.devices():
            if wrong := device_problems(device):
                self._checked.left_out("; ".join(wrong))
            elif self._checked.fault(device.name):
                devices.append(replace(device, taints=(*device.taints, unhealthy)))
            elif device.name in self._with_old_defaults:
                devices.append(replace(device, taints=(*device.taints, old_default)))
            else:
                devices.append(device)
        return tuple(devices)

    def _pool(self) -> Pool:
        """The pool to publish. Raises ApiError.

        The Node is read each time: if it was deleted and created again, the slices need its new UID as owner.
        """
        node = self._api.get(f"/api/v1/nodes/{self.options.node}")
        return Pool(
            driver=self.name,
            node=self.options.node,
            node_uid=node["metadata"]["uid"],
            devices=self._devices(),
            extractors=self._checked.extractors() if self.options.affinity else (),
            fenced=self.options.affinity,
            keeps_setting=self.profile.keeps_setting,
        )


def instance_name() -> str:
    """A unique name for this process: the pod's UID, if it runs in a pod."""
    return os.environ.get("POD_UID") or f"{os.getpid()}-{time.monotonic_ns():x}"
