"""Checks regularly that the engine's memory equals the API server.

The audit reads a consistent list of all claims. When the watch has passed the resourceVersion of that list,
the engine compares its holders with it. There should never be a difference. If there is one, it is logged and
counted, claims are listed again, and the engine derives all holders from that list.

The audit also restores views that somebody deleted.
"""

import asyncio
import marshal
import zlib
from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Any, Final

import structlog

from sharing_affinity.api import Node
from sharing_affinity.engine.audit import audit, misplaced_steps
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError, RestoredError
from sharing_affinity.kube.kinds import CLAIMS
from sharing_affinity.kube.reflector import Reflector
from sharing_affinity.kube.snapshot import pages
from sharing_affinity.runtime.controller import Controller
from sharing_affinity.runtime.reporting.metrics import Metrics

STEP: Final = 50
"""Number of claims that the audit compares in one step. Parsing a claim of real size takes 0.2 ms."""

log = structlog.get_logger("audit")


class AuditError(Exception):
    """Memory differs from the API server, and `--strict-audit` ends the process."""


class _PackedClaims:
    """The pages of a claim list, compressed while the watch catches up. A decoded claim takes about 8 KiB."""

    def __init__(self) -> None:
        self._pages: list[bytes | list[dict[str, Any]]] = []

    def add(self, claims: list[dict[str, Any]]) -> None:
        for raw in claims:
            raw["metadata"].pop("managedFields", None)
        try:
            self._pages.append(zlib.compress(marshal.dumps(claims), 1))
        except ValueError:  # opaque parameters can have more levels than marshal accepts
            self._pages.append(claims)

    def __iter__(self) -> Iterator[dict[str, Any]]:
        for page in self._pages:
            yield from marshal.loads(zlib.decompress(page)) if isinstance(page, bytes) else page


async def run(
    client: Client,
    claims: Reflector,
    controller: Controller,
    metrics: Metrics,
    *,
    interval: float,
    strict: bool,
) -> None:
    """Compare the engine's claims with the API server every ``interval`` seconds, until cancelled.

    Differences are logged, counted and repaired. With ``strict``, they also raise `AuditError`.
    """
    while True:
        await asyncio.sleep(interval)
        try:
            differences = await once(client, claims, controller)
        except (ApiError, NoAnswerError) as error:
            log.warning("no audit", problem=str(error))
            continue
        if differences is None:
            continue
        metrics.audits.inc()
        if differences:
            metrics.audit_differences.inc(len(differences))
            log.error("memory differs from the API server", differences=differences[:20])
            if strict:
                raise AuditError("; ".join(differences[:20]))


async def once(client: Client, claims: Reflector, controller: Controller) -> tuple[str, ...] | None:
    """Compare the engine's claims with the API server once, and repair any difference.

    Also restores deleted SharingAffinityPools, and writes Events for bound pods whose claim is allocated for
    another node. Returns the differences, or None if the watch did not reach the list's resourceVersion in
    time. Raises `RestoredError` if etcd went back to an earlier state.
    """
    lists = claims.status.lists
    differences = await _differences(client, claims, controller)
    if differences and claims.status.lists != lists:
        # The feed has skipped events, so memory may never have seen a claim that is deleted by now.
        again = await _differences(client, claims, controller)
        differences = again and tuple(sorted({*differences} & {*again}))
    if differences is None:
        return None
    if not controller.blind():
        known = await controller.ask_later(lambda engine: engine.reports.inventory())
        nodes = (node for node in dict(known.setting)["Node"] if isinstance(node, Node))
        steps = misplaced_steps(nodes, known.claims, known.pods)
        controller.tell(chain.from_iterable(await controller.in_steps(steps)))
    await controller.show_all()
    if differences:
        await claims.relist()
        await controller.repair()
    return differences


async def _differences(client: Client, claims: Reflector, controller: Controller) -> tuple[str, ...] | None:
    items = _PackedClaims()
    delivered, version = claims.delivered, 0
    async for page in pages(client, CLAIMS):
        version = int(page["metadata"]["resourceVersion"])
        items.add(page.get("items") or [])
        await asyncio.sleep(0)
    if version < delivered:
        raise RestoredError(f"the list of claims has resourceVersion {version}, it had {delivered}")
    # The next event or bookmark passes the version of the list, within about a minute.
    if not await claims.passed(version, 150.0):
        log.info("no audit: the feed of claims did not pass the list in time")
        return None
    return await compare(controller, items, str(version))


async def compare(controller: Controller, items: Iterable[dict[str, Any]], version: str) -> tuple[str, ...]:
    """Return the differences between the engine and a list of claims. Runs in steps between decisions."""
    steps: Iterator[tuple[str, ...]] = await controller.ask(
        lambda engine: audit(engine.state, _typed(items), version, STEP)
    )
    return tuple(chain.from_iterable(await controller.in_steps(steps)))


def _typed(items: Iterable[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    for raw in items:
        raw["kind"], raw["apiVersion"] = CLAIMS.kind, CLAIMS.group_version
        yield raw
