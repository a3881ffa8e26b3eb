"""What the operator puts on a pod or a claim for a short time, to steer kube-scheduler.

A leader can end before it has removed a mark. So the next leader and ``cleanup`` have to recognize them.

The mark that wakes a pod is the label `sharingaffinity.dev/waking` after a refusal for inter-pod affinity,
and otherwise `nominatedNodeName: waking.sharingaffinity.invalid`. The real node's name would not do:
kube-scheduler would not write it again, so the operator could release a claim during the bind.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from sharing_affinity.api import names

WAKING_NODE: Final = "waking.sharingaffinity.invalid"
"""In ``status.nominatedNodeName`` of a pod. No node has this name, and it is no nomination."""
WAKING_LABEL: Final = f"{names.GROUP}/waking"
GUARD: Final = "sharing-affinity-guard"
"""The UID of `GUARD_ENTRY`."""
GUARD_ENTRY: Final = {"apiGroup": names.GROUP, "resource": "guards", "name": "scheduling", "uid": GUARD}
"""In ``status.reservedFor`` of a claim. kube-scheduler does not clear a claim that has another consumer."""
GAVE_WAY: Final = "the pod gives its devices to a pod of higher priority"
"""Replaces the message of the condition PodScheduled. kube-scheduler writes its next refusal only if the
message differs."""

type _Consumers = Sequence[Mapping[str, Any]]


def guard_for(pod: Mapping[str, str]) -> dict[str, str]:
    """Return the guard that stands for a pod's entry in ``status.reservedFor``.

    With its own entry, the pod would be bound without a write to the claim, and so with the guard.
    """
    return {**GUARD_ENTRY, "name": f"{pod['name']}.{pod['uid']}"}


def stood_for(consumers: _Consumers) -> list[dict[str, str]]:
    """Return the entry of the pod that a guard stands for, if the guard is the only consumer."""
    if len(consumers) != 1 or consumers[0].get("uid") != GUARD:
        return []
    name, _, uid = str(consumers[0].get("name")).rpartition(".")
    return [{"resource": "pods", "name": name, "uid": uid}] if name else []


def is_only_guard(reserved_for: tuple[str, ...]) -> bool:
    """Check in `Claim.reserved_for` that the only consumer is a guard that stands for a pod."""
    return reserved_for[1:] == (GUARD,)


def without_guard(reserved_for: tuple[str, ...]) -> tuple[str, ...]:
    """Return `Claim.reserved_for` without a guard that stands for a pod."""
    return reserved_for[:1] if is_only_guard(reserved_for) else reserved_for


def nomination(pod: Mapping[str, Any]) -> str:
    """Return the node that kube-scheduler has nominated for a pod (raw JSON), or an empty name."""
    name = (pod.get("status") or {}).get("nominatedNodeName") or ""
    return "" if name == WAKING_NODE else name


def marking(version: str, *, label: bool) -> dict[str, Any]:
    """Return the merge patch that marks a pod of this resourceVersion."""
    if label:
        return {"metadata": {"resourceVersion": version, "labels": {WAKING_LABEL: ""}}}
    return {"metadata": {"resourceVersion": version}, "status": {"nominatedNodeName": WAKING_NODE}}


def resetting(pod: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the strategic merge patch that replaces the last refusal of this version of a pod, if any."""
    conditions = (pod.get("status") or {}).get("conditions") or ()
    if not any(one["type"] == "PodScheduled" and one.get("message") != GAVE_WAY for one in conditions):
        return None
    status = {"conditions": [{"type": "PodScheduled", "message": GAVE_WAY}]}
    return {"metadata": {"resourceVersion": pod["metadata"]["resourceVersion"]}, "status": status}


def unmarking(pod: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the merge patch that removes the marks from this version of a pod, if it has any."""
    meta = pod["metadata"]
    patch: dict[str, Any] = {"metadata": {"resourceVersion": meta["resourceVersion"]}}
    if labelled := WAKING_LABEL in (meta.get("labels") or {}):
        patch["metadata"]["labels"] = {WAKING_LABEL: None}
    if named := (pod.get("status") or {}).get("nominatedNodeName") == WAKING_NODE:
        patch["status"] = {"nominatedNodeName": None}
    return patch if labelled or named else None
