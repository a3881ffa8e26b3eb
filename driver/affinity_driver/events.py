"""Warning events about problems that the driver cannot solve: on the Node, or on a claim for its owner.

An event that a throttled API server refuses is written later. Other failures are only logged. An event is not
repeated within an hour.
"""

import threading
import time
import uuid
from collections import deque
from dataclasses import dataclass

import structlog

from sharing_affinity.api.parsing.reader import format_time

from .json_types import JsonObject
from .kube import ApiError, KubeClient

NAMESPACE = "default"
"""The namespace of events about cluster-scoped objects."""
REMEMBERED = 1024
REPEAT = 3600.0
MAX_MESSAGE = 1024
MAX_STEM = 200
"""Characters of the object's name in the name of the event."""
_SHORTEST_PAUSE = 0.1


@dataclass(eq=False)
class DriverEvents:
    """Writes events about ``node`` and about claims; ``component`` is the driver's name."""

    api: KubeClient
    node: str
    component: str

    def __post_init__(self) -> None:
        self._written: dict[tuple[str, str, str], float] = {}
        self._kept: deque[JsonObject] = deque(maxlen=REMEMBERED)
        self._catching_up = False
        self._guard = threading.Lock()
        self._log = structlog.get_logger("affinity_driver.events")

    def warn(self, reason: str, message: str) -> None:
        """Write an event about the node. Never raises."""
        # kubectl describe finds events about a Node by its name as uid, as the kubelet writes them.
        about = {"apiVersion": "v1", "kind": "Node", "name": self.node, "uid": self.node}
        self._warn(NAMESPACE, about, reason, message)

    def warn_claim(self, claim: JsonObject, reason: str, message: str) -> None:
        """Write an event about a ResourceClaim. Never raises."""
        about = {name: claim["metadata"][name] for name in ("namespace", "name", "uid")}
        about |= {"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim"}
        self._warn(about["namespace"], about, reason, message)

    def _warn(self, namespace: str, about: JsonObject, reason: str, message: str) -> None:
        now = time.time()
        key = (about["uid"], reason, message)
        with self._guard:
            if now - self._written.get(key, -REPEAT) < REPEAT:
                return
            self._written.pop(key, None)
            self._written[key] = now
            if len(self._written) > REMEMBERED:
                del self._written[next(iter(self._written))]
        name = f"{about['name'][:MAX_STEM].rstrip('.-')}.{uuid.uuid4().hex[:16]}"
        event = {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"name": name, "namespace": namespace},
            "involvedObject": about,
            "reason": reason,
            "message": message[:MAX_MESSAGE],
            "type": "Warning",
            "source": {"component": self.component, "host": self.node},
            "firstTimestamp": format_time(now),
            "lastTimestamp": format_time(now),
            "count": 1,
        }
        with self._guard:
            if self._catching_up:
                self._kept.append(event)
                return
        if pause := self._write(event):
            with self._guard:
                if not self._catching_up:
                    self._catching_up = True
                    threading.Thread(target=self._catch_up, args=(pause,), name="events", daemon=True).start()

    def _write(self, event: JsonObject) -> float:
        """Write an event, or keep it if the server is throttled. Returns the seconds to wait in that case."""
        try:
            self.api.create(f"/api/v1/namespaces/{event['metadata']['namespace']}/events", event)
        except ApiError as error:
            if error.code == 429:
                with self._guard:
                    self._kept.append(event)
                return max(error.retry_after, _SHORTEST_PAUSE)
            self._log.warning("cannot write event", reason=event["reason"], error=str(error))
        return 0.0

    def _catch_up(self, pause: float) -> None:
        while True:
            time.sleep(pause)
            with self._guard:
                if not self._kept:
                    self._catching_up = False
                    return
                event = self._kept.popleft()
            pause = self._write(event)
