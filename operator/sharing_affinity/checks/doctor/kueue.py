"""Reads what ``sharing-affinity doctor`` needs to judge Kueue. A cluster without Kueue gets no finding."""

from __future__ import annotations

from typing import Final

from sharing_affinity.checks.doctor import queueing, scaling
from sharing_affinity.checks.doctor.autoscalers import Json, labels
from sharing_affinity.checks.doctor.queueing import CHECK
from sharing_affinity.checks.doctor.visible import Visible
from sharing_affinity.checks.verdicts import OK, UNKNOWN, Finding
from sharing_affinity.engine import Options
from sharing_affinity.engine.types import LockPreemption
from sharing_affinity.inspection import leadership
from sharing_affinity.runtime.kube import kinds, snapshot
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.errors import ApiError
from sharing_affinity.runtime.kube.kinds import Kind

_API: Final = "kueue.x-k8s.io/v1beta2"
_FLAVORS: Final = Kind("ResourceFlavor", _API, "resourceflavors")
_TOPOLOGIES: Final = Kind("Topology", _API, "topologies", optional=True)
_WORKLOADS: Final = Kind("Workload", _API, "workloads", namespaced=True)
_DEFINITIONS: Final = Kind("CustomResourceDefinition", "apiextensions.k8s.io/v1", "customresourcedefinitions")
_DEFAULT_SERVICE: Final = {"namespace": "kueue-system", "name": "kueue-webhook-service"}


async def check(client: Client, driver: str | None, lease: str | None, options: Options) -> list[Finding]:
    """Check Kueue's configuration, the flavors for the nodes of one driver or of all, and waiting jobs."""
    try:
        if not await snapshot.serves(client, _FLAVORS):
            return []
    except ApiError:
        return []
    read = Visible(client)
    findings = await _configuration(read, await _own_namespaces(client, read, lease))
    findings += await _topologies(read, driver, options)
    findings += await _jobs(read, options)
    findings += read.gaps(CHECK)
    return findings or [Finding(CHECK, OK, "no setting of Kueue was found that conflicts with locks")]


async def _own_namespaces(client: Client, read: Visible, lease: str | None) -> list[Json]:
    """Find the namespaces with pods of this product. Helm gives the operator's namespace no label."""
    try:
        operators, _ = await leadership.locate(client, lease)
    except ApiError:
        operators = ""
        read.unseen.append("the operator's ClusterRoleBinding")
    return [
        raw
        for raw in await read.all(kinds.NAMESPACES) or ()
        if raw["metadata"]["name"] == operators
        or labels(raw).get("app.kubernetes.io/part-of") == "sharing-affinity"
    ]


async def _configuration(read: Visible, namespaces: list[Json]) -> list[Finding]:
    # A search by name would also find a ConfigMap that a tenant made. Kueue's definitions name its Service.
    if not (definitions := await read.named(_DEFINITIONS, "localqueues.kueue.x-k8s.io")):
        return []
    webhook = definitions[0]["spec"]["conversion"].get("webhook") or {}
    service = (webhook.get("clientConfig") or {}).get("service") or _DEFAULT_SERVICE
    namespace = service["namespace"]
    name = f"{service['name'].removesuffix('-webhook-service')}-manager-config"
    found = await read.named(kinds.CONFIG_MAPS, name, namespace)
    if found == []:
        missing = f"Kueue's configuration was not checked: there is no ConfigMap {namespace}/{name}"
        return [Finding(CHECK, UNKNOWN, missing, queueing.COMPARE)]
    return queueing.configuration(found[0], namespaces) if found else []


async def _topologies(read: Visible, driver: str | None, options: Options) -> list[Finding]:
    flavors = queueing.choosing_nodes(await read.all(_FLAVORS) or (), await read.all(_TOPOLOGIES) or ())
    if not flavors:
        return []
    shared = scaling.by_node(await read.pools(driver, options) or ())
    nodes = [raw for raw in await read.all(kinds.NODES) or () if raw["metadata"]["name"] in shared]
    return list(queueing.topologies(flavors, nodes))


async def _jobs(read: Visible, options: Options) -> list[Finding]:
    waiting = queueing.waiting(await read.selected(kinds.PODS, "spec.nodeName=,status.phase=Pending") or ())
    findings = list(queueing.held_quota(waiting))
    if waiting and options.lock_preemption is not LockPreemption.OFF:
        findings += queueing.priorities(waiting, await read.all(_WORKLOADS) or ())
    return findings
