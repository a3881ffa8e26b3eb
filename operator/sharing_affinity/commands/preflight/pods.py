"""The checks of ``sharing-affinity preflight`` for problems that would keep the operator's pods from running.

An install succeeds even if none of its pods can be created: admission judges pods only when a controller
creates them. So one pod of each workload is created here as a dry run.
"""

from collections import Counter
from collections.abc import AsyncIterator, Collection, Iterator, Sequence
from typing import Final

from sharing_affinity.api import Node, Pod, parse_node, parse_pod
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.keys import some
from sharing_affinity.api.parsing import quantity
from sharing_affinity.checks.findings import OK, UNKNOWN, WRONG, CheckResult
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.commands.components.dry_run import CLASS_NEEDS_QUOTA, dry_run
from sharing_affinity.commands.preflight.workloads import Workload
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import NODES
from sharing_affinity.nodes import static_reason
from sharing_affinity.runtime.scaling.placeholder_writes import GATES_REMEDY

_API_SERVERS: Final = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"
_AGAIN: Final = "then check your settings with --manifests"


async def admission(
    client: Client, workloads: Sequence[Workload], schedulers: Collection[str]
) -> AsyncIterator[CheckResult]:
    """Create a pod of each workload of the install as a dry run, and yield whether the API server admits it.

    It is also a problem if admission adds a scheduling gate, or sets a scheduler that is not in
    ``schedulers``.
    """
    for workload in workloads:
        # A dry run needs a namespace that exists. The rules of the whole cluster hold in any namespace.
        exists = await snapshot.get(client, f"/api/v1/namespaces/{workload.namespace}")
        namespace = workload.namespace if exists else "default"
        admitted, refusal = await _admit(client, workload, namespace)
        found = f"namespace {namespace} {'refuses' if refusal else 'admits'} pods of {workload.name}"
        if not exists:
            found = f"namespace {workload.namespace} does not exist yet; {found}"
        if admitted is not None:
            # Rules for the namespace default need not hold for the one that is missing.
            verdict = WRONG if exists else UNKNOWN
            changes = [*_changes(workload, admitted, schedulers, found, verdict)]
            for finding in changes or [CheckResult("pods", OK, found)]:
                yield finding
        elif CLASS_NEEDS_QUOTA in refusal:
            yield CheckResult(
                "pods", WRONG, f"{found}: {refusal}", "add a ResourceQuota for the priority class"
            )
        elif exists:
            yield CheckResult("pods", WRONG, f"{found}: {refusal}", f"change the rule or the pods, {_AGAIN}")
        else:
            yield CheckResult("pods", UNKNOWN, f"{found}: {refusal}", "create the namespace, and check again")


def _changes(
    workload: Workload, admitted: Pod, schedulers: Collection[str], found: str, on_gates: str
) -> Iterator[CheckResult]:
    if gates := [gate for gate in admitted.gates if gate not in workload.pod.gates]:
        problem = f"{found}, but adds the scheduling gate {gates[0]}, so they would not start"
        yield CheckResult("pods", on_gates, problem, GATES_REMEDY)
    if admitted.scheduler != workload.pod.scheduler and admitted.scheduler not in schedulers:
        problem = (
            f"{found}, but changes their scheduler to {admitted.scheduler}. The operator allocates no device "
            "for pods that get this name"
        )
        yield CheckResult("pods", WRONG, problem, "see docs/limitations.md#other-schedulers")


async def _admit(client: Client, workload: Workload, namespace: str) -> tuple[Pod | None, str]:
    """Create a pod of the workload as a dry run, and return the admitted pod or the reason for a refusal.

    A missing ServiceAccount or quota that the install itself creates does not count as a refusal.
    """
    spec = dict(workload.raw["spec"])
    account = spec.get("serviceAccountName")
    if account and not await snapshot.get(
        client, f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}"
    ):
        del spec["serviceAccountName"]
    admitted, refusal = await dry_run(client, namespace, {**workload.raw, "spec": spec})
    if CLASS_NEEDS_QUOTA in refusal and workload.brings_quota:
        spec["priorityClassName"] = ""
        admitted, refusal = await dry_run(client, namespace, {**workload.raw, "spec": spec})
    return parse_pod(admitted) if admitted else None, refusal


async def quotas(client: Client, workloads: Sequence[Workload]) -> AsyncIterator[CheckResult]:
    """Yield a finding for each quota without room for all replicas of the install's new Deployments.

    The dry runs do not show this, because each counts only one pod.
    """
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
                    yield CheckResult(
                        "quota", WRONG, found, f"raise it to {quantity.canonical(total)} or more"
                    )


async def nodes(reader: ClusterReader, workloads: Sequence[Workload]) -> AsyncIterator[CheckResult]:
    """Yield a finding for each workload of the install whose pods no node can run.

    A node is ruled out by its labels, its taints, a cordon, or because it is down.
    """
    known = [parse_node(raw) for raw in await reader.read([NODES])]
    for workload in workloads:
        if problem := without_node(workload.name, workload.pod, known):
            yield problem


def without_node(name: str, pod: Pod, known: Sequence[Node]) -> CheckResult | None:
    """Return a finding if none of the ``known`` nodes can run a pod of the workload ``name``."""
    fitting = [node for node in known if static_reason(pod, node) in (None, Cause.NODE_DOWN())]
    if known and not fitting:
        found = f"every node is cordoned, tainted or not selected for pods of {name}"
        return CheckResult("nodes", WRONG, found, f"change tolerations or nodeSelector, {_AGAIN}")
    if fitting and all(node.is_down for node in fitting):
        found = f"every node that pods of {name} can use is down: {some([node.name for node in fitting])}"
        return CheckResult("nodes", WRONG, found, Cause.NODE_DOWN.advice)
    return None


async def network(client: Client, workloads: Sequence[Workload]) -> AsyncIterator[CheckResult]:
    """Yield a finding for each workload of the install whose NetworkPolicy blocks the API server's port.

    The port that counts is the one behind the Service ``kubernetes``.
    """
    for port in (await snapshot.get(client, _API_SERVERS) or {}).get("ports") or ():
        for workload in workloads:
            if workload.egress and port["port"] not in workload.egress:
                found = f"NetworkPolicy {workload.name} blocks port {port['port']} of the API server"
                remedy = f"add the port to networkPolicy.apiServerPorts, {_AGAIN}"
                yield CheckResult("network", WRONG, found, remedy)
