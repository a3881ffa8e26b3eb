"""The service DRAResourceHealth: device health for ``allocatedResourcesStatus`` of running pods.

The kubelet forgets a report after 30 seconds. So the thread that checks the devices reports them again
before that; if it hangs, their health becomes Unknown. Each version of the service gets the same reports.
"""

import threading
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from types import ModuleType
from typing import Any

import grpc
import structlog

from affinity_driver.proto import dra_health_v1_pb2, dra_health_v1alpha1_pb2

from .server import handler

SERVICES: Mapping[str, ModuleType] = {
    "v1.DRAResourceHealth": dra_health_v1_pb2,
    "v1alpha1.DRAResourceHealth": dra_health_v1alpha1_pb2,
}
"""The services by their name in the registration, newest first."""
CHECK_SECONDS = 2.0
REPORT_SECONDS = 10.0
LEASE_SECONDS = 30
MAX_MESSAGE = 1024
Faults = Mapping[str, str]
"""The fault of each device, "" if it is healthy."""


@dataclass(eq=False)
class HealthService:
    """Reports the devices of ``pool`` to the kubelet.

    ``check`` returns their faults and may take long. ``on_change`` is called after a fault has come or gone.
    """

    pool: str
    check: Callable[[], Faults]
    on_change: Callable[[], None]
    check_seconds: float = CHECK_SECONDS
    report_seconds: float = REPORT_SECONDS

    def __post_init__(self) -> None:
        self._changed = threading.Condition()
        self._report: tuple[int, Faults] | None = None
        self._reported_at = 0.0
        self._closing = False
        self._log = structlog.get_logger("affinity_driver.health")

    def start(self) -> None:
        threading.Thread(target=self._run, name="health", daemon=True).start()

    def close(self) -> None:
        """End all streams and stop; a server waits for its streams when it stops."""
        with self._changed:
            self._closing = True
            self._changed.notify_all()

    def handlers(self) -> list[grpc.GenericRpcHandler]:
        return [
            handler(messages, "DRAResourceHealth", NodeWatchResources=partial(self._watch, messages))
            for messages in SERVICES.values()
        ]

    def _watch(self, messages: Any, request: Any, context: grpc.ServicerContext) -> Iterator[Any]:
        return (self._message(messages, *report) for report in self._reports(context))

    def _reports(self, context: grpc.ServicerContext) -> Iterator[tuple[int, Faults]]:
        """The latest report and all that follow, until the stream or the service ends."""
        seen = None
        while context.is_active():
            with self._changed:
                self._changed.wait_for(lambda: self._closing or self._report is not seen, timeout=1.0)  # noqa: B023
                if self._closing:
                    return
                latest = self._report
            if latest is not None and latest is not seen:
                seen = latest
                yield latest

    def _run(self) -> None:
        while not self._closing:
            try:
                faults = dict(self.check())
            except Exception:  # nothing is reported, and the kubelet sets the health to Unknown
                self._log.exception("cannot check the devices")
            else:
                self._take(faults)
            with self._changed:
                self._changed.wait_for(lambda: self._closing, timeout=self.check_seconds)

    def _take(self, faults: Faults) -> None:
        now = time.monotonic()
        with self._changed:
            changed = self._report is not None and self._report[1] != faults
            if self._report is None or changed or now - self._reported_at >= self.report_seconds:
                self._report = (int(time.time()), faults)
                self._reported_at = now
                self._changed.notify_all()
        if changed:
            self._log.warning("device health changed", faults={k: v for k, v in faults.items() if v})
            self.on_change()

    def _message(self, messages: Any, checked_at: int, faults: Faults) -> Any:
        answer = messages.NodeWatchResourcesResponse()
        for device, fault in sorted(faults.items()):
            answer.devices.add(
                device=messages.DeviceIdentifier(pool_name=self.pool, device_name=device),
                health=messages.UNHEALTHY if fault else messages.HEALTHY,
                last_updated_time=checked_at,
                health_check_timeout_seconds=LEASE_SECONDS,
                message=fault[:MAX_MESSAGE].encode(errors="replace").decode(),  # protobuf refuses surrogates
            )
        return answer
