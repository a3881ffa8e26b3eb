"""Finds the operator of a cluster for commands: whether one leads, and with which settings."""

from __future__ import annotations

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
    """Find the leader by the value of ``--lease``. ``None``: there is no Lease to read, or no right to."""
    place = await unless_forbidden(locate(client, lease)) if lease != "" else None
    return await unless_forbidden(leader_report.find(client, *place, quick=quick)) if place else None


async def is_absent(client: Client, leader: Leader | None) -> bool:
    """Whether the cluster lacks even the definitions. Then it has no leader and no settings to miss."""
    return not (leader and leader.leads) and not await snapshot.serves(client, METADATA)


async def is_installed(client: Client) -> bool:
    """Whether the cluster is known to have the operator's manifests."""
    return await unless_forbidden(snapshot.get(client, _BINDING)) is not None


async def last_leader(client: Client, lease: str | None) -> Leader | None:
    """As `find`, but without waiting. So the result does not say whether this operator still leads."""
    place = await unless_forbidden(locate(client, lease)) if lease != "" else None
    raw = await unless_forbidden(snapshot.get(client, LEASES.item(*place))) if place else None
    return leader_report.decode(raw) if raw else None


async def options(client: Client, lease: str | None = None) -> Options:
    """Get the settings of the last leader without waiting, or the defaults. The version is the server's."""
    leader = await last_leader(client, lease)
    return await for_server(client, (leader.options if leader else None) or Options())


async def for_server(client: Client, settings: Options) -> Options:
    """These settings with the server's version of Kubernetes. Every engine for a live cluster needs it."""
    version = await unless_forbidden(snapshot.kubernetes_version(client))
    return settings if version is None else replace(settings, kubernetes_version=version)


def outage(leader: Leader | None) -> Finding | None:
    """Say why no claim is allocated now, if this is known."""
    if leader is None or (leader.leads and not leader.obstacles):
        return None
    if not leader.leads:
        return Cause.NO_LEADER()
    return Cause.LEADER_BLOCKED(leader=leader.identity, problem="; ".join(leader.obstacles))


async def locate(client: Client, lease: str | None) -> tuple[str, str]:
    """Find namespace and name of the Lease. A search by name would also find a Lease that a tenant made."""
    if lease:
        namespace, _, name = lease.partition("/")
        return namespace, name
    subjects = (await snapshot.get(client, _BINDING) or {}).get("subjects") or ()
    return next((s["namespace"] for s in subjects if s["kind"] == "ServiceAccount"), _NAMESPACE), _NAME
