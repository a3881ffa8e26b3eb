"""Reads a cluster with the caller's own rights, and reports what the caller may not see."""

from __future__ import annotations

import argparse
import asyncio
import re
import sys
from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any, Final, TypeVar

from sharing_affinity.api.names import VIEW_ROLE
from sharing_affinity.command_errors import NO_ACCESS, CommandError

if TYPE_CHECKING:
    from sharing_affinity.runtime.kube.client import Client
    from sharing_affinity.runtime.kube.kinds import Kind
    from sharing_affinity.runtime.kube.snapshot import Sight

T = TypeVar("T")

_MEANS: Final = {
    "ResourceClaim": "devices may be locked or used by claims that are not counted here",
    "Pod": "nodes may be fuller than counted here, and pods there may repel this one, or have closed devices",
    "Node": "nodes are those that slices name; their labels, taints and free resources are not considered",
    "DeviceTaintRule": "taints and fences that rules put on devices are not considered",
    "SharingAffinityDriver": "drivers that publish no affinity keys themselves are taken to have none",
    "SharingAffinityNodeGroup": "nodes that an autoscaler could add are not considered",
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
    "PodGroup": "the rules of pod groups are not considered",
    "Event": "it is not known whether a quota or a policy refuses the claims of templates",
}
STAYING: Final = "their pods are taken to stay on their devices"
"""What it means if workloads or their templates cannot be read."""


def ask(args: argparse.Namespace, work: Callable[[Client], Awaitable[T]]) -> T:
    """Run ``work`` with a client for the cluster that the arguments name.

    Raises `CommandError` if there is no access to it.
    """
    from sharing_affinity.runtime.kube.client import AccessError
    from sharing_affinity.runtime.kube.command_client import CommandClient
    from sharing_affinity.runtime.kube.errors import ApiError, NoAnswerError, RestoredError
    from sharing_affinity.runtime.kube.login import Login
    from sharing_affinity.runtime.process import logs

    async def run() -> T:
        async with CommandClient(Login(args.kubeconfig, args.context)) as client:
            return await work(client)

    logs.configure("text", "error")
    try:
        return asyncio.run(run())
    except (AccessError, ApiError, NoAnswerError, RestoredError) as error:
        raise CommandError(str(error), NO_ACCESS) from error


def require(sight: Sight, kinds: Iterable[Kind]) -> None:
    """Raise `CommandError` if the caller may not see one of these kinds, and the command cannot work without
    it."""
    unseen = {kind.kind for kind in sight.unseen if not kind.within}
    missing = [kind for kind in kinds if kind.kind in unseen]
    if missing:
        named = ", ".join(kind.resource for kind in missing)
        raise CommandError(f"cannot list {named}: permission denied; bind ClusterRole {VIEW_ROLE}", NO_ACCESS)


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
