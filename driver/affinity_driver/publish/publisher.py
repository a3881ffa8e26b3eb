"""Keeps the slices of a pool published.

Devices that were open to kube-scheduler are fenced first. Their extractors follow after the settle time,
when all schedulers have seen the fence: until then kube-scheduler may still allocate a device.

The custom resource definition of 0.8.0 drops ``default``, which would make an optional key required, and
close all devices in use. A dry run finds that out first. The pool is then published without its optional
keys, with the Event ``DroppedFields``. The driver still compares them when it prepares a claim.
"""

import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace

import structlog

from affinity_driver.events import DriverEvents
from affinity_driver.json_types import JsonObject
from affinity_driver.kube import ApiError, KubeClient
from affinity_driver.metrics import Metrics
from sharing_affinity.api import Extractor
from sharing_affinity.api.parsing.reader import format_time, parse_time
from sharing_affinity.api.sharing.rollout import Rollout, published, rolled_out, with_rollout

from .compare import differences, gates_of
from .loop import Loop
from .plan import Verb, Write, fence_ages, has_open_devices, keep_fence_age, onto, plan
from .slices import METADATA_SLICES, RESOURCE_SLICES, Member, Pool, members, problems

MAX_MESSAGE = 4096
MANY_FAILURES = 5
CALM_RENEWALS, CALM_WINDOW, CALM_SECONDS = 6, 60.0, 15.0
"""After six renewals within a minute, wait 15 seconds before the next: every scheduler reads each of them."""


@dataclass(eq=False)
class Publisher:
    """Publishes the pool of ``driver`` on ``node``. ``pool`` returns its current content.

    ``resync`` and ``settle`` are the seconds between two passes, and between fence and extractors.
    """

    api: KubeClient
    driver: str
    node: str
    pool: Callable[[], Pool]
    metrics: Metrics
    events: DriverEvents
    resync: float = 30.0
    settle: float = 30.0

    def __post_init__(self) -> None:
        self._selector = f"spec.driver={self.driver},spec.nodeName={self.node}"
        watched = dict.fromkeys((RESOURCE_SLICES, METADATA_SLICES), self._selector)
        self.loop = Loop(self.api, "publish", self.sync, watched, self._failed, self._calm)
        self._fenced_since: dict[str, str] = {}
        self._settled_at: float | None = None
        self._rollout: Rollout | None = None
        self._extractors: tuple[Extractor, ...] | None = None
        self._as_stored: dict[tuple[str, str], tuple[JsonObject, JsonObject]] = {}
        self._dropped: dict[tuple[str, str], str] = {}
        self._left_out = ""
        self._renewals: deque[float] = deque(maxlen=CALM_RENEWALS)
        self._log = structlog.get_logger("affinity_driver.publish")

    def sync(self) -> float:
        """Make one pass; returns the seconds until the next. Raises ApiError."""
        pool = self.pool()
        wrong = problems(pool)
        if wrong:
            self._report("PoolInvalid", "the pool is invalid and not published: " + "; ".join(wrong))
            return self.resync
        existing = {path: self._list(path, pool) for path in (RESOURCE_SLICES, METADATA_SLICES)}
        rollout = self._current_rollout(pool, existing[METADATA_SLICES])
        if rollout is not None:
            pool = replace(pool, extractors=rollout.extractors)
        pool = self._storable(pool, existing[METADATA_SLICES])
        settling = self._settling(pool, existing)
        if settling > 0:
            pool = replace(pool, extractors=())
        self._fenced_since.update(fence_ages(existing[RESOURCE_SLICES]))
        wanted = {(member.collection, member.name): member for member in members(pool)}
        if rollout is not None and pool.extractors:
            first = next(iter(wanted))
            wanted[first] = replace(wanted[first], body=with_rollout(wanted[first].body, rollout))
        todo = plan([self._as_accepted(member) for member in wanted.values()], existing)
        for write in todo.writes:
            self._perform(write, wanted.get((write.collection, write.name)), todo.generation)
        if settling <= 0:
            self._extractors = pool.extractors
        self._dropped = {key: text for key, text in self._dropped.items() if key in wanted}
        self._write_condition(list(wanted.values()), existing[METADATA_SLICES])
        if todo.writes:
            self._log.info("published", pool=pool.node, generation=todo.generation, writes=len(todo.writes))
            self._renewals.append(time.monotonic())
        self.metrics.published(todo.generation, len(wanted), len(todo.writes))
        return settling if settling > 0 else self.resync

    @property
    def last_extractors(self) -> tuple[Extractor, ...]:
        """The extractors that the last pass has published. Empty before the first."""
        return self._extractors or ()

    def extractors(self) -> tuple[Extractor, ...]:
        """The published extractors, which the operator uses for allocations. Raises ApiError.

        Until the first successful pass they are read from the API server: another driver version may have
        published them.
        """
        if self._extractors is not None:
            return self._extractors
        pool = self.pool()
        return published(self._list(METADATA_SLICES, pool)) or pool.extractors

    def _current_rollout(self, pool: Pool, metadata: list[JsonObject]) -> Rollout | None:
        """The roll-out on the pool. It is remembered while a fence settles, when the pool has no metadata."""
        if metadata:
            self._rollout = rolled_out(metadata)
        if self._rollout is None or not pool.extractors:
            return None
        if not self._rollout.finished(pool.extractors):
            return self._rollout
        for index, item in enumerate(metadata):
            if rolled_out([item]) is not None:
                path = f"{METADATA_SLICES}/{item['metadata']['name']}"
                metadata[index] = self.api.update(path, with_rollout(item, None))
        self._log.info("roll-out finished: this driver version has the same extractors", pool=pool.node)
        self._rollout = None
        return None

    def _storable(self, pool: Pool, metadata: Sequence[JsonObject]) -> Pool:
        """The pool without its optional keys, if the API server would drop their defaults."""
        optional = tuple(extractor for extractor in pool.extractors if extractor.default)
        if not optional or self._stores_defaults(replace(pool, extractors=optional), metadata):
            self._left_out = ""
            return pool
        problem = (
            f"the API server drops the default of key {', '.join(one.name for one in optional)}; "
            "upgrade the operator and its custom resource definitions"
        )
        if problem != self._left_out:
            self._left_out = problem
            self.metrics.dropped_fields(METADATA_SLICES, len(optional))
            self._report("DroppedFields", problem)
        required = tuple(extractor for extractor in pool.extractors if not extractor.default)
        # A pool needs one key. Without any, not even the claims that set it would get a device.
        return replace(pool, extractors=required or optional)

    def _stores_defaults(self, pool: Pool, metadata: Sequence[JsonObject]) -> bool:
        if any(extractor.default for extractor in published(metadata)):
            return True
        member = members(pool)[0]
        body = member.with_generation(1)
        if there := next((item for item in metadata if item["metadata"]["name"] == member.name), None):
            body = {**body, "spec": {**there["spec"], "sharingAffinity": body["spec"]["sharingAffinity"]}}
            stored = self.api.update(f"{METADATA_SLICES}/{member.name}?dryRun=All", onto(there, body))
        else:
            stored = self.api.create(f"{METADATA_SLICES}?dryRun=All", body)
        return any(extractor.default for extractor in published([stored]))

    def _settling(self, pool: Pool, existing: Mapping[str, Sequence[JsonObject]]) -> float:
        """Seconds until the extractors may be published."""
        if not pool.fenced or not pool.extractors:
            self._settled_at = None
            return 0.0
        now = time.monotonic()
        slices = existing[RESOURCE_SLICES]
        if has_open_devices(slices):
            self._settled_at = now + self.settle
            self._fenced_since.clear()
            self._log.info("fencing devices that were open to kube-scheduler", seconds=self.settle)
        elif self._settled_at is None and not existing[METADATA_SLICES] and (ages := fence_ages(slices)):
            # The previous driver process ended while the fence settled. The server's clock may differ.
            age = max(0.0, time.time() - max(parse_time(text) or 0.0 for text in ages.values()))
            self._settled_at = now + self.settle - age
        return max(0.0, self._settled_at - now) if self._settled_at is not None else 0.0

    def _as_accepted(self, member: Member) -> Member:
        """The slice without the fields that the API server drops, to compare it with what is stored."""
        sent, stored = self._as_stored.get((member.collection, member.name), (None, None))
        if sent is None or stored is None or sent != member.body["spec"]:
            return member
        return replace(member, body={**member.body, "spec": stored})

    def _list(self, collection: str, pool: Pool) -> list[JsonObject]:
        try:
            return list(self.api.list(collection, {"fieldSelector": self._selector}).get("items") or ())
        except ApiError as error:
            if error.code == 404 and collection == METADATA_SLICES and not pool.extractors:
                return []  # devices without sharing affinity need no custom resources
            raise

    def _perform(self, write: Write, wanted: Member | None, generation: int) -> None:
        path = f"{write.collection}/{write.name}"
        if write.verb is Verb.DELETE or wanted is None:
            metadata = write.body["metadata"]
            self.api.delete(path, uid=metadata["uid"], resource_version=metadata["resourceVersion"])
            return
        # Send all fields each time: the feature gate may be on by now.
        body = {**write.body, "spec": wanted.with_generation(generation)["spec"]}
        body = keep_fence_age(body, self._fenced_since)
        if write.verb is Verb.CREATE:
            stored = self.api.create(write.collection, body)
        else:
            stored = self.api.update(path, body)
        self._fenced_since.update(fence_ages([stored]))
        key = (write.collection, write.name)
        self._dropped.pop(key, None)
        self._as_stored.pop(key, None)
        dropped = list(differences(body["spec"], stored.get("spec"), "spec"))
        if dropped:
            kept = {name: value for name, value in stored["spec"]["pool"].items() if name != "generation"}
            self._as_stored[key] = (wanted.body["spec"], {**stored["spec"], "pool": kept})
            self.metrics.dropped_fields(write.collection, len(dropped))
            gates = gates_of(dropped)
            because = f"; feature gate {', '.join(gates)} seems to be off" if gates else ""
            self._dropped[key] = (
                f"{write.body['kind']} {write.name}: the API server dropped {', '.join(dropped[:5])}{because}"
            )
            self._report("DroppedFields", self._dropped[key])

    def _write_condition(self, wanted: Sequence[Member], metadata: Sequence[JsonObject]) -> None:
        """Write the condition ``Published`` of our SharingAffinitySlices if it has changed."""
        existing = {
            item["metadata"]["name"]: (item.get("status") or {}).get("conditions") or [] for item in metadata
        }
        problem = "; ".join(filter(None, (self._left_out, *map(self._dropped.get, sorted(self._dropped)))))
        condition = {
            "type": "Published",
            "status": "False" if problem else "True",
            "reason": "DroppedFields" if problem else "AsWanted",
            "message": problem[:MAX_MESSAGE] or "devices and extractors are stored as the driver sent them",
        }
        for member in wanted:
            if member.collection != METADATA_SLICES:
                continue
            before: JsonObject = next(
                (c for c in existing.get(member.name, ()) if c["type"] == condition["type"]), {}
            )
            if all(before.get(field) == value for field, value in condition.items()):
                continue
            same_status = before.get("status") == condition["status"]
            since = before["lastTransitionTime"] if same_status else format_time(time.time())
            body = {
                "apiVersion": member.body["apiVersion"],
                "kind": member.body["kind"],
                "metadata": {"name": member.name},
                "status": {"conditions": [{**condition, "lastTransitionTime": since}]},
            }
            self.api.apply_status(f"{member.collection}/{member.name}", body, "affinity-driver", force=True)

    def _report(self, reason: str, message: str) -> None:
        self._log.error("cannot publish", reason=reason, problem=message)
        self.events.warn(reason, message)

    def _failed(self, error: Exception, times: int) -> None:
        self.metrics.publish_failed()
        if times == MANY_FAILURES:
            self._report("PublishFailing", f"devices cannot be published: {error}")

    def _calm(self) -> float:
        """Seconds to wait because another client keeps changing the slices."""
        full = len(self._renewals) == CALM_RENEWALS
        if not full or time.monotonic() - self._renewals[0] >= CALM_WINDOW:
            return 0.0
        self._report("SlicesContested", "another client keeps changing this driver's slices")
        return CALM_SECONDS
