"""Asks the API server what the caller may do."""

from sharing_affinity.kube.client import Client


async def is_allowed(client: Client, **attributes: str) -> bool:
    """``attributes`` are the resourceAttributes of a SelfSubjectAccessReview."""
    review = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": attributes},
    }
    path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
    answer = await client.request("POST", path, body=review)
    return bool(answer["status"].get("allowed"))
