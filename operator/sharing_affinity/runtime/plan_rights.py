"""Checks regularly that the operator has the permissions to evict and to move pods.

Otherwise a missing permission would show only when an important pod waits. A missing permission stops nothing
else, and can be granted or revoked while the operator runs.
"""

import asyncio
from typing import Final, NamedTuple

import structlog

from sharing_affinity.kube import workloads
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.runtime import preflight


class Right(NamedTuple):
    """A set of RBAC permissions that an optional feature needs.

    ``name`` identifies the set in the leader's report. ``loss`` describes the effect if the set is missing.
    """

    name: str
    permissions: tuple[preflight.Permission, ...]
    purpose: str
    loss: str
    remedy: str


EVICTION: Final = Right(
    "create pods/eviction",
    (("create", "", "v1", "pods", "eviction"),),
    "evict",
    "evictions will fail",
    "set the Helm value operator.lockPreemption=evict, or apply manifests/overlays/evict; "
    "for repacking, operator.repack=true or manifests/overlays/repack",
)
MOVES: Final = Right(
    "get, patch and evict pods",
    (*((verb, "", "v1", "pods", "") for verb in ("get", "patch")), *EVICTION.permissions),
    "move pods",
    "Spread cannot take devices back for waiting pods",
    "set the Helm value operator.movePods=true, or add the component manifests/components/moves; "
    "or turn moves off",
)
_MOVED: Final = [kind for name, kind in workloads.KINDS.items() if name not in ("DaemonSet", "Job")]
WORKLOADS: Final = Right(
    f"get {', '.join(kind.plural for kind in _MOVED)}",
    tuple(("get", *kind.group_version.rpartition("/")[::2], kind.plural, "") for kind in _MOVED),
    "read workloads",
    "repacking moves no pod whose workload it cannot read",
    "apply the ClusterRole of the operator's version",
)
_WHILE_MISSING: Final = 5.0
_WHILE_GRANTED: Final = 60.0
"""Seconds between two permission checks: while a permission is missing, and while it is granted."""

log = structlog.get_logger("preemption")


async def follow(client: Client, right: Right, missing: set[str]) -> None:
    """Check the permissions of ``right`` until cancelled, and log each change.

    ``missing`` contains the name of the right while a permission is missing.
    """
    while True:
        try:
            lacking = await preflight.missing_permissions(client, right.permissions)
        except (ApiError, NoAnswerError) as error:
            log.debug("cannot check a permission", permission=right.name, problem=str(error))
            await asyncio.sleep(_WHILE_MISSING)
            continue
        if lacking and right.name not in missing:
            log.warning(right.loss, problem="; ".join(lacking), remedy=right.remedy)
            missing.add(right.name)
        elif right.name in missing and not lacking:
            log.info(f"the permission to {right.purpose} was granted")
            missing.remove(right.name)
        await asyncio.sleep(_WHILE_MISSING if lacking else _WHILE_GRANTED)
