"""The checks of ``sharing-affinity preflight``."""

import time
from collections.abc import AsyncIterator, Collection, Sequence
from typing import Final

from sharing_affinity.api.sharing import policy_parameter
from sharing_affinity.checks.findings import OK, WRONG, CheckResult
from sharing_affinity.checks.snapshot import load
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.commands.cluster.rights import seen
from sharing_affinity.commands.components import extended_resources
from sharing_affinity.commands.doctor.cluster import runtimes, version
from sharing_affinity.commands.preflight import pods, upgrade
from sharing_affinity.commands.preflight.workloads import Workload
from sharing_affinity.engine import Options
from sharing_affinity.engine.reports.fenced_classes import FencedClasses
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import CLAIMS, CLASSES, POLICIES, SLICES, TAINT_RULES, TEMPLATES
from sharing_affinity.runtime import preflight
from sharing_affinity.simulator.api_server import admission

INSTALLED: Final = (
    ("", "v1", "namespaces"),
    ("apiextensions.k8s.io", "v1", "customresourcedefinitions"),
    ("rbac.authorization.k8s.io", "v1", "clusterroles"),
    ("rbac.authorization.k8s.io", "v1", "clusterrolebindings"),
    ("admissionregistration.k8s.io", "v1", "mutatingadmissionpolicies"),
    ("admissionregistration.k8s.io", "v1", "mutatingadmissionpolicybindings"),
    ("admissionregistration.k8s.io", "v1", "validatingadmissionpolicies"),
    ("admissionregistration.k8s.io", "v1", "validatingadmissionpolicybindings"),
    ("admissionregistration.k8s.io", "v1", "validatingwebhookconfigurations"),
    ("flowcontrol.apiserver.k8s.io", "v1", "flowschemas"),
)
"""The cluster-scoped resources that an install creates, each as (API group, version, plural)."""
_GENERATED: Final = "resource.kubernetes.io/pod-claim-name"
"""Annotation of claims that come from a template."""


async def check(
    reader: ClusterReader, workloads: Sequence[Workload], schedulers: Collection[str], lease: str | None
) -> list[CheckResult]:
    """Run the checks before an install, and return all findings, including the good ones.

    ``schedulers`` are the names of the schedulers whose pods the operator will serve.
    """
    findings = [await version(client := reader.client)]
    if findings[0].verdict == WRONG:
        return findings
    for name, found in (
        ("feature gates", _gates(client)),
        ("permissions", _permissions(client)),
        ("pods", pods.admission(client, workloads, schedulers)),
        ("quota", pods.quotas(client, workloads)),
        ("nodes", pods.nodes(reader, workloads)),
        ("network", pods.network(client, workloads)),
        ("runtime", runtimes(reader)),
        ("claims", _claims(reader)),
        ("version", upgrade.operator_version(client, lease)),
        ("moves", upgrade.open_moves(client)),
        ("locks", upgrade.size_limits(reader)),
        (extended_resources.CHECK, extended_resources.check(reader, installed=False)),
    ):
        findings += await seen(name, found)
    return findings


async def _gates(client: Client) -> AsyncIterator[CheckResult]:
    if off := await preflight.gates_off(client, "default"):
        found = f"{', '.join(off)} is off in the API server"
        yield CheckResult("feature gates", WRONG, found, "enable it in API server, scheduler and kubelets")
    else:
        yield CheckResult("feature gates", OK, "the API server stores all fields of a ResourceClaim")


async def _permissions(client: Client) -> AsyncIterator[CheckResult]:
    needed = [("create", group, served, plural, "") for group, served, plural in INSTALLED]
    if missing := await preflight.missing_permissions(client, needed):
        remedy = "install as a user with ClusterRole cluster-admin"
        yield CheckResult("permissions", WRONG, "; ".join(missing), remedy)
    else:
        yield CheckResult("permissions", OK, "you may create all that is installed")


async def _claims(reader: ClusterReader) -> AsyncIterator[CheckResult]:
    """Yield a finding for each existing claim or template that the admission policies would refuse."""
    engine, _ = load(await reader.read((CLASSES, SLICES, TAINT_RULES)), Options(), time.time())
    params = policy_parameter.encode(FencedClasses().find(*engine.reports.classes_and_pools()))
    policies, accepted = admission.policies(await reader.read([POLICIES])), True
    for kind in (CLAIMS, TEMPLATES):
        for raw in await reader.read([kind]):
            if _GENERATED in (raw["metadata"].get("annotations") or {}):
                continue
            for policy in policies:
                for message in admission.refusals(policy, kind.plural, raw, params):
                    name = f"{kind.kind} {raw['metadata']['namespace']}/{raw['metadata']['name']}"
                    remedy = "correct the object before you create it again"
                    yield CheckResult("claims", WRONG, f"{name} will be refused: {message}", remedy)
                    accepted = False
    if accepted:
        yield CheckResult("claims", OK, "the admission policies accept all claims and templates")
