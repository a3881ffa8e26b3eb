"""The pod condition ``sharingaffinity.dev/ClaimsAllocated``, which says why a pod is pending.

The condition has status False while the operator cannot allocate the claims of the pod, and is removed when
they are allocated. So most pods never have it.

Only the last state of a pod is written. A pod that fails and is placed a moment later costs no write. If the
reason keeps changing, it is written every ten seconds. A new verdict on a rollout does not wait for that. All
conditions share the small write budget of Events and views.

Conditions are written by server-side apply with their own field manager, so that other conditions stay as
they are. A patch removes one: an empty apply would also remove the phase, if nobody else has written the
status.
"""

import asyncio
import datetime
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

import structlog

from sharing_affinity.api.keys import cut
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED
from sharing_affinity.engine import PodKey
from sharing_affinity.kube.client import APPLY, STRATEGIC_PATCH, Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import PODS
from sharing_affinity.process.pacing import Pacer

FIELD_MANAGER: Final = "sharing-affinity-pod-conditions"
MESSAGE_LIMIT: Final = 1024
FORBIDDEN_PAUSE: Final = 300.0
"""Seconds until a condition is written again after a permission was missing."""

log = structlog.get_logger("conditions")

#: Reason and message.
type State = tuple[str, str]


@dataclass(slots=True)
class _Pod:
    """The stored and the desired ClaimsAllocated condition of a pod, and when the next write is due."""

    uid: str
    stored: State | None = None
    wanted: State | None = None
    due: float = 0.0
    since: str = ""
    verdict: str = ""


def find(pod: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return the ClaimsAllocated condition of a pod (raw JSON), or None."""
    conditions = (pod.get("status") or {}).get("conditions") or ()
    return next((c for c in conditions if c.get("type") == CLAIMS_ALLOCATED), None)


class PodConditions:
    """Writes the ClaimsAllocated condition of pending pods while this replica leads.

    A pod gets the condition after failing for ``settle`` seconds. There are at least ``repeat`` seconds
    between two writes for one pod. If ``enabled`` is false, existing conditions are removed.
    """

    def __init__(
        self,
        client: Client,
        *,
        pacer: Pacer,
        clock: Callable[[], float],
        wall: Callable[[], datetime.datetime],
        leading: Callable[[], bool],
        enabled: bool = True,
        settle: float = 1.0,
        repeat: float = 10.0,
    ) -> None:
        self._client, self._pacer, self._clock, self._wall = client, pacer, clock, wall
        self._leading = leading
        self._enabled, self._settle, self._repeat = enabled, settle, repeat
        self._pods: dict[PodKey, _Pod] = {}
        self._open: dict[PodKey, None] = {}
        self._work = asyncio.Event()
        self._forbidden = False

    def observed(self, pod: PodKey, raw: Mapping[str, Any]) -> None:
        """Note the ClaimsAllocated condition that the watch shows on a pod, so that only changes are written.

        The condition is queued for removal if the pod is bound, or if conditions are turned off.
        """
        condition = find(raw)
        known = self._pods.get(pod)
        uid = raw["metadata"]["uid"]
        if known is not None and known.uid != uid:
            self.gone(pod)
            known = None
        if condition is None:
            if known is not None:
                known.stored = None
                if pod not in self._open or known.wanted is None or raw["spec"].get("nodeName"):
                    self.gone(pod)
            return
        if known is None:
            known = self._pods[pod] = _Pod(uid)
            # An earlier leader wrote this. Keep it until this replica has decided.
            known.wanted = _state(condition)
        known.stored, known.since = _state(condition), condition.get("lastTransitionTime") or ""
        if raw["spec"].get("nodeName") or not self._enabled:
            self.clear(pod)

    def gone(self, pod: PodKey) -> None:
        """Forget a pod, and drop any queued write of its condition."""
        self._pods.pop(pod, None)
        self._open.pop(pod, None)

    def failed(self, pod: PodKey, uid: str, reason: str, message: str, verdict: str = "") -> None:
        """Queue a write of ClaimsAllocated=False, with this reason and message, for a refused pod.

        ``verdict`` is the part of the message about a stalled rollout. A new verdict is written sooner.
        """
        if not self._enabled:
            return
        known = self._pods.get(pod)
        if known is None or known.uid != uid:
            known = self._pods[pod] = _Pod(uid)
        known.wanted = (reason, cut(message, MESSAGE_LIMIT))
        if known.wanted == known.stored:
            self._open.pop(pod, None)
        elif pod not in self._open:
            known.due = max(known.due, self._clock() + self._settle)
            self._open[pod] = None
            self._work.set()
        if verdict != known.verdict and known.due <= (now := self._clock()) + self._repeat:
            # A pod that loses its verdict is often placed a moment later.
            known.due = min(known.due, now if verdict else now + self._settle)
        known.verdict = verdict

    def clear(self, pod: PodKey) -> None:
        """Queue the removal of a pod's ClaimsAllocated condition, as when its claims are allocated."""
        known = self._pods.get(pod)
        if known is None:
            return
        known.wanted = None
        if known.stored is None:
            self.gone(pod)
        else:
            known.due = min(known.due, self._clock())
            self._open[pod] = None
            self._work.set()

    async def run(self) -> None:
        """Write the queued pod conditions until cancelled."""
        while True:
            await self._work.wait()
            self._work.clear()
            now = self._clock()
            for pod in [pod for pod in self._open if self._pods[pod].due <= now]:
                await self._pacer.wait()
                if pod in self._open and self._leading():
                    await self._write(pod)
            if self._open:
                await asyncio.sleep(0.25)
                self._work.set()

    async def _write(self, pod: PodKey) -> None:
        known = self._pods.get(pod)
        if known is None or known.wanted == known.stored:
            self._open.pop(pod, None)
            return
        wanted = known.wanted
        since = known.since if known.stored is not None and known.since else self._now()
        condition = {"type": CLAIMS_ALLOCATED, "$patch": "delete"}
        if wanted is not None:
            condition = {
                "type": CLAIMS_ALLOCATED,
                "status": "False",
                "reason": wanted[0],
                "message": wanted[1],
                "lastTransitionTime": since,
            }
        known.due = self._clock() + self._repeat
        try:
            await self._client.request(
                "PATCH",
                PODS.item(*pod, "status"),
                params={"fieldManager": FIELD_MANAGER, **({"force": "true"} if wanted else {})},
                content_type=APPLY if wanted else STRATEGIC_PATCH,
                body={
                    "apiVersion": PODS.group_version,
                    "kind": PODS.kind,
                    # With the uid, so that a new pod of the same name does not get the condition.
                    "metadata": {"namespace": pod[0], "name": pod[1], "uid": known.uid},
                    "status": {"conditions": [condition]},
                },
            )
        except ApiError as error:
            log.debug("condition not written", pod="/".join(pod), problem=str(error))
            if error.status in (404, 409):
                self.gone(pod)
            elif error.status == 403:
                known.due = self._clock() + FORBIDDEN_PAUSE
                if not self._forbidden:
                    self._forbidden = True
                    log.warning("pods get no conditions", problem=error.message)
            return
        except NoAnswerError as error:
            log.debug("condition not written", pod="/".join(pod), problem=str(error))
            return
        known.stored, known.since = wanted, since
        if known.wanted == wanted:
            self._open.pop(pod, None)
            if wanted is None:
                self.gone(pod)

    def _now(self) -> str:
        return format_time(self._wall().timestamp())


def _state(condition: Mapping[str, Any]) -> State:
    return condition.get("reason") or "", condition.get("message") or ""
