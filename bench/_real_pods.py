"""Pods of real size on a control plane: what a user writes, and what a kubelet reports."""

from typing import Any

from harness.builders import real_pods
from harness.week.feed import insist
from harness.week.kubelets import Kubelets

from e2e.api import STRATEGIC_PATCH

Json = dict[str, Any]


def template(workload: int, **claim: str) -> Json:
    """Build the pod template of a workload. ``claim`` names a claim or a claim template."""
    pod = real_pods.created(workload, 0)
    metadata, spec = pod["metadata"], pod["spec"]
    # Admission and controllers add these.
    del spec["volumes"], spec["serviceAccountName"], spec["priority"], metadata["labels"]["pod-template-hash"]
    for container in spec["containers"]:
        del container["volumeMounts"]
    if claim:
        spec["resourceClaims"] = [{"name": "nic", **claim}]
        spec["containers"][0]["resources"]["claims"] = [{"name": "nic"}]
    return {"metadata": {key: metadata[key] for key in ("labels", "annotations")}, "spec": spec}


class VerboseKubelets(Kubelets):
    """Kubelets that report the status of each container."""

    async def _report(self, pod: Json, phase: str, ready: bool = True) -> None:
        metadata = pod["metadata"]
        # Pause pods have no mounts, and maybe no requests.
        containers = [
            {"volumeMounts": [], **one, "resources": {"requests": {}, **one["resources"]}}
            for one in pod["spec"]["containers"]
        ]
        whole = pod | {"spec": pod["spec"] | {"containers": containers}}
        status = real_pods.started(whole, phase, ready=ready and phase == "Running")["status"]
        del status["qosClass"]
        path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}/status"
        await insist(self._client, "PATCH", path, {"status": status}, content_type=STRATEGIC_PATCH)
