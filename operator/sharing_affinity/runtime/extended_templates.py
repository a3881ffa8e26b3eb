"""Keeps the ResourceClaimTemplates of pods whose extended resources were converted.

The leader creates a template when a pod that waits names it, and replaces it when its DeviceClass asks
for something else. A template stays while any pod names it, so that the next replica gets its claim without
the operator. It is deleted when two sweeps in a row find no such pod. If a pod arrives just then, it only
waits for the new template.

All of this follows from the pods, so a new leader needs nothing from the last one. A template that somebody
else has made is used as it is.
"""

import asyncio
import math
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any, Final

import structlog

from sharing_affinity.api import DeviceClass, Pod, names
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.api.sharing import extended_resources
from sharing_affinity.api.sharing.extended_resources import MANAGED_BY, TURN_ON, shape_of
from sharing_affinity.engine import Engine, Notice
from sharing_affinity.engine.workloads.objects import needs_template
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import CLASSES, TEMPLATES
from sharing_affinity.process.revisions import UNSEEN, Topic
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.leader.take_over import Lead

type Key = tuple[str, str]
"""Namespace and name of a template."""

INTERVAL: Final = 0.25
IDLE_INTERVAL: Final = 2.0
"""Minimum seconds between two checks of the pods: with a converting DeviceClass, and without any."""
RETRY: Final = 5.0
"""Seconds until a failed write is retried, and between lists of templates while a pod lacks its claim."""
BATCH: Final = 10
"""Maximum number of templates that are written at once."""
TIMEOUT: Final = 8.0
"""Timeout of a write, in seconds. A webhook that hangs in one namespace delays other namespaces this long."""

log = structlog.get_logger("extended-resources")


class ExtendedTemplates:
    """Creates, replaces and deletes the ResourceClaimTemplates for converted extended resources.

    ``sweep`` is the number of seconds between two searches for unused templates.
    """

    def __init__(self, client: Client, controller: Controller, lead: Lead, sweep: float) -> None:
        self._client, self._controller, self._lead, self._sweep = client, controller, lead, sweep
        self._classes: dict[str, DeviceClass] = {}
        self._stored: dict[Key, dict[str, Any]] = {}
        """The operator's templates, and those of others that a pod has named since the last list."""
        self._listed_at = self._swept_at = -math.inf
        self._unused: set[Key] = set()
        """The templates that the last sweep found unused."""
        self._surplus: set[Key] = set()
        """The templates that the last two sweeps both found unused. They will be deleted."""
        self._outdated: set[Key] = set()
        self._tried_at: dict[Key, float] = {}
        self._problems: dict[Key | None, str] = {}
        """The last logged error of each template, and of the list (key None), to avoid repeating it."""

    async def run(self) -> None:
        """Create, replace and delete the claim templates of converted extended resources, until cancelled.

        Only the leader does so, after a change of DeviceClasses or pods, and for a periodic sweep.
        """
        revisions, seen = self._controller.revisions, UNSEEN
        while True:
            await asyncio.sleep(INTERVAL if self._classes else IDLE_INTERVAL)
            await revisions.wait(seen, (CLASSES.kind, Topic.TEMPLATE_USERS), self._until_sweep())
            seen, latest = UNSEEN, revisions.latest
            if not self._lead.leading or self._controller.blind():
                self._listed_at, self._unused, self._surplus = -math.inf, set(), set()
                continue
            try:
                if await self._turn():
                    seen = latest
            except (ApiError, NoAnswerError) as error:
                self._warn(None, "cannot list templates", error)
                await asyncio.sleep(RETRY)

    def _until_sweep(self) -> float | None:
        is_on = self._classes or self._stored
        return max(0.0, self._swept_at + self._sweep - self._controller.now()) if is_on else None

    async def _turn(self) -> bool:
        """Create, replace or delete one batch of the ResourceClaimTemplates for converted extended resources.

        A template is created if a waiting pod names it, replaced if its DeviceClass has changed, and deleted
        if two sweeps found it unused. Returns whether no work is left.
        """
        sweeps = self._controller.now() - self._swept_at >= self._sweep
        published, pods = await self._controller.ask(_with_all_pods if sweeps else _with_waiting_pods)
        classes, now = extended_resources.converting(published), self._controller.now()
        waiting = _by_template(pod for pod in pods if pod.claims and needs_template(pod))
        lacking = any(_lacks_claim(pod, key) for key, named in waiting.items() for pod in named)
        changed = self._listed_at == -math.inf or classes != self._classes
        if changed or (sweeps and (classes or self._stored)):
            await self._list(now)
            # Not after each list: admission may change every template, so that none ever looks right.
            self._classes, self._outdated, self._tried_at = classes, _outdated(self._stored, classes), {}
        elif lacking and now - self._listed_at >= RETRY:
            await self._list(now)
        if sweeps:
            unused = self._stored.keys() - _by_template(pods).keys()
            self._swept_at, self._unused, self._surplus = now, unused, unused & self._unused
        self._unused -= waiting.keys()
        self._surplus -= waiting.keys()
        batch = self._batch([*(waiting.keys() - self._stored.keys()), *self._outdated, *self._surplus], now)
        await asyncio.gather(*(self._settle(key, waiting.get(key, ())) for key in batch))
        return not (lacking or self._tried_at)

    def _batch(self, due: Iterable[Key], now: float) -> list[Key]:
        """Choose up to `BATCH` of the ``due`` ResourceClaimTemplates to write now, and note them as tried.

        Templates that were never tried come first. One that was tried waits `RETRY` seconds.
        """
        tried_at = self._tried_at = {key: self._tried_at.get(key, -math.inf) for key in due}
        self._problems = {key: text for key, text in self._problems.items() if key in tried_at}
        batch = sorted((key for key, at in tried_at.items() if now - at >= RETRY), key=tried_at.__getitem__)
        tried_at |= dict.fromkeys(batch[:BATCH], now)
        return batch[:BATCH]

    async def _list(self, now: float) -> None:
        params = {"labelSelector": "=".join(MANAGED_BY)}
        listed = (await self._client.request("GET", TEMPLATES.path, params=params))["items"]
        own = filter(extended_resources.is_own, listed)
        self._stored = {(raw["metadata"]["namespace"], raw["metadata"]["name"]): raw for raw in own}
        self._listed_at = now

    async def _settle(self, key: Key, pods: Iterable[Pod]) -> None:
        """Delete the stored ResourceClaimTemplate ``key``, if any, and create it anew unless it is unused.

        On failure, those of ``pods`` that lack their claim get an Event.
        """
        is_surplus = key in self._surplus
        self._surplus.discard(key)  # after a failure, the next sweep is early enough
        try:
            if key in self._stored:
                await self._delete(key)
            self._outdated.discard(key)
            problem = "" if is_surplus else await self._create(key)
        except (ApiError, NoAnswerError) as error:
            self._warn(key, "cannot write a template", error)
            # Quotas and policies answer with 403 too.
            has_no_right = f'resource "{TEMPLATES.plural}" in API group' in str(error)
            problem = f"the operator may not create it; {TURN_ON}" if has_no_right else str(error)
        if problem:
            message = f"ResourceClaimTemplate {key[1]} for an extended resource is missing: {problem}."
            self._controller.tell(
                Notice(NoticeReason.TEMPLATE_NOT_CREATED, "Pod", *pod.key, message, pod.meta.uid)
                for pod in pods
                if _lacks_claim(pod, key)
            )

    async def _create(self, key: Key) -> str:
        """Create the ResourceClaimTemplate ``key`` for a converted extended resource, unless it exists.

        Returns an empty string, or why no such template can be made, such as a missing DeviceClass. Raises
        `ApiError`, `NoAnswerError`.
        """
        path = TEMPLATES.item(*key)
        # A create that ends in a conflict would still count against a quota for a while.
        if (stored := await snapshot.get(self._client, path)) is None:
            if (wanted := extended_resources.template_named(*key, self._classes)) is None:
                return _why_unwanted(key[1], self._classes)
            path = replace(TEMPLATES, within=key[0]).path
            stored = await self._client.request("POST", path, body=wanted, within=TIMEOUT)
            log.info("template created", template="/".join(key))
        self._stored[key] = stored
        return ""

    async def _delete(self, key: Key) -> None:
        body = {"preconditions": {"uid": self._stored[key]["metadata"]["uid"]}}
        try:
            await self._client.request("DELETE", TEMPLATES.item(*key), body=body, within=TIMEOUT)
            log.info("template deleted", template="/".join(key))
        except ApiError as error:
            if error.status not in (404, 409):
                raise
        del self._stored[key]

    def _warn(self, key: Key | None, what: str, error: Exception) -> None:
        if self._problems.get(key) != str(error):
            self._problems[key] = str(error)
            log.warning(what, problem=str(error))


def _with_waiting_pods(engine: Engine) -> tuple[tuple[DeviceClass, ...], tuple[Pod, ...]]:
    return engine.reports.classes_and_pools()[0], tuple(engine.workload_objects.template_users.values())


def _with_all_pods(engine: Engine) -> tuple[tuple[DeviceClass, ...], tuple[Pod, ...]]:
    return engine.reports.classes_and_pools()[0], engine.reports.inventory().pods


def _outdated(stored: Mapping[Key, dict[str, Any]], classes: Mapping[str, DeviceClass]) -> set[Key]:
    return {
        key
        for key, raw in stored.items()
        if (wanted := extended_resources.template_named(*key, classes))
        and not extended_resources.asks_for_the_same(raw, wanted)
    }


def _by_template(pods: Iterable[Pod]) -> dict[Key, list[Pod]]:
    found: dict[Key, list[Pod]] = defaultdict(list)
    for pod in pods:
        for entry in pod.claims:
            if shape_of(entry.template) and not pod.meta.deleting:
                found[pod.meta.namespace, entry.template].append(pod)
    return found


def _lacks_claim(pod: Pod, key: Key) -> bool:
    return any(entry.template == key[1] and not entry.claim for entry in pod.claims)


def _why_unwanted(template: str, classes: Mapping[str, DeviceClass]) -> str:
    name = template.partition(".")[2]
    if name in classes:
        return f"a claim has at most {names.MAX_RESULTS_PER_CLAIM} devices"
    label = f"{names.EXTENDED_RESOURCES_LABEL}=convert"
    return f"no DeviceClass {name} has the label {label}; restore the label, or recreate the pod"
