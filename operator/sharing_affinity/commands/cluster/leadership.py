"""Finds out for commands whether an operator is the leader in a cluster, and which settings it has."""

from dataclasses import replace
from typing import Final

from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.engine import Options
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import unless_forbidden
from sharing_affinity.kube.kinds import LEASES, METADATA
from sharing_affinity.runtime.leader import leader_report
from sharing_affinity.runtime.leader.leader_report import Leader

UNREAD: Final = (
    'cannot read the operator\'s Lease, so its state and settings are unknown; with --lease="", the flags of '
    "this command count instead"
)
_NAME: Final = "sharing-affinity-operator"
_NAMESPACE: Final = "sharing-affinity-system"
_BINDING: Final = f"/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{_NAME}"


async def find(client: Client, lease: str | None, *, quick: bool = False) -> Leader | None:
    """Read the operator's Lease, and return its holder, the holder's settings, and whether it still leads.

    ``lease`` is the value of ``--lease``. Returns None if that value is empty, or if the caller may not read
    the Lease.
    """
    place = await unless_forbidden(locate(client, lease)) if lease != "" else None
    return await unless_forbidden(leader_report.find(client, *place, quick=quick)) if place else None


async def is_absent(client: Client, leader: Leader | None) -> bool:
    """Check whether the cluster has neither a leading operator nor the operator's CRDs."""
    return not (leader and leader.leads) and not await snapshot.serves(client, METADATA)


async def is_installed(client: Client) -> bool:
    """Check whether the operator's ClusterRoleBinding exists. False also if the caller may not read it."""
    return await unless_forbidden(snapshot.get(client, _BINDING)) is not None


async def last_leader(client: Client, lease: str | None) -> Leader | None:
    """Return the operator that last held the Lease, without waiting to see whether it still leads.

    Returns None if ``lease`` (the value of ``--lease``) is empty, or if the Lease is missing or forbidden.
    """
    place = await unless_forbidden(locate(client, lease)) if lease != "" else None
    raw = await unless_forbidden(snapshot.get(client, LEASES.item(*place))) if place else None
    return leader_report.decode(raw) if raw else None


async def options(client: Client, lease: str | None = None) -> Options:
    """Return the settings of the last leader, or the defaults, with the API server's Kubernetes version.

    Does not wait to see whether that operator still leads.
    """
    leader = await last_leader(client, lease)
    return await for_server(client, (leader.options if leader else None) or Options())


async def for_server(client: Client, settings: Options) -> Options:
    """Return ``settings`` with the API server's Kubernetes version, as an engine for a live cluster needs."""
    version = await unless_forbidden(snapshot.kubernetes_version(client))
    return settings if version is None else replace(settings, kubernetes_version=version)


def outage(leader: Leader | None) -> Finding | None:
    """Return the reason why the operator allocates no claims now, or None if no outage is known."""
    if leader is None or (leader.leads and not leader.obstacles):
        return None
    if not leader.leads:
        return Cause.NO_LEADER()
    return Cause.LEADER_BLOCKED(leader=leader.identity, problem="; ".join(leader.obstacles))


async def locate(client: Client, lease: str | None) -> tuple[str, str]:
    """Return the namespace and name of the operator's Lease, from ``--lease`` or the ClusterRoleBinding.

    A search by name could find a Lease that a tenant has created.
    """
    if lease:
        namespace, _, name = lease.partition("/")
        return namespace, name
    subjects = (await snapshot.get(client, _BINDING) or {}).get("subjects") or ()
    return next((s["namespace"] for s in subjects if s["kind"] == "ServiceAccount"), _NAMESPACE), _NAME
