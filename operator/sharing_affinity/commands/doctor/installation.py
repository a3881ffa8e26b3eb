"""The checks of ``sharing-affinity doctor`` for the product itself: leader, version, webhook."""

from collections.abc import AsyncIterator, Iterator
from typing import Final

from sharing_affinity import __version__
from sharing_affinity.api import names
from sharing_affinity.api.names import VIEW_ROLE
from sharing_affinity.checks.findings import OK, UNKNOWN, WARNING, WRONG, CheckResult
from sharing_affinity.commands.cluster import leadership
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.kinds import DRIVERS, NODE_GROUPS, POLICIES, PRIORITIES, WITHOUT_PRIORITIES
from sharing_affinity.runtime.leader.leader_report import Leader
from sharing_affinity.runtime.plan_rights import EVICTION, MOVES, WORKLOADS

_WEBHOOK: Final = f"/apis/{POLICIES.group_version}/validatingwebhookconfigurations/sharing-affinity"


def operator(leader: Leader | None) -> Iterator[CheckResult]:
    """Check that an operator leads, has its permissions, and has the same version as this command."""
    if leader is None:
        remedy = f"ask an administrator who has ClusterRole {VIEW_ROLE}, or name the Lease with --lease"
        yield CheckResult("leader", UNKNOWN, "the operator's Lease was not read", remedy)
        return
    if outage := leadership.outage(leader):
        yield CheckResult("leader", WRONG, str(outage), outage.advice)
    else:
        yield CheckResult("leader", OK, f"{leader.identity} leads and allocates")
    if leader.leads and EVICTION.name in leader.missing_permissions:
        flag = "--repack" if leader.options and leader.options.repack else "--lock-preemption=evict"
        found = f"the operator has {flag}, but it may not: {EVICTION.name}"
        yield CheckResult("eviction", WRONG, found, EVICTION.remedy)
    for needed in (MOVES, WORKLOADS):
        if leader.leads and needed.name in leader.missing_permissions:
            found = f"{needed.loss}, and the operator lacks one of these rights: {needed.name}"
            yield CheckResult("role", WRONG, found, needed.remedy)
    # The right to node groups matters only if there is one, and its own check says so.
    others = (right for right in leader.missing_permissions if NODE_GROUPS.resource not in right)
    missing = ", ".join(right for right in others if right not in (EVICTION.name, MOVES.name, WORKLOADS.name))
    if leader.leads and missing:
        found = f"the operator may choose unsuitable nodes, because it may not: {missing}"
        if all(PRIORITIES.resource in right for right in missing.split(", ")):
            found = f"{WITHOUT_PRIORITIES}, because the operator may not: {missing}"
        yield CheckResult("role", WRONG, found, "apply the ClusterRole of the operator's version")
    if leader.leads and leader.version == __version__:
        yield CheckResult("version", OK, f"operator and command line have version {__version__}")
    elif leader.leads:
        found = f"the operator has version {leader.version or '(not reported)'}, this command {__version__}"
        yield CheckResult("version", WARNING, found, "use the command line of the operator's version")


async def webhook(client: Client) -> AsyncIterator[CheckResult]:
    """Check that the webhook refuses an invalid SharingAffinityDriver in a dry run.

    The API server silently ignores a failing webhook, so only a request shows that it works.
    """
    typo = {
        "apiVersion": DRIVERS.group_version,
        "kind": DRIVERS.kind,
        "metadata": {"generateName": "doctor-"},
        "spec": {"sharingAffinity": [{"name": "doctor", "expression": "("}]},
    }
    try:
        await client.request("GET", _WEBHOOK)
        await client.request("POST", DRIVERS.path, params={"dryRun": "All"}, body=typo)
    except ApiError as error:
        if f'webhook.{names.GROUP}" denied' in error.message:
            yield CheckResult("webhook", OK, "the webhook refuses invalid extractors")
        elif error.status == 404:
            found = "not installed, so invalid extractors are stored"
            yield CheckResult(
                "webhook", WARNING, found, "install it for early feedback (Helm: webhook.enabled)"
            )
        else:
            yield CheckResult(
                "webhook", UNKNOWN, f"cannot be checked: {error}", "ask a cluster administrator"
            )
    else:
        remedy = "check that the webhook's pods are ready, and that the API server can reach them"
        yield CheckResult("webhook", WRONG, "an invalid extractor was admitted", remedy)
