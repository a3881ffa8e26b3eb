"""The checks of ``sharing-affinity doctor`` for nodes that are down, and for holders that do not end."""

from __future__ import annotations

from collections.abc import Iterator

from sharing_affinity.api.findings import Cause
from sharing_affinity.api.keys import some
from sharing_affinity.checks.verdicts import UNKNOWN, WARNING, Denied, Finding
from sharing_affinity.engine import Applied, Engine
from sharing_affinity.inspection import down_nodes, holder_pods, stuck_holders
from sharing_affinity.runtime.kube.client import Client


async def check(client: Client, engine: Engine, only: str | None) -> list[Finding]:
    """Check one driver, or all. The engine has the pools and claims, and gets the nodes and pods."""
    if not engine.affinity_pools():
        return []
    claims = [claim for claim in engine.inventory().claims if claim.allocation is not None]
    for raw in await down_nodes.nodes(client):
        engine.observe(Applied(raw), client.server_time)
    pods, unseen = (
        await holder_pods.read(client, await client.login.namespace(), claims) if claims else ([], ())
    )
    for pod in pods:
        engine.take("Pod", pod, client.server_time)
    found = list(findings(engine, only, client.server_time, sees_all_pods=not unseen))
    if unseen:
        found.append(Denied("holders", UNKNOWN, "cannot list all pods", "ask a cluster administrator"))
    return found


def findings(
    engine: Engine, only: str | None, now: float, *, sees_all_pods: bool = True
) -> Iterator[Finding]:
    tables = engine.lock_table(pool for pool in engine.affinity_pools() if only in (None, pool[0]))
    lost = [table for table in tables for device in table.devices if device.node_down]
    if lost:
        places = some(sorted({table.node or f"of pool {table.pool}" for table in lost}))
        found = f"{len(lost)} device(s) are unusable, because their node is down: node {places}"
        yield Finding("nodes", WARNING, found, Cause.NODE_DOWN.advice)
    by_node: dict[str, list[dict[str, object]]] = {}
    for device, entries in stuck_holders.find(engine, now, sees_all_pods=sees_all_pods).items():
        for entry in entries if only in (None, device[0]) else ():
            by_node.setdefault(entry["node"] or "", []).append(entry)
    for _, entries in sorted(by_node.items()):
        found = f"holders do not end: {stuck_holders.listing(entries)}"
        yield Finding("holders", WARNING, found, stuck_holders.ADVICE)
