"""Writes the parameter of the admission policies: the fenced DeviceClasses and drivers.

Only the leader writes, and only if the stored object differs. It reads the object after each change, also of
the object itself, and once a minute. So it repairs one that was edited or deleted.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Any, Final, NamedTuple

import structlog

from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import DeviceClass, names
from sharing_affinity.api.sharing import policy_parameter
from sharing_affinity.engine import Engine
from sharing_affinity.engine.reports import fenced_drivers
from sharing_affinity.engine.reports.fenced_classes import FencedClasses
from sharing_affinity.engine.reports.fenced_drivers import Declarations
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import APPLY, MERGE_PATCH, Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import CLASSES, DRIVERS, METADATA, SLICES, TAINT_RULES
from sharing_affinity.process.revisions import UNSEEN, Revisions

INTERVAL: Final = 1.0
"""Minimum seconds between two searches for fenced DeviceClasses and drivers."""
CHECK: Final = 60.0
"""Seconds after which the stored policy parameter is read again, even without a change."""
_PARAMETER: Final = CLASSES.item("", policy_parameter.NAME)
_DEFINITION: Final = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{METADATA.resource}"
_TOPICS: Final = tuple(kind.kind for kind in (CLASSES, SLICES, METADATA, DRIVERS, TAINT_RULES))

log = structlog.get_logger("policy-parameter")


class _Wanted(NamedTuple):
    """The desired content of the admission policies' parameter.

    ``version`` is the parameter's resourceVersion in the watch, so that an edit counts as a change.
    """

    classes: frozenset[str]
    drivers: list[policy_parameter.FencedDriver]
    version: str


class PolicyParameter:
    """Writes the DeviceClass that tells the admission policies which classes and drivers are fenced.

    Only the leader writes. ``ask`` calls a function with the engine, and ``blind`` lists the outdated
    watches. ``self_tainting`` names the drivers that taint their own devices.
    """

    def __init__(
        self,
        client: Client,
        *,
        ask: Callable[[Callable[[Engine], Any]], Awaitable[Any]],
        blind: Callable[[], list[str]],
        leading: Callable[[], bool],
        now: Callable[[], float],
        self_tainting: Collection[str] = (),
        revisions: Revisions | None = None,
    ) -> None:
        self._client = client
        self._ask, self._blind, self._leading, self._now = ask, blind, leading, now
        self._self_tainting, self._classes = self_tainting, FencedClasses()
        self._revisions = revisions

    async def run(self) -> None:
        """Keep the fenced classes and drivers up to date in the policies' parameter, until cancelled."""
        stored: _Wanted | None = None
        read_at, problem = 0.0, ""
        revisions, seen = self._revisions or Revisions(), UNSEEN
        while True:
            await asyncio.sleep(INTERVAL)
            if self._revisions is not None:
                await revisions.wait(seen, _TOPICS, read_at + CHECK - self._now() if stored else CHECK)
            seen, latest = UNSEEN, revisions.latest
            if self._blind():
                continue
            is_behind, *found = await self._ask(_look)
            if not is_behind:
                seen = latest
            # In a thread, since one selector may take as long as its cost limit allows. A standby searches as
            # well: the first search takes longest, and a new leader has other work.
            wanted = await asyncio.to_thread(self._search, *found)
            if not self._leading():
                stored = None
                continue
            if wanted == stored and self._now() - read_at < CHECK:
                continue
            try:
                await self._store(wanted)
            except (ApiError, NoAnswerError) as error:
                if str(error) != problem:
                    problem = str(error)
                    log.warning("the parameter of the admission policies is not up to date", problem=problem)
                await asyncio.sleep(5 * INTERVAL)
                seen = UNSEEN
                continue
            stored, read_at, problem = wanted, self._now(), ""

    def _search(
        self, classes: tuple[DeviceClass, ...], pools: tuple[Pool, ...], declared: Declarations
    ) -> _Wanted:
        own = next((one for one in classes if one.meta.name == policy_parameter.NAME), None)
        drivers = fenced_drivers.find(declared, pools, self._self_tainting)
        return _Wanted(self._classes.find(classes, pools), drivers, own.meta.resource_version if own else "")

    async def _store(self, wanted: _Wanted) -> None:
        stored = await snapshot.get(self._client, _PARAMETER)
        before = policy_parameter.fenced_drivers(stored) if stored else ()
        classes, drivers = wanted.classes, fenced_drivers.in_force(wanted.drivers, before)
        body = policy_parameter.encode(classes, drivers)
        if stored is not None and _has(stored, body):
            return
        # This owner keeps the class while no driver is fenced, and takes it along on uninstall.
        definition = await self._client.request("GET", _DEFINITION)
        owner = {key: definition[key] for key in ("apiVersion", "kind")}
        body["metadata"]["ownerReferences"].append(
            owner | {k: definition["metadata"][k] for k in ("name", "uid")}
        )
        if stored is not None:
            body["metadata"]["annotations"] = dict.fromkeys(_ours(stored)) | body["metadata"]["annotations"]
        # RBAC can limit a create to one name only if it is a patch.
        content_type = APPLY if stored is None else MERGE_PATCH
        params = {"fieldManager": "sharing-affinity-operator"}
        await self._client.request("PATCH", _PARAMETER, params=params, content_type=content_type, body=body)
        log.info("DeviceClasses with fenced devices", classes=len(classes), drivers=[d.name for d in drivers])


def _look(engine: Engine) -> tuple[bool, tuple[DeviceClass, ...], tuple[Pool, ...], Declarations]:
    """Return whether the engine has work left, and its DeviceClasses, pools and driver declarations.

    Work can be left because a DeviceTaintRule for many pools is applied to them step by step.
    """
    reports = engine.reports
    return engine.extract(0) > 0, *reports.classes_and_pools(), Declarations.of(reports.inventory())


def _ours(stored: Mapping[str, Any]) -> dict[str, str]:
    annotations = stored["metadata"].get("annotations") or {}
    return {key: value for key, value in annotations.items() if f"{names.GROUP}/" in key}


def _has(stored: Mapping[str, Any], wanted: Mapping[str, Any]) -> bool:
    """Return whether the stored parameter equals the desired DeviceClass, with the CRD as its last owner."""
    metadata, owners = stored["metadata"], stored["metadata"].get("ownerReferences") or [{}]
    return bool(
        _ours(stored) == wanted["metadata"]["annotations"]
        and stored["spec"].get("selectors") == wanted["spec"]["selectors"]
        and wanted["metadata"]["labels"].items() <= metadata.get("labels", {}).items()
        and (owners[:-1], owners[-1].get("name"))
        == (wanted["metadata"]["ownerReferences"], METADATA.resource)
    )
