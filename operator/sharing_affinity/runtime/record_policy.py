"""Checks at start whether the admission policy lets this process write the record annotation of claims.

The policy admits the operator's ServiceAccount alone, whatever RBAC allows. Any other user would take the
Lease from a working operator, and then allocate nothing.
"""

from typing import Final

from sharing_affinity.api import names
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.kinds import CLAIMS
from sharing_affinity.runtime.preflight import UnfitServerError, probe

POLICY: Final = "sharing-affinity-record-claims"


async def check(client: Client, namespace: str) -> None:
    """Check that the admission policy lets this user annotate claims, by creating one as a dry run.

    Raises `UnfitServerError` if the policy refuses the claim. Other refusals are ignored.
    """
    claim = probe(namespace)
    # Not the record itself, which is removed from new claims before the policy sees them.
    claim["metadata"]["annotations"] = {f"{names.GROUP}/probe": ""}
    try:
        await client.request("POST", CLAIMS.item(namespace, "")[:-1], params={"dryRun": "All"}, body=claim)
    except ApiError as error:
        # Quotas and other policies for new claims do not concern the operator, which creates none.
        if POLICY in error.message:
            raise UnfitServerError(
                f"admission policy {POLICY} would refuse every allocation of this user; log in as the "
                "ServiceAccount sharing-affinity-operator (docs/tasks/configure.md)"
            ) from error
