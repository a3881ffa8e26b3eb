"""The check of ``sharing-affinity doctor`` for the pod webhook, whose failures the API server ignores."""

from collections.abc import AsyncIterator
from typing import Final

from sharing_affinity.api import names
from sharing_affinity.checks.findings import OK, UNKNOWN, WARNING, WRONG, CheckResult
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.kinds import DRIVERS, POD_WEBHOOK, POLICIES, SERVICES

CHECK: Final = "pod webhook"
_CONFIGURATION: Final = f"/apis/{POLICIES.group_version}/validatingwebhookconfigurations/{POD_WEBHOOK}"
_FLOW_SCHEMA: Final = f"/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/{POD_WEBHOOK}"
_APPLY: Final = "apply manifests/components/pod-webhook again, or upgrade the Helm release"
_PROBE: Final = {
    "apiVersion": DRIVERS.group_version,
    "kind": DRIVERS.kind,
    "metadata": {"generateName": "doctor-", "labels": {f"{names.GROUP}/doctor": "pod-webhook"}},
    "spec": {"sharingAffinity": []},
}


async def check(client: Client) -> AsyncIterator[CheckResult]:
    """Check the configuration of the pod webhook, if installed, and that the API server reaches it."""
    configuration = await snapshot.get(client, _CONFIGURATION)
    services = await client.request(
        "GET", SERVICES.path, params={"fieldSelector": f"metadata.name={POD_WEBHOOK}"}
    )
    if not configuration or not services["items"]:
        if configuration or services["items"]:
            kind = "Service" if configuration else "ValidatingWebhookConfiguration"
            yield CheckResult(CHECK, WRONG, f"{kind} {POD_WEBHOOK} is missing", _APPLY)
        return
    if any(webhook["failurePolicy"] != "Ignore" for webhook in configuration.get("webhooks") or ()):
        found = "its failurePolicy is Fail, so pods of all drivers wait while the operator is down"
        yield CheckResult(CHECK, WRONG, found, _APPLY)
        return
    if await snapshot.get(client, _FLOW_SCHEMA) is None:
        found = f"FlowSchema {POD_WEBHOOK} is missing, so delayed requests take kube-scheduler's seats"
        yield CheckResult(CHECK, WARNING, found, _APPLY)
    yield await _probe(client)


async def _probe(client: Client) -> CheckResult:
    try:
        await client.request("POST", DRIVERS.path, params={"dryRun": "All"}, body=_PROBE)
    except ApiError as error:
        if f'"doctor.pods.{names.GROUP}" denied' in error.message:
            return CheckResult(CHECK, OK, "the API server reaches it")
        return CheckResult(CHECK, UNKNOWN, f"cannot be checked: {error}", "ask a cluster administrator")
    found = "it does not answer, so pods fail once in kube-scheduler, and wait some seconds longer"
    remedy = (
        f"read the operator's log, and check that Service {POD_WEBHOOK} has an endpoint which the API "
        "server can reach; a firewall must allow port 9443"
    )
    return CheckResult(CHECK, WRONG, found, remedy)
