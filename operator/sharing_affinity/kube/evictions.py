"""The request of the Eviction API."""

from typing import Any, Final

from sharing_affinity.kube.errors import THROTTLED, ApiError
from sharing_affinity.kube.kinds import PODS

DRY_RUN: Final = {"dryRun": "All"}
"""The query of a dry run. With the option in the body alone, admission would take the request for real."""


def eviction(namespace: str, name: str, uid: str) -> tuple[str, dict[str, Any]]:
    """Path and body of the POST. With the UID, a new pod of the same name is answered with 409."""
    body = {
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"namespace": namespace, "name": name},
        "deleteOptions": {"preconditions": {"uid": uid}},
    }
    return PODS.item(namespace, name, "eviction"), body


def is_by_budget(error: ApiError) -> bool:
    """Check whether a PodDisruptionBudget has refused an eviction. Admission has then allowed it."""
    return error.status == THROTTLED and "DisruptionBudget" in error.cause_types
