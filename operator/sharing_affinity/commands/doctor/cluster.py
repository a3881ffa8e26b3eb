"""Runs the checks of ``sharing-affinity doctor`` in order, and checks Kubernetes itself."""

import asyncio
import re
import sys
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from sharing_affinity.api import names
from sharing_affinity.api.keys import some
from sharing_affinity.checks.findings import OK, UNKNOWN, WARNING, WRONG, CheckResult
from sharing_affinity.commands.cluster import leadership
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.commands.cluster.rights import seen
from sharing_affinity.commands.components import extended_resources
from sharing_affinity.commands.doctor import guards, installation, objects, pod_webhook, pods, policies
from sharing_affinity.engine import Options
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import DRIVERS, METADATA, NODES, SLICES
from sharing_affinity.runtime.preflight import version_problems

REVIEWS = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
GATES = {"allowMultipleAllocations": "DRAConsumableCapacity", "taints": "DRADeviceTaints"}
"""Fields of a device that an API server drops if the feature gate is off."""
_ADOPTED_RIGHTS = (
    ("resource.k8s.io", "resourceclaims", ("get",)),
    ("resource.k8s.io", "resourceslices", ("list", "watch", "create", "update", "delete")),
    ("", "nodes", ("get",)),
)
"""The permissions that the Kubernetes package kubeletplugin needs."""
_DRIVER_RIGHTS = (
    ("resource.k8s.io", "resourceclaims", ("get",)),
    ("resource.k8s.io", "resourceslices", ("get", "list", "watch", "create", "update", "delete")),
    (names.GROUP, names.SLICE_PLURAL, ("get", "list", "watch", "create", "update", "delete")),
    (names.GROUP, f"{names.SLICE_PLURAL}/status", ("patch",)),
    ("", "nodes", ("get",)),
    ("", "events", ("create",)),
    ("resource.k8s.io", "resourceclaims/status", ("patch",)),
)
PAUSE: Final = 2.0


async def check(
    client: Client, driver: str | None, account: str | None, lease: str | None = None
) -> list[CheckResult]:
    """Run all checks for one driver or for all drivers, and return the findings, including the good ones.

    If ``account`` names the driver's ServiceAccount, its permissions are checked too.
    """
    reader, findings = ClusterReader(client), [await version(client)]
    findings += await seen("fields", _fields(client, driver or f"doctor.{names.GROUP}"))
    leader = await leadership.find(client, lease)
    findings += installation.operator(leader)
    findings += [*await pods.check(client), *await pods.moving(client)]
    options = await leadership.for_server(client, leader.options if leader and leader.options else Options())
    findings += await seen("policies", policies.check(reader, options))
    findings += await seen("webhook", installation.webhook(client))
    findings += await seen(pod_webhook.CHECK, pod_webhook.check(client))
    if driver and account:
        findings.append(await _rights(client, driver, account))
    findings += await seen("drivers", objects.check(reader, driver, lease, options))
    findings += await seen("guards", guards.check(reader))
    findings += await seen(extended_resources.CHECK, extended_resources.check(reader))
    findings += await extended_resources.lost_labels(reader)
    return findings + await seen("runtime", runtimes(reader))


async def version(client: Client) -> CheckResult:
    """Check that the API server's Kubernetes version is new enough."""
    found = await client.request("GET", "/version")
    for problem in version_problems(found):
        return CheckResult("API server", WRONG, problem, "upgrade the control plane")
    return CheckResult("API server", OK, f"Kubernetes {found.get('gitVersion')}")


async def _fields(client: Client, driver: str) -> AsyncIterator[CheckResult]:
    """Check that the API server stores all device fields that sharing affinity needs.

    A ResourceSlice and a SharingAffinitySlice are created as a dry run. Yields a finding for each.
    """
    device = {
        "name": "doctor",
        "allowMultipleAllocations": True,
        "capacity": {"slots": {"value": "2", "requestPolicy": {"default": "1"}}},
        "taints": [{"key": names.FENCE_KEY, "effect": names.FENCE_EFFECT}],
    }
    extractor = {"name": "doctor", "expression": '"doctor"'}
    pool = {"name": "doctor", "generation": 1, "resourceSliceCount": 2}
    for kind, content in ((SLICES, {"devices": [device]}), (METADATA, {"sharingAffinity": [extractor]})):
        body = {
            "apiVersion": kind.group_version,
            "kind": kind.kind,
            "metadata": {"generateName": "doctor-"},
            "spec": {"driver": driver, "pool": pool, "allNodes": True, **content},
        }
        try:
            stored = await client.request("POST", kind.path, params={"dryRun": "All"}, body=body)
        except ApiError as error:
            absent = error.status == 404
            remedy = "install the custom resource definitions" if absent else "see the message"
            verdict = UNKNOWN if error.status == 403 else WRONG
            why = "the cluster does not know this kind" if absent else error
            yield CheckResult("fields", verdict, f"{kind.kind} cannot be created: {why}", remedy)
            continue
        kept = (stored["spec"].get("devices") or [device])[0]
        dropped = [gate for field, gate in GATES.items() if field not in kept]
        if dropped:
            found = f"the API server drops fields of a {kind.kind}"
            yield CheckResult("fields", WRONG, found, f"enable feature gate {', '.join(dropped)}")
        else:
            yield CheckResult("fields", OK, f"the API server stores all fields of a {kind.kind}")


def rights(driver: str, *, adopted: bool = False) -> list[tuple[str, str, str, str]]:
    """Return the permissions that a driver needs, each as (verb, API group, resource, name)."""
    rules = _ADOPTED_RIGHTS if adopted else _DRIVER_RIGHTS
    plain = [(verb, group, resource, "") for group, resource, verbs in rules for verb in verbs]
    if adopted:
        return plain
    return [*plain, ("associated-node:patch", "resource.k8s.io", "resourceclaims/driver", driver)]


async def _is_adopted(client: Client, driver: str) -> bool:
    """Check whether the driver's extractors come from a SharingAffinityDriver, not from the driver itself."""
    try:
        declared = await client.request("GET", DRIVERS.item("", driver))
    except ApiError:
        return False
    return bool(declared["spec"].get("sharingAffinity"))


async def _rights(client: Client, driver: str, account: str) -> CheckResult:
    missing = []
    for verb, group, path, name in rights(driver, adopted=await _is_adopted(client, driver)):
        resource, _, subresource = path.partition("/")
        asked = {"verb": verb, "group": group, "resource": resource, "subresource": subresource, "name": name}
        user = f"system:serviceaccount:{account.replace('/', ':')}"
        body = {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SubjectAccessReview",
            "spec": {"user": user, "resourceAttributes": asked},
        }
        try:
            answer = await client.request("POST", REVIEWS, body=body)
        except ApiError as error:
            return CheckResult(
                "rights", UNKNOWN, f"cannot be checked: {error}", "ask a cluster administrator"
            )
        if not answer["status"].get("allowed"):
            missing.append(f"{verb} {path}{'.' + group if group else ''}")
    if missing:
        remedy = "apply the ClusterRole and ClusterRoleBinding of the driver's manifests"
        return CheckResult("rights", WRONG, f"{account} may not: {', '.join(missing)}", remedy)
    return CheckResult("rights", OK, f"{account} has all rights that a driver needs")


async def runtimes(reader: ClusterReader) -> AsyncIterator[CheckResult]:
    """Yield a finding on CDI support for each container runtime version that the nodes have."""
    nodes: dict[str, list[str]] = defaultdict(list)
    for node in await reader.read([NODES]):
        info = (node.get("status") or {}).get("nodeInfo") or {}
        nodes[str(info.get("containerRuntimeVersion") or "")].append(node["metadata"]["name"])
    for version, hosts in sorted(nodes.items()):
        yield runtime(version, some(sorted(hosts)))


def runtime(version: str, nodes: str) -> CheckResult:
    """Check whether a container runtime version, such as ``containerd://2.1.4``, supports CDI."""
    name, _, number = version.partition("://")
    found = tuple(map(int, re.findall(r"\d+", number)[:2]))
    oldest = {"containerd": (1, 7), "cri-o": (1, 23)}.get(name)
    if oldest is None or not found:
        return CheckResult(
            "runtime", UNKNOWN, f"{version or 'unknown'} on {nodes}", "check that it supports CDI"
        )
    if found < oldest:
        remedy = "upgrade to containerd 1.7 or CRI-O 1.23"
        return CheckResult("runtime", WRONG, f"{version} on {nodes} does not support CDI", remedy)
    if name == "containerd" and found < (2, 0):
        return CheckResult(
            "runtime", WARNING, f"{version} on {nodes}: CDI is off by default", "set enable_cdi = true"
        )
    return CheckResult("runtime", OK, f"{version} on {nodes} supports CDI")


async def until_healthy(
    check: Callable[[], Awaitable[list[CheckResult]]], seconds: float, *, strict: bool = False
) -> list[CheckResult]:
    """Repeat ``check`` until no finding fails or ``seconds`` have passed, and return the last findings.

    A check that has begun is not interrupted.
    """
    now = asyncio.get_running_loop().time
    deadline, reported = now() + seconds, ""
    while True:
        try:
            findings = await check()
        except (ApiError, NoAnswerError) as error:
            # A new custom resource answers with 404 or 429 at first. Credentials do not improve with time.
            if now() >= deadline or (isinstance(error, ApiError) and error.status in (401, 403)):
                raise
            awaited = f"the API server: {error}"
        else:
            awaited = ", ".join(dict.fromkeys(one.check for one in findings if one.fails(strict=strict)))
            if not awaited or now() >= deadline:
                return findings
        if awaited != reported:
            print(f"waiting for {awaited}", file=sys.stderr, flush=True)
            reported = awaited
        await asyncio.sleep(min(PAUSE, deadline - now()))
