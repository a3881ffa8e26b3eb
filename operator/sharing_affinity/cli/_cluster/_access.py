"""Reads a cluster with the caller's own rights, and reports what the caller may not see."""

import argparse
import asyncio
import re
import sys
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from typing import Any, Final

from sharing_affinity.api.names import VIEW_ROLE
from sharing_affinity.cli._flags._arguments import impersonation
from sharing_affinity.process.command_errors import NO_ACCESS, CommandError
lazy from sharing_affinity.commands.cluster.reader import Sight
lazy from sharing_affinity.kube.client import AccessError, Client, CommandClient
lazy from sharing_affinity.kube.errors import ApiError, NoAnswerError, RestoredError
lazy from sharing_affinity.kube.kinds import Kind
lazy from sharing_affinity.kubeconfig.login import Login
lazy from sharing_affinity.process import logs

_MEANS: Final = {
    "Node": "nodes are those that slices name; their labels, taints and free resources are not considered",
    "SharingAffinityNodeGroup": "nodes that an autoscaler could add are not considered",
    "SharingAffinityPool": "the last settings of clean devices are not known",
    "PersistentVolume": "the node affinity of volumes is not considered",
    "PersistentVolumeClaim": "the node affinity of volumes is not considered",
    "StorageClass": "unbound volumes are not considered",
    "CSINode": "the volume limits of nodes are not considered",
    "CSIDriver": "storage capacity is not considered",
    "CSIStorageCapacity": "storage capacity is not considered",
    "VolumeAttachment": "nodes may have more volumes than counted here",
    "Namespace": "the namespaceSelector of pod affinity is not considered",
    "Service": "pods of one Service may be spread differently",
    "PodDisruptionBudget": "another node may be chosen for preemption, and no victims are chosen",
    "ResourceQuota": "it is not known whether a quota allows the further pod of a move",
    "PodGroup": "the rules of pod groups are not considered",
    "Event": "it is not known whether a quota or a policy refuses the claims of templates",
}
STAYING: Final = "their pods are taken to stay on their devices"
"""What it means if workloads or their templates cannot be read."""
ADMIN_ROLE: Final = "sharing-affinity-admin"
IN_ONE_NAMESPACE: Final = "With rights in one namespace, run `sharing-affinity explain pods -n NAMESPACE`"


def ask[T](args: argparse.Namespace, work: Callable[[Client], Awaitable[T]]) -> T:
    """Run ``work`` with a client for the cluster that the arguments name.

    Raises `CommandError` if there is no access to it.
    """

    async def run() -> T:
        async with CommandClient(Login(args.kubeconfig, args.context, impersonation(args))) as client:
            return await work(client)

    logs.configure("text", "error")
    try:
        return asyncio.run(run())
    except (AccessError, ApiError, NoAnswerError, RestoredError) as error:
        raise CommandError(str(error), NO_ACCESS) from error


def require(unseen: Iterable[Kind], needed: Collection[str], role: str = VIEW_ROLE) -> None:
    """Raise `CommandError` unless the caller may list all objects of the ``needed`` kinds."""
    if missing := ", ".join(kind.resource for kind in unseen if kind.kind in needed):
        raise CommandError(
            f"cannot list {missing} in the whole cluster: permission denied. Ask an administrator who has "
            f"ClusterRole {role}, which shows all namespaces. {IN_ONE_NAMESPACE}",
            NO_ACCESS,
        )


def as_json(sight: Sight) -> list[dict[str, Any]]:
    """The part ``unseen`` of a command's output. ``namespace`` is set if only one namespace could be read."""
    return [
        {"kind": kind.kind, "namespace": kind.within or None, "means": _MEANS.get(kind.kind, STAYING)}
        for kind in sight.unseen
    ]


def warn(unseen: Iterable[Mapping[str, Any]]) -> None:
    """Print the same as a warning on stderr."""
    for entry in unseen:
        where = f" outside of namespace {entry['namespace']}" if entry["namespace"] else ""
        plural = re.sub("ys$", "ies", re.sub("ss$", "ses", f"{entry['kind']}s"))
        verb = "list" if entry["kind"] in _MEANS else "get"
        print(f"warning: cannot {verb} {plural}{where}: {entry['means']}", file=sys.stderr)
