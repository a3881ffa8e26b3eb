"""kopf's handlers for SharingAffinityDrivers: each object gets a DeviceTaintRule that fences its driver's
devices.

The rule is owned by the object. So deleting the object gives the devices back to kube-scheduler, also while
no operator runs, and no finalizer is needed. The handlers write no annotations either: they compare the
stored rule with the desired rule, for every event but a heartbeat.

The handlers run only while this replica leads; a new leader sees all objects again.

A new fence waits up to 30 seconds for the report of :mod:`others_affected`. An adoption is *held back* if it
would strand workloads, or if that is not known: kube-scheduler goes on serving the driver. That is
possible only before the first fence. So no tenant can lift a fence, or prevent its repair.
"""

import asyncio
from collections.abc import Callable, Mapping
from enum import Enum, auto
from random import Random
from typing import Any, Final

import kopf
import structlog

from sharing_affinity.api import fence_of, names
from sharing_affinity.api.sharing import policy_parameter
from sharing_affinity.engine import DriverStatus
from sharing_affinity.engine.adoption.effects import summary
from sharing_affinity.engine.adoption.replay import Outlook
from sharing_affinity.kube import heartbeats, snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import CLASSES, DRIVERS, Kind
from sharing_affinity.process.pacing import backoff
from sharing_affinity.process.revisions import Revisions
from sharing_affinity.process.spare_time import SpareTime
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.runtime.reporting.others_affected import Ask, OthersAffected, condition

HELD_BACK_POLL: Final = 2.0
"""Seconds between two reads of a held-back SharingAffinityDriver. Its handler gets no event meanwhile."""
HELD_BACK_SHARE: Final = 0.05
MAX_HELD_BACK_PAUSE: Final = 300.0
"""The share of the operator's time for checking a held-back adoption again, and the longest pause."""

log = structlog.get_logger("fence")


def is_fence_of(rule: Mapping[str, Any], driver: Mapping[str, Any]) -> bool:
    """Return whether a DeviceTaintRule taints all devices of a SharingAffinityDriver, and is owned by it."""
    owners = {owner["uid"] for owner in rule["metadata"].get("ownerReferences") or ()}
    return _taints_all(rule, driver["metadata"]["name"]) and driver["metadata"]["uid"] in owners


def _taints_all(rule: Mapping[str, Any], driver: str) -> bool:
    wanted, spec = fence_of(driver, "")["spec"], rule["spec"]
    taint = {key: value for key, value in (spec.get("taint") or {}).items() if key != "timeAdded"}
    return (spec.get("deviceSelector"), taint) == (wanted["deviceSelector"], wanted["taint"])


def _adopts_anyway(driver: Mapping[str, Any]) -> bool:
    annotations = driver["metadata"].get("annotations") or {}
    return annotations.get(names.ADOPT_ANYWAY_ANNOTATION) == "true"


def _intent(driver: Mapping[str, Any]) -> tuple[object, ...]:
    """Return the UID, generation and adopt-anyway flag, which change when an administrator edits a driver."""
    metadata = driver["metadata"]
    return metadata["uid"], metadata["generation"], _adopts_anyway(driver)


def _reason_to_wait(outlook: Outlook) -> str:
    if outlook.stranded:
        return f"these workloads could not start a new pod. {summary(outlook.stranded)}"
    if not outlook.complete:
        return "the check of the workloads has not finished. Run `sharing-affinity preflight -f`."
    return ""


class _Outcome(Enum):
    DONE = auto()
    NOT_SEEN = auto()
    """The engine has not yet seen the current generation of the SharingAffinityDriver."""
    HELD_BACK = auto()


class Fences:
    """Creates and repairs the DeviceTaintRule (the fence) of each SharingAffinityDriver.

    A first fence is held back while workloads could not start a new pod. ``held_back`` receives the
    reason, by the UID of the SharingAffinityDriver.

    ``ask`` calls a function with the engine, and ``blind`` lists the outdated watches. ``leading`` is called
    before each write. ``rules`` is the kind DeviceTaintRule, in the API version that the server has.
    """

    def __init__(
        self,
        client: Client,
        ask: Ask,
        now: Callable[[], float],
        leading: Callable[[], bool],
        rules: Kind,
        metrics: Metrics | None = None,
        *,
        blind: Callable[[], list[str]] = list,
        revisions: Revisions | None = None,
        spare_time: SpareTime | None = None,
        held_back: dict[str, str] | None = None,
    ) -> None:
        self._client, self._ask, self._leading, self.rules = client, ask, leading, rules
        self._now = now
        self._held_back = {} if held_back is None else held_back
        self.others = OthersAffected(
            client, ask, now, leading, metrics, blind=blind, revisions=revisions, spare_time=spare_time
        )

    async def keep(self, name: str) -> None:
        """Create or repair the DeviceTaintRule of the SharingAffinityDriver ``name``, retrying after errors.

        Returns when the rule is correct, the driver object is missing or unusable, or this replica no longer
        leads.
        """
        problem = ""
        for pause in backoff(Random(), limit=60.0):
            if not self._leading():
                return
            try:
                outcome = await self._fence(name)
                while outcome is _Outcome.HELD_BACK and self._leading():
                    outcome = await self._fence(name)
                if outcome is _Outcome.DONE:
                    return
            except (ApiError, NoAnswerError) as error:
                conflict = isinstance(error, ApiError) and error.status == 409
                if not conflict and str(error) != problem:
                    problem = str(error)
                    log.warning("driver not fenced, trying again", driver=name, problem=problem)
            await asyncio.sleep(pause)

    async def _fence(self, name: str) -> _Outcome:
        # The rule first: one that `--cascade=orphan` has just set free must not get its deleted owner back.
        rule = await snapshot.get(self._client, self.rules.item("", names.fence_rule(name)))
        driver = await snapshot.get(self._client, DRIVERS.item("", name))
        if driver is None or "deletionTimestamp" in driver["metadata"]:
            return _Outcome.DONE
        status, stored = await self._status(name), driver["metadata"]
        if status is None or (status.uid, status.generation) != (stored["uid"], stored["generation"]):
            return _Outcome.NOT_SEEN
        if rule is not None and is_fence_of(rule, driver):
            return _Outcome.DONE
        if rule is None and not status.accepted:
            # Without usable extractors, the devices would be nobody's. A correction calls again.
            return _Outcome.DONE
        body = {**fence_of(name, driver["metadata"]["uid"]), "apiVersion": self.rules.group_version}
        if rule is None:
            is_first = not (status.fenced or _adopts_anyway(driver) or await self._was_fenced(name))
            outlook = await self.others.show(name, status.uid, status.generation, is_first=is_first)
            if is_first and (reason := _reason_to_wait(outlook)):
                pause = min(outlook.seconds / HELD_BACK_SHARE, MAX_HELD_BACK_PAUSE)
                await self._hold_back(driver, reason, pause)
                return _Outcome.HELD_BACK
            self._held_back.pop(status.uid, None)
            await self._write("POST", self.rules.path, body)
            affected = condition(outlook)["message"]
            log.info("devices fenced", driver=name, rule=body["metadata"]["name"], affected=affected)
            return _Outcome.DONE
        # Without timeAdded, the fence is as young as this write. A rule that only lacks its owner had no gap.
        if _taints_all(rule, name):
            body["spec"] = rule["spec"]
        body["metadata"]["resourceVersion"] = rule["metadata"]["resourceVersion"]
        await self._write("PUT", self.rules.item("", names.fence_rule(name)), body)
        log.info("fence repaired", driver=name, rule=body["metadata"]["name"])
        return _Outcome.DONE

    async def _was_fenced(self, name: str) -> bool:
        """Return whether the admission policy already refuses other allocators for this driver.

        The policy still does so after the driver's DeviceTaintRule was deleted.
        """
        parameter = await snapshot.get(self._client, CLASSES.item("", policy_parameter.NAME))
        return parameter is not None and name in policy_parameter.fenced_drivers(parameter)

    async def _hold_back(self, driver: Mapping[str, Any], reason: str, seconds: float) -> None:
        """Report why an adoption is held back. Wait ``seconds``, or until the driver object is edited."""
        name, uid = driver["metadata"]["name"], driver["metadata"]["uid"]
        if self._held_back.get(uid) != reason:
            log.warning("adoption held back", driver=name, reason=reason)
        self._held_back[uid] = reason
        until = self._now() + seconds
        while self._leading():
            await asyncio.sleep(HELD_BACK_POLL)
            latest = await snapshot.get(self._client, DRIVERS.item("", name))
            if latest is None or _intent(latest) != _intent(driver):
                self._held_back.pop(uid, None)
                return
            if self._now() >= until:
                return

    async def _status(self, name: str) -> DriverStatus | None:
        found: tuple[DriverStatus, ...] = await self._ask(lambda e: e.reports.driver_statuses(self._now()))
        return next((status for status in found if status.name == name), None)

    async def _write(self, method: str, path: str, body: Mapping[str, Any]) -> None:
        if self._leading():
            await self._client.request(method, path, body=body)


def make_registry(fences: Fences) -> kopf.OperatorRegistry:
    """Return a kopf registry with the handlers for SharingAffinityDrivers and DeviceTaintRules.

    They use ``on.event``, the only type of handler that neither adds finalizers nor annotates objects.
    """
    registry = kopf.OperatorRegistry()
    group, version = fences.rules.group_version.split("/")
    contents = heartbeats.Contents()

    @kopf.on.event(names.GROUP, names.VERSION, names.DRIVER_PLURAL, registry=registry)
    async def driver_changed(name: str, uid: str, event: kopf.RawEvent, **_: Any) -> None:
        if event["type"] == "DELETED":
            contents.forget(uid)
        elif not contents.changed(event["object"]) and event["type"] == "MODIFIED":
            return
        await fences.keep(name)

    @kopf.on.event(group, version, fences.rules.plural, registry=registry)
    async def rule_changed(name: str, **_: Any) -> None:
        """Repair a fence after its DeviceTaintRule was edited or deleted.

        The rule may have lost its owner.
        """
        driver = name.removeprefix(names.fence_rule(""))
        if driver != name:
            await fences.keep(driver)

    return registry
