"""Creates a pod as a dry run, to see whether admission changes or refuses the pod."""

from typing import Any, Final

from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError

#: The status does not tell refusals apart, only the message does.
_NO_PERMISSION: Final = 'cannot create resource "pods"'
CLASS_NEEDS_QUOTA: Final = "insufficient quota to match these scopes"
WEBHOOK_FAILED: Final = "failed calling webhook"


async def dry_run(client: Client, namespace: str, pod: dict[str, Any]) -> tuple[dict[str, Any] | None, str]:
    """Create a pod as a dry run. Return the admitted pod and "", or None and the reason for the refusal.

    Raises `ApiError` if the caller may not create pods or is throttled, and `NoAnswerError`.
    """
    try:
        answer = await client.request(
            "POST", f"/api/v1/namespaces/{namespace}/pods", params={"dryRun": "All"}, body=pod
        )
    except ApiError as error:
        if error.status in (401, 429) or _NO_PERMISSION in error.message:
            raise
        return None, " ".join(error.message.split())
    except NoAnswerError as error:  # these two refusals have status 500
        if CLASS_NEEDS_QUOTA not in str(error) and WEBHOOK_FAILED not in str(error):
            raise
        return None, str(error).split(": 500 ", 1)[-1]
    return answer, ""
