"""``sharing-affinity webhook`` as a real process, and the API server sent to it.

The manifests are applied as they ship, but for two things a control plane without nodes cannot have: the
Service points to this host instead of to pods, and the configuration names the port the process got.
"""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import yaml

from e2e.cluster import Cluster
from e2e.errors import ApiError
from harness.control_plane.operator import APPLY, ROOT, SYSTEM, Program, eventually

ACCOUNT = "sharing-affinity-webhook"
CONFIGURATION = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/sharing-affinity"
SECRET = f"/api/v1/namespaces/{SYSTEM}/secrets/sharing-affinity-webhook"
SLICES = "/apis/sharingaffinity.dev/v1alpha1/sharingaffinityslices"
LEFT_OUT = ("Deployment", "PodDisruptionBudget")

Json = dict[str, Any]


def install(cluster: Cluster, port: int = 443) -> Path:
    """Apply manifests/webhook without its workload; a kubeconfig of its ServiceAccount."""
    rendered = cluster.kubectl("kustomize", str(ROOT / "manifests/webhook"))
    kept = [one for one in yaml.safe_load_all(rendered) if one["kind"] not in LEFT_OUT]
    for one in kept:
        if one["kind"] == "Service":
            one["spec"] = {"type": "ExternalName", "externalName": "localhost"}
        elif one["kind"] == "ValidatingWebhookConfiguration":
            for entry in one["webhooks"]:
                entry["clientConfig"]["service"]["port"] = port
    cluster.kubectl(*APPLY, "-f", "-", stdin=yaml.safe_dump_all(kept))
    return cluster.service_account_kubeconfig(SYSTEM, ACCOUNT)


def remove(cluster: Cluster) -> None:
    """Remove the webhook configuration, so that the next install starts without a certificate."""
    for path in (CONFIGURATION, SECRET):
        try:
            cluster.request("DELETE", path)
        except ApiError as error:
            if error.status != 404:
                raise


class Webhook(Program):
    """One webhook."""

    def __init__(self, kubeconfig: Path, *flags: str) -> None:
        super().__init__("webhook", kubeconfig, "--listen", "127.0.0.1:0", *flags)

    @property
    def admission(self) -> int:
        """The port for the API server; 0 while the webhook does not listen."""
        told = (json.loads(line) for line in self.lines if '"event": "admission"' in line)
        return next((int(line["port"]) for line in told), 0)


@contextmanager
def serving(cluster: Cluster, kubeconfig: Path, *flags: str) -> Iterator[Webhook]:
    """A webhook the API server asks; stopped at the end."""
    webhook = Webhook(kubeconfig, *flags)
    try:
        eventually("the webhook to listen", lambda: webhook.admission or ended(webhook))
        send_to(cluster, webhook.admission)
        yield webhook
    finally:
        webhook.stop()
        print(f"--- webhook, exit {webhook.process.returncode} ---\n{webhook.log[-8000:]}")


def ended(webhook: Webhook) -> int:
    assert webhook.process.poll() is None, f"the webhook ended:\n{webhook.log}"
    return 0


def send_to(cluster: Cluster, port: int) -> None:
    """Point the configuration to a port, and wait until the API server uses it."""
    install(cluster, port)
    eventually("the API server to ask the webhook", lambda: refuses(cluster))


def refuses(cluster: Cluster) -> bool:
    """Whether a slice that cannot compile is refused now. Nothing is stored either way."""
    try:
        cluster.request("POST", f"{SLICES}?dryRun=All", slice_of("probe", {"k": "nonsense("}))
    except ApiError as error:
        return "denied the request" in str(error)
    return False


def slice_of(pool: str, keys: dict[str, str], **meta: Any) -> Json:
    """A SharingAffinitySlice; the webhook needs nothing else of a pool."""
    return {
        "apiVersion": "sharingaffinity.dev/v1alpha1",
        "kind": "SharingAffinitySlice",
        "metadata": {"generateName": f"{pool}-", **meta},
        "spec": {
            "driver": "nic.sharingaffinity.dev",
            "nodeName": pool,
            "pool": {"name": pool, "generation": 1, "resourceSliceCount": 3},
            "sharingAffinity": [
                {"name": name, "expression": expression} for name, expression in keys.items()
            ],
        },
    }
