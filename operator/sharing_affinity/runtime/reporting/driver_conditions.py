"""Writes the status of each SharingAffinityDriver: its conditions, and the number of pools and devices.

The leader reads the status from the engine after a change, at most every two seconds. It writes a changed
status by server-side apply. Without a change, it checks once a minute, and renews the heartbeat.

An adoption is `Ready` without pools, and with a broken pool. Helm and Flux wait for this condition by
default. Nodes that are scaled to 0, or one broken node, must not block every Helm release. Neither must a
claim on which an extractor fails: the Helm release that corrects the claim waits for `Ready` too.
"""

import asyncio
import datetime
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

import structlog

from sharing_affinity.api import names, reasons
from sharing_affinity.api.keys import some
from sharing_affinity.api.reasons import DriverReason, NoticeReason, PoolState
from sharing_affinity.engine import DriverStatus, Engine
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import CLAIMS, DRIVERS, METADATA, SLICES, TAINT_RULES
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.process.revisions import UNSEEN, Revisions, Topic
from sharing_affinity.runtime.reporting.live_status import LiveStatus
from sharing_affinity.runtime.reporting.statuses import extractors_healthy, make_condition

INTERVAL: Final = 2.0
CHECK: Final = 60.0
"""Minimum and maximum seconds between two status checks.

No event shows whether DeviceTaintRules are served.
"""
_TOPICS: Final = (
    *(kind.kind for kind in (DRIVERS, TAINT_RULES, SLICES, METADATA, CLAIMS)),
    Topic.POOLS,
    Topic.DECISIONS,
)
_FAULTS_OF_A_POOL: Final = (PoolState.INCOMPLETE, PoolState.INVALID)

log = structlog.get_logger("driver conditions")


def driver_view(status: DriverStatus, *, rules_served: bool, held_back: str = "") -> dict[str, Any]:
    """Return the ``status`` of a SharingAffinityDriver, without timestamps.

    ``held_back`` is the reason why the driver's adoption is held back, if it is.
    """
    fenced, ready = _fenced(status, rules_served), _ready(status, rules_served)
    if held_back and status.accepted and not status.fenced:
        fenced = (
            DriverReason.HELD_BACK,
            "kube-scheduler still allocates the devices; condition Ready says why",
        )
        message = (
            f"kube-scheduler still allocates the devices, because {held_back} "
            f"To go on anyway, annotate this object with {names.ADOPT_ANYWAY_ANNOTATION}=true"
        )
        ready = False, DriverReason.HELD_BACK, message
    conditions = [
        make_condition(reasons.ACCEPTED, status.accepted, status.accepted_reason, status.accepted_message),
        make_condition(reasons.FENCED, status.fenced, *fenced),
        make_condition(reasons.READY, *ready),
        extractors_healthy(status.failures),
        make_condition(reasons.KEYS_CONSISTENT, not status.mixed, *_consistent(status)),
        make_condition(reasons.PODS_SEPARATED, *_separated(status)),
    ]
    if status.overridden:
        message = (
            f"{len(status.overridden)} of {status.pools} pools publish extractors of their own, which have "
            f"priority: {some(status.overridden)}"
        )
        conditions.append(make_condition(reasons.OVERRIDDEN, True, DriverReason.OWN_EXTRACTORS, message))
    return {
        "observedGeneration": status.generation,
        "pools": status.pools,
        "devices": status.devices,
        "conditions": [{**c, "observedGeneration": status.generation} for c in conditions],
    }


def _fenced(status: DriverStatus, rules_served: bool) -> tuple[str, str]:
    rule = f"DeviceTaintRule {names.fence_rule(status.name)}"
    if status.fenced:
        return DriverReason.TAINTED, "kube-scheduler does not allocate devices of this driver"
    if not rules_served:
        return DriverReason.RULES_NOT_SERVED, (
            "kube-scheduler still allocates the devices, because this API server has no DeviceTaintRules "
            "(resource.k8s.io/v1). Upgrade to Kubernetes 1.37, or turn on the beta version in 1.36 and start "
            "the operator with --rule-fences, or have the driver taint its devices"
        )
    if not status.accepted:
        return DriverReason.RULE_MISSING, (
            f"kube-scheduler still allocates the devices: the operator creates {rule} when the extractors "
            "are accepted"
        )
    return DriverReason.RULE_MISSING, f"kube-scheduler still allocates the devices: {rule} does not exist yet"


def _consistent(status: DriverStatus) -> tuple[str, str]:
    if not status.mixed:
        return DriverReason.EQUAL_KEYS, "no device is known to have claims whose configs give different keys"
    return NoticeReason.MIXED_KEYS, (
        f"claims with different keys share {some(status.mixed)}; `sharing-affinity locks` names the odd "
        "claims first: delete their pods"
    )


def _separated(status: DriverStatus) -> tuple[bool, str, str]:
    if mixed := status.with_mixed_pods:
        message = (
            f"{len(mixed)} of {status.devices} devices are mixed: {some(mixed)}; "
            "`sharing-affinity locks -o wide` names their pods"
        )
    elif unknown := status.with_unknown_lock:
        message = (
            f"{len(unknown)} of {status.devices} devices take no pod, because the keys of their holders are "
            f"unknown or differ: {some(unknown)}; `sharing-affinity doctor` names the claims"
        )
    else:
        return True, DriverReason.NO_MIXED_DEVICE, "no device has pods that differ in a key"
    return False, DriverReason.MIXED_DEVICES, message


def _ready(status: DriverStatus, rules_served: bool) -> tuple[bool, str, str]:
    """Return status, reason and message of a driver's Ready condition.

    Helm and Flux wait for this condition. So it is also true without nodes, or with a broken pool.
    """
    if not status.accepted:
        return False, status.accepted_reason, status.accepted_message
    if not status.fenced:
        return False, PoolState.UNFENCED, "the devices are not fenced"
    if refused := [pool for pool in status.withheld if pool[1] not in _FAULTS_OF_A_POOL]:
        return False, *_withheld(status, *refused[0])
    if rules_served and not status.has_rule:
        # The driver's own taints cover only the devices of today, and the rule will have to settle.
        rule = names.fence_rule(status.name)
        return False, DriverReason.RULE_MISSING, f"DeviceTaintRule {rule} does not exist yet"
    if status.settling:
        message = "the devices were fenced too recently; waiting for schedulers to observe the taint"
        return False, DriverReason.SETTLING, message
    if not status.pools:
        return True, DriverReason.NO_POOLS, "the driver has published no ResourceSlices; new ones are fenced"
    if status.withheld:
        return True, *_withheld(status, *status.withheld[0])
    return True, DriverReason.POOLS_READY, f"the operator allocates all {status.devices} devices"


def _withheld(status: DriverStatus, pool: str, reason: str, message: str) -> tuple[str, str]:
    return reason, f"{len(status.withheld)} of {status.pools} pools are not used. Pool {pool}: {message}"


class DriverConditions:
    """Keeps the status of each SharingAffinityDriver up to date while this replica leads.

    ``ask`` calls a function with the engine, and ``blind`` lists the outdated watches. ``failing`` receives
    the number of drivers with failing extractors, and ``mixed`` the number of mixed devices by driver.
    ``held_back`` has the reason for each adoption that is held back, by UID.
    """

    def __init__(
        self,
        client: Client,
        *,
        pacer: Pacer,
        ask: Callable[[Callable[[Engine], Any]], Awaitable[Any]],
        blind: Callable[[], list[str]],
        leading: Callable[[], bool],
        rules_served: Callable[[], bool],
        failing: Callable[[int], None],
        now: Callable[[], float],
        wall: Callable[[], datetime.datetime],
        revisions: Revisions | None = None,
        mixed: Callable[[Mapping[tuple[str, ...], float]], None] = lambda _: None,
        held_back: Mapping[str, str] | None = None,
    ) -> None:
        self._held_back = {} if held_back is None else held_back
        self._client, self._pacer = client, pacer
        self._ask, self._blind, self._leading, self._rules_served = ask, blind, leading, rules_served
        self._failing, self._now, self._wall = failing, now, wall
        self._revisions, self._mixed = revisions, mixed
        self._written: dict[str, LiveStatus] = {}
        """The last written status of each SharingAffinityDriver, by UID."""

    async def run(self) -> None:
        """Keep the conditions of all SharingAffinityDrivers up to date until cancelled."""
        revisions, seen = self._revisions or Revisions(), UNSEEN
        found: tuple[DriverStatus, ...] = ()
        while True:
            await asyncio.sleep(INTERVAL)
            if self._revisions is not None:
                if found:
                    await revisions.wait(seen, _TOPICS, CHECK)
                else:
                    await revisions.wait(seen, [DRIVERS.kind])
            seen, latest = UNSEEN, revisions.latest
            if not self._leading():
                self._written.clear()
                self._failing(0)
                self._mixed({})
            elif not self._blind():
                found = await self._ask(lambda engine: engine.reports.driver_statuses(self._now()))
                self._failing(sum(bool(status.failures) for status in found))
                self._mixed({(status.name,): len(status.with_mixed_pods) for status in found})
                self._written = {s.uid: self._written[s.uid] for s in found if s.uid in self._written}
                # No event says when a fence has settled, or why it is held back.
                if not any(status.settling or self._awaits_fence(status) for status in found):
                    seen = latest
                for status in found:
                    try:
                        await self._show(status)
                    except (ApiError, NoAnswerError) as error:
                        log.debug("conditions not written", driver=status.name, problem=str(error))
                        seen = UNSEEN

    def _awaits_fence(self, status: DriverStatus) -> bool:
        return status.accepted and not status.fenced and self._rules_served()

    async def _show(self, status: DriverStatus) -> None:
        held_back = self._held_back.get(status.uid, "")
        view = driver_view(status, rules_served=self._rules_served(), held_back=held_back)
        live = self._written.setdefault(
            status.uid, LiveStatus(self._client, DRIVERS, self._now, lambda: self._wall().timestamp())
        )
        if live.is_shown(view) or not self._leading():
            return
        await self._pacer.wait()
        await live.write(status.name, status.uid, view)
