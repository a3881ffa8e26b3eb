"""kopf's handlers for SharingAffinityDrivers: each object gets a DeviceTaintRule that fences its driver's
devices.

The rule is owned by the object. So deleting the object gives the devices back to kube-scheduler, also while
no operator runs, and no finalizer is needed. The handlers write no annotations either: they compare what is
there with what there has to be, for every event but a heartbeat.

They run only while this replica leads; a new leader sees all objects again.

A new fence waits for the report of :mod:`others_affected`, which needs the lists of all objects. That wait
ends after 30 seconds, because a fence must not depend on advice.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from random import Random
from typing import Any

import kopf
import structlog

from sharing_affinity.api import fence_of, names
from sharing_affinity.engine import DriverStatus
from sharing_affinity.kube import heartbeats, snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import DRIVERS, Kind
from sharing_affinity.process.pacing import backoff
from sharing_affinity.process.revisions import Revisions
from sharing_affinity.process.spare_time import SpareTime
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.runtime.reporting.others_affected import Ask, OthersAffected

log = structlog.get_logger("fence")


def is_fence_of(rule: Mapping[str, Any], driver: Mapping[str, Any]) -> bool:
    """Whether a stored rule is the one that the object needs, and goes with it."""
    owners = {owner["uid"] for owner in rule["metadata"].get("ownerReferences") or ()}
    return _taints_all(rule, driver["metadata"]["name"]) and driver["metadata"]["uid"] in owners


def _taints_all(rule: Mapping[str, Any], driver: str) -> bool:
    wanted, spec = fence_of(driver, "")["spec"], rule["spec"]
    taint = {key: value for key, value in (spec.get("taint") or {}).items() if key != "timeAdded"}
    return (spec.get("deviceSelector"), taint) == (wanted["deviceSelector"], wanted["taint"])


class Fences:
    """What the handlers do. ``ask``, ``now``, ``blind`` and ``revisions`` are the controller's, ``leading``
    is asked before each write. ``rules`` are DeviceTaintRules in the version that the server has."""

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
    ) -> None:
        self._client, self._ask, self._leading, self.rules = client, ask, leading, rules
        self._now = now
        self.others = OthersAffected(
            client, ask, now, leading, metrics, blind=blind, revisions=revisions, spare_time=spare_time
        )

    async def keep(self, name: str) -> None:
        """Return when the fence stands, or the object of this name is not there or cannot be used."""
        problem = ""
        for pause in backoff(Random(), limit=60.0):
            if not self._leading():
                return
            try:
                if await self._fence(name):
                    return
            except (ApiError, NoAnswerError) as error:
                conflict = isinstance(error, ApiError) and error.status == 409
                if not conflict and str(error) != problem:
                    problem = str(error)
                    log.warning("driver not fenced, trying again", driver=name, problem=problem)
            await asyncio.sleep(pause)

    async def _fence(self, name: str) -> bool:
        # The rule first: one that `--cascade=orphan` has just set free must not get its deleted owner back.
        rule = await snapshot.get(self._client, self.rules.item("", names.fence_rule(name)))
        driver = await snapshot.get(self._client, DRIVERS.item("", name))
        if driver is None or "deletionTimestamp" in driver["metadata"]:
            return True
        status, stored = await self._status(name), driver["metadata"]
        if status is None or (status.uid, status.generation) != (stored["uid"], stored["generation"]):
            return False  # the engine has not seen it yet
        if rule is not None and is_fence_of(rule, driver):
            return True
        if rule is None and not status.accepted:
            return True  # without usable extractors the devices would be nobody's; a correction calls again
        body = {**fence_of(name, driver["metadata"]["uid"]), "apiVersion": self.rules.group_version}
        if rule is None:
            affected = await self.others.show(name, status.uid, status.generation)
            await self._write("POST", self.rules.path, body)
            log.info("devices fenced", driver=name, rule=body["metadata"]["name"], affected=affected)
            return True
        # Without timeAdded, the fence is as young as this write. A rule that only lacks its owner had no gap.
        if _taints_all(rule, name):
            body["spec"] = rule["spec"]
        body["metadata"]["resourceVersion"] = rule["metadata"]["resourceVersion"]
        await self._write("PUT", self.rules.item("", names.fence_rule(name)), body)
        log.info("fence repaired", driver=name, rule=body["metadata"]["name"])
        return True

    async def _status(self, name: str) -> DriverStatus | None:
        found: tuple[DriverStatus, ...] = await self._ask(lambda e: e.driver_statuses(self._now()))
        return next((status for status in found if status.name == name), None)

    async def _write(self, method: str, path: str, body: Mapping[str, Any]) -> None:
        if self._leading():
            await self._client.request(method, path, body=body)


def make_registry(fences: Fences) -> kopf.OperatorRegistry:
    """The handlers. ``on.event`` is the only kind that neither adds finalizers nor annotates objects."""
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
        """Somebody has edited or deleted a rule. The edit may have removed its owner."""
        driver = name.removeprefix(names.fence_rule(""))
        if driver != name:
            await fences.keep(driver)

    return registry
