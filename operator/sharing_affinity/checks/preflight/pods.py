"""The checks of ``sharing-affinity preflight`` for what would stop the pods of an install.

An install succeeds even if none of its pods can be created: admission judges pods only when a controller
creates them. So one pod of each workload is created here as a dry run.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Sequence
from typing import Any, Final

from sharing_affinity.api import parse_node, quantity
from sharing_affinity.checks.preflight.workloads import Workload
from sharing_affinity.checks.verdicts import OK, UNKNOWN, WRONG, Finding
from sharing_affinity.nodes import static_reason
from sharing_affinity.runtime.kube import snapshot
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.errors import ApiError, NoAnswerError
from sharing_affinity.runtime.kube.kinds import NODES

_API_SERVERS: Final = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"
#: The status does not tell refusals apart, only the message does.
_NO_PERMISSION: Final = 'cannot create resource "pods"'
_CLASS_NEEDS_QUOTA: Final = "insufficient quota to match these scopes"
_AGAIN: Final = "then check your settings with --manifests"


async def admission(client: Client, workloads: Sequence[Workload]) -> AsyncIterator[Finding]:
    """Check that the API server admits a pod of each workload."""
    for workload in workloads:
        # A dry run needs a namespace that exists. The rules of the whole cluster hold in any namespace.
        exists = await snapshot.get(client, f"/api/v1/namespaces/{workload.namespace}")
        namespace = workload.namespace if exists else "default"
        refusal = await _refusal(client, workload, namespace)
        found = f"namespace {namespace} {'refuses' if refusal else 'admits'} pods of {workload.name}"
        if not exists:
            found = f"namespace {workload.namespace} does not exist yet; {found}"
        if not refusal:
            yield Finding("pods", OK, found)
        elif _CLASS_NEEDS_QUOTA in refusal:
            yield Finding("pods", WRONG, f"{found}: {refusal}", "add a ResourceQuota for the priority class")
        elif exists:
            yield Finding("pods", WRONG, f"{found}: {refusal}", f"change the rule or the pods, {_AGAIN}")
        else:
            yield Finding("pods", UNKNOWN, f"{found}: {refusal}", "create the namespace, and check again")


async def _refusal(client: Client, workload: Workload, namespace: str) -> str:
    """Return why the pod is refused, leaving out what the install itself provides."""
    spec = dict(workload.raw["spec"])
    account = spec.get("serviceAccountName")
    if account and not await snapshot.get(
        client, f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}"
    ):
        del spec["serviceAccountName"]
    refusal = await _dry_run(client, namespace, {**workload.raw, "spec": spec})
    if _CLASS_NEEDS_QUOTA in refusal and workload.brings_quota:
        return await _dry_run(client, namespace, {**workload.raw, "spec": {**spec, "priorityClassName": ""}})
    return refusal


async def _dry_run(client: Client, namespace: str, pod: dict[str, Any]) -> str:
    try:
        await client.request(
            "POST", f"/api/v1/namespaces/{namespace}/pods", params={"dryRun": "All"}, body=pod
        )
    except ApiError as error:
        if error.status in (401, 429) or _NO_PERMISSION in error.message:
            raise
        return " ".join(error.message.split())
    except NoAnswerError as error:  # these two refusals have status 500
        if _CLASS_NEEDS_QUOTA not in str(error) and "failed calling webhook" not in str(error):
            raise
        return str(error).split(": 500 ", 1)[-1]
    return ""


async def quotas(client: Client, workloads: Sequence[Workload]) -> AsyncIterator[Finding]:
    """Report quotas without room for all replicas of new Deployments. A dry run counts only one pod."""
    needs: dict[str, Counter[str]] = {}
    for one in workloads:
        path = f"/apis/apps/v1/namespaces/{one.namespace}/deployments/{one.name}"
        if one.replicas and not await snapshot.get(client, path):
            charged = {resource: amount * one.replicas for resource, amount in one.charge.items()}
            needs.setdefault(one.namespace, Counter()).update(charged)
    for namespace, needed in needs.items():
        for quota in (await client.request("GET", f"/api/v1/namespaces/{namespace}/resourcequotas"))["items"]:
            if quota["spec"].get("scopes") or quota["spec"].get("scopeSelector"):
                continue
            for resource, text in quota["spec"].get("hard", {}).items():
                hard = quantity.parse(text)
                used = quantity.parse(quota["status"].get("used", {}).get(resource, "0"))
                total = quantity.Quantity(used.nano + needed[resource], hard.form)
                if needed[resource] and total > hard:
                    name = f"ResourceQuota {namespace}/{quota['metadata']['name']}"
                    found = f"{name} limits {resource} to {text}, which is too little for all replicas"
                    yield Finding("quota", WRONG, found, f"raise it to {quantity.canonical(total)} or more")


async def nodes(client: Client, workloads: Sequence[Workload]) -> AsyncIterator[Finding]:
    """Report workloads that the labels and taints of all nodes exclude."""
    known = [parse_node(raw) for raw in await snapshot.read(client, (NODES,))]
    for workload in workloads:
        if known and all(static_reason(workload.pod, node) for node in known):
            found = f"every node is cordoned, tainted or not selected for pods of {workload.name}"
            yield Finding("nodes", WRONG, found, f"change tolerations or nodeSelector, {_AGAIN}")


async def network(client: Client, workloads: Sequence[Workload]) -> AsyncIterator[Finding]:
    """Report NetworkPolicies that block the API server. They apply to the port behind its Service."""
    for port in (await snapshot.get(client, _API_SERVERS) or {}).get("ports") or ():
        for workload in workloads:
            if workload.egress and port["port"] not in workload.egress:
                found = f"NetworkPolicy {workload.name} blocks port {port['port']} of the API server"
                remedy = f"add the port to networkPolicy.apiServerPorts, {_AGAIN}"
                yield Finding("network", WRONG, found, remedy)
