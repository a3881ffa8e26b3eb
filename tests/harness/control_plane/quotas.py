"""ResourceQuotas on a control plane that runs no quota controller."""

from e2e.cluster import Cluster, wait_for
from e2e.errors import ApiError
from sharing_affinity.runtime import preflight


def limit(cluster: Cluster, namespace: str, hard: dict[str, str]) -> None:
    """Set the quota of a namespace, with nothing used."""
    meta = {"name": "limits", "namespace": namespace}
    quota = cluster.api.apply(
        {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": meta, "spec": {"hard": hard}}
    )
    quota["status"] = {"hard": hard, "used": dict.fromkeys(hard, "0")}
    cluster.request("PUT", f"{cluster.api.resource_path(quota)}/status", quota)


def forbid_claims(cluster: Cluster, namespace: str) -> None:
    """Set a quota of 0 claims, and wait until the API server enforces it."""

    def refused() -> bool:
        path = f"/apis/resource.k8s.io/v1/namespaces/{namespace}/resourceclaims?dryRun=All"
        try:
            cluster.request("POST", path, preflight.probe(namespace))
        except ApiError as error:
            return "exceeded quota" in str(error)
        return False

    limit(cluster, namespace, {"count/resourceclaims.resource.k8s.io": "0"})
    wait_for("the quota refuses claims", refused)
