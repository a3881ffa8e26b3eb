"""Finds the workloads whose next pod no present pod stands for, such as a Deployment with 0 replicas."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator
from typing import Any, Final

from sharing_affinity.api import BadObject, Pod
from sharing_affinity.api.controllers import VERSIONS, Ref, controller_of, parse_controller, workload_of
from sharing_affinity.inspection.workload_pods import CRON_JOBS
from sharing_affinity.runtime.kube import snapshot, workloads
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.errors import ApiError
from sharing_affinity.runtime.kube.kinds import Kind

JSON = dict[str, Any]

KINDS: Final = {kind.kind: kind for kind in (*map(workloads.KINDS.__getitem__, VERSIONS), CRON_JOBS)}


async def read(client: Client) -> tuple[list[JSON], list[Kind]]:
    """List all workloads. Also returns the kinds that the caller may not list. Raises `ApiError`."""
    denied = set()

    async def listed(kind: Kind) -> list[JSON]:
        try:
            return await snapshot.read(client, [kind])
        except ApiError as error:
            if error.status != 403:
                raise
        denied.add(kind)
        return []

    lists = await asyncio.gather(*map(listed, KINDS.values()))
    return [raw for objects in lists for raw in objects], [kind for kind in KINDS.values() if kind in denied]


def next_pods(objects: Iterable[JSON], pods: Iterable[Pod]) -> Iterator[tuple[str, Pod] | BadObject]:
    """Yield the kind and the next pod of each idle workload, or why it cannot be read.

    The pods of a CronJob or of a paused Deployment may be of an earlier template, so these always count.
    """
    live = (pod for pod in pods if not pod.finished and not pod.meta.deleting)
    busy = {ref for pod in live for ref in (controller_of(pod), workload_of(pod))}
    for raw in objects:
        try:
            view = parse_controller(raw)
        except BadObject as error:
            yield error
            continue
        is_idle = view.paused or Ref(raw["kind"], *view.meta.key) not in busy
        is_revision = view.parent is not None and raw["kind"] != "Job"
        if is_idle and not (is_revision or view.meta.deleting or _has_ended(raw)):
            yield raw["kind"], view.next_pod()


def _has_ended(raw: JSON) -> bool:
    conditions = (raw.get("status") or {}).get("conditions") or ()
    return any(one["type"] in ("Complete", "Failed") and one["status"] == "True" for one in conditions)
