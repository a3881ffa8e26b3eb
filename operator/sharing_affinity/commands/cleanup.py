"""Removes the objects and fields that an uninstalled operator left in a cluster.

Nothing here blocks a deletion: the finalizer on allocated claims belongs to Kubernetes. But allocations
without a pod would hold their devices, outdated conditions would stay on pods, taint rules would keep devices
from all pods, and placeholders would keep their nodes for ever. Pods whose extended resources are still
converted would wait for a template. Flux leaves some admission policies. `find` lists these objects, and
`Remover` removes them. Objects of drivers stay, and so does everything that fences an adopted driver.
"""

import asyncio
import dataclasses
import math
import time
import uuid
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from random import Random
from typing import Any

from sharing_affinity.api import names, parse_pod, reasons
from sharing_affinity.api.dra.cordons import DeviceName, cordoned_device
from sharing_affinity.api.dra.taints import parse_taint_rule
from sharing_affinity.api.sharing import extended_resources, placeholders
from sharing_affinity.api.sharing.policy_parameter import NAME as PARAMETER
from sharing_affinity.api.stored import marks, moves, scale_down
from sharing_affinity.api.stored.record import decode, matches
from sharing_affinity.commands.cluster.reader import ClusterReader
from sharing_affinity.commands.drain.holders import claim_names
from sharing_affinity.engine import Deallocation
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import MERGE_PATCH, STRATEGIC_PATCH, Client
from sharing_affinity.kube.errors import ApiError, unless_forbidden
from sharing_affinity.kube.kinds import (
    BINDINGS,
    CLAIMS,
    CLASSES,
    DRIVERS,
    LEASES,
    METADATA,
    MUTATING_BINDINGS,
    NODE_GROUPS,
    PODS,
    POLICIES,
    POOL_VIEWS,
    SLICES,
    TAINT_RULES,
    TEMPLATES,
    Kind,
)
from sharing_affinity.kube.outcome import WriteOutcome
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime.leader import lease
from sharing_affinity.runtime.moves.owner import Owner
from sharing_affinity.runtime.moves.undo import undo
from sharing_affinity.runtime.writes.writer import Writer
from sharing_affinity.simulator.workloads.workload import valid

LEASE = "sharing-affinity-operator"
PREFIX = f"{names.GROUP}/"
_DELETED = (POOL_VIEWS, TAINT_RULES, CLASSES, LEASES, PODS, TEMPLATES, MUTATING_BINDINGS, BINDINGS, POLICIES)
_ACCOUNT = "sharing-affinity-operator"
_FLUX_PRUNE = "kustomize.toolkit.fluxcd.io/prune"
_ROLE_BINDINGS = (
    Kind("ClusterRoleBinding", "rbac.authorization.k8s.io/v1", "clusterrolebindings"),
    Kind("RoleBinding", "rbac.authorization.k8s.io/v1", "rolebindings", namespaced=True),
)


class Action(StrEnum):
    """What ``cleanup`` does with an object that the operator left behind. The value is the text for users."""

    FREE = "free the allocation, which no pod uses, and remove annotation and finalizer"
    REFUTE = "remove annotation and finalizer: the claim has no allocation"
    DISOWN = "remove the annotation; allocation and finalizer stay with the pods that use them"
    CONDITIONS = "take the operator's conditions off"
    UNMARK = "remove the mark that was set to wake the pod"
    UNANNOTATE = "undo the annotation that keeps an autoscaler from removing its node"
    RESTORE = "give it back to its ReplicaSet, which then removes the pod that rebalance has started"
    DELETE = "delete"
    OPEN = "delete: its devices become open to every scheduler, which mixes the settings of waiting pods"
    KEEP = "keep: it fences an adopted driver"
    DISMISS = "delete the placeholder: the autoscaler no longer keeps or adds a node for it"
    UNBIND = "delete: new pods keep their extended resources"


@dataclass(frozen=True, slots=True)
class Leftover:
    """An object that ``cleanup`` has to delete or change. ``raw`` is the object as it was read."""

    kind: str
    namespace: str
    name: str
    action: Action
    raw: Mapping[str, Any] = dataclasses.field(repr=False)
    obstacle: str = ""
    """The step that the user must take before the object can be removed. Empty if there is none."""


class OperatorRunsError(Exception):
    """An operator is still running, and would recreate everything that ``cleanup`` removes."""


async def ensure_stopped(client: Client) -> None:
    """Check that no operator holds a Lease in any namespace. Raises `OperatorRunsError` otherwise.

    Also raises `ApiError` and `NoAnswerError`.

    An operator that stops normally releases the Lease. If the holder was killed, this waits until the lease
    has expired.
    """
    named = await client.request("GET", LEASES.path, params={"fieldSelector": f"metadata.name={LEASE}"})
    for found in named["items"]:
        await _ensure_expired(client, found["metadata"]["namespace"])


async def _ensure_expired(client: Client, namespace: str) -> None:
    seen = await _lease(client, namespace, None)
    if seen is None or not seen.holder:
        return
    while lease.decide("", seen, time.monotonic()) is lease.Act.WAIT:
        await asyncio.sleep(0.5)
        found = await _lease(client, namespace, seen)
        if found is None or not found.holder:
            return
        if found.resource_version != seen.resource_version:
            raise OperatorRunsError(f"{found.holder} holds the Lease {namespace}/{LEASE} and renews it")


async def _lease(client: Client, namespace: str, before: lease.Seen | None) -> lease.Seen | None:
    raw = await snapshot.get(client, LEASES.item(namespace, LEASE))
    return None if raw is None else lease.observe(before, raw, time.monotonic())


async def find(client: Client, namespace: str) -> list[Leftover]:
    """List the objects that the uninstalled operator left behind or changed, in the order of their removal.

    Each comes with the action that ``cleanup`` takes. ``namespace`` is that of the operator.
    """
    kinds = [
        CLAIMS,
        PODS,
        TAINT_RULES,
        DRIVERS,
        *(dataclasses.replace(k, optional=True) for k in (METADATA, POOL_VIEWS)),
    ]
    objects: dict[str, list[dict[str, Any]]] = {kind.kind: [] for kind in kinds}
    for raw in await snapshot.read(client, kinds):
        objects[raw["kind"]].append(raw)
    used = set(_used_claims(objects["Pod"]))
    found = [
        _leftover(claim, _claim_action(claim, used))
        for claim in objects["ResourceClaim"]
        if names.RECORD_ANNOTATION in (claim["metadata"].get("annotations") or {})
    ]
    found += [_leftover(pod, Action.RESTORE) for pod in objects["Pod"] if _is_released(pod)]
    found += [_leftover(pod, Action.UNANNOTATE) for pod in objects["Pod"] if _keeping_node(pod).ours]
    found += [_leftover(pod, Action.UNMARK) for pod in objects["Pod"] if marks.unmarking(pod)]
    found += [_leftover(pod, Action.CONDITIONS) for pod in objects["Pod"] if any(_ours_on_pod(pod))]
    found += [
        _leftover(s, Action.CONDITIONS) for s in objects["SharingAffinitySlice"] if any(_ours_on_slice(s))
    ]
    found += [_leftover(d, Action.CONDITIONS) for d in objects[DRIVERS.kind] if _has_status(d)]
    found += [_leftover(pod, Action.DISMISS) for pod in objects["Pod"] if _is_placeholder(pod)]
    found += [
        _leftover(g, Action.CONDITIONS) for g in await _if_allowed(client, NODE_GROUPS) if _has_status(g)
    ]
    found += await _of_conversion(client, objects["Pod"])
    found += [_leftover(view, Action.DELETE) for view in objects["SharingAffinityPool"]]
    adopted = sorted(driver["metadata"]["name"] for driver in objects[DRIVERS.kind])
    found += [_rule_leftover(rule, adopted) for rule in objects["DeviceTaintRule"] if _fences(rule)]
    if not adopted:
        found += await _policies_left_by_flux(client)
    # The policies need their parameter as long as any device is fenced.
    if not adopted and not await fenced_devices(client):
        found += await _named(client, CLASSES, "", PARAMETER)
    return found + await _named(client, LEASES, namespace, LEASE)


def _rule_leftover(rule: Mapping[str, Any], adopted: Iterable[str]) -> Leftover:
    selector = rule["spec"].get("deviceSelector")
    covered = (
        driver for driver in adopted if selector is not None and selector.get("driver", driver) == driver
    )
    if (driver := next(covered, None)) is None:
        return _leftover(rule, Action.OPEN)
    obstacle = f"first delete {names.DRIVER_KIND} {driver}, by steps 1 and 2 of docs/tasks/uninstall.md"
    return dataclasses.replace(_leftover(rule, Action.KEEP), obstacle=obstacle)


async def _named(client: Client, kind: Kind, namespace: str, name: str) -> list[Leftover]:
    raw = await snapshot.get(client, kind.item(namespace, name))
    return [] if raw is None else [_leftover({**raw, "kind": kind.kind}, Action.DELETE)]


async def _of_conversion(client: Client, pods: Iterable[Mapping[str, Any]]) -> list[Leftover]:
    """Find the leftovers of the conversion of extended resources into claims.

    These are the binding of the admission policy, and the operator's ResourceClaimTemplates that no
    unscheduled pod references.
    """
    awaited = {
        (pod["metadata"]["namespace"], entry.get("resourceClaimTemplateName"))
        for pod in pods
        if not pod["spec"].get("nodeName")
        for entry in pod["spec"].get("resourceClaims") or ()
    }
    bindings = (_leftover(raw, Action.UNBIND) for raw in await _if_allowed(client, MUTATING_BINDINGS))
    own = filter(extended_resources.is_own, await _if_allowed(client, TEMPLATES))
    templates = (_leftover(raw, Action.DELETE) for raw in own)
    return [
        *(one for one in bindings if one.name == extended_resources.POLICY),
        *(one for one in templates if (one.namespace, one.name) not in awaited),
    ]


async def _policies_left_by_flux(client: Client) -> list[Leftover]:
    """Find the operator's admission policies that Flux does not prune, with their bindings.

    Most of them limit a right of the operator, so they all stay while a role may still be bound to it.
    """
    bindings = await unless_forbidden(snapshot.read(client, _ROLE_BINDINGS))
    if bindings is None or any(
        one["name"] == _ACCOUNT for raw in bindings for one in raw.get("subjects") or ()
    ):
        return []
    return [
        _leftover(raw, Action.DELETE)
        for kind in (BINDINGS, POLICIES)
        for raw in await _if_allowed(client, kind)
        if raw["metadata"]["name"].startswith("sharing-affinity-")
        and _FLUX_PRUNE in (raw["metadata"].get("annotations") or {})
    ]


async def unseen(client: Client) -> tuple[Kind, ...]:
    """Return the kinds that ``cleanup`` cannot search for leftovers, because the caller may not list them.

    Only the kinds that `find` can do without are tested.
    """
    kinds = NODE_GROUPS, *_ROLE_BINDINGS, POLICIES, BINDINGS, MUTATING_BINDINGS, TEMPLATES
    return (await ClusterReader(client).look(kinds, "default")).unseen


async def _if_allowed(client: Client, kind: Kind) -> list[dict[str, Any]]:
    return await unless_forbidden(snapshot.read(client, [kind])) or []  # `unseen` names it


async def fenced_devices(client: Client) -> dict[str, int]:
    """Count, by driver, the devices that have the operator's taint in their ResourceSlice.

    Only the driver can remove that taint.
    """
    counts: dict[str, int] = {}
    for raw in await snapshot.read(client, [SLICES]):
        for device in raw["spec"].get("devices") or ():
            if any(taint.get("key") == names.FENCE_KEY for taint in device.get("taints") or ()):
                counts[raw["spec"]["driver"]] = counts.get(raw["spec"]["driver"], 0) + 1
    return counts


async def cordoned_devices(client: Client) -> list[DeviceName]:
    """Return the devices that an administrator has cordoned. They may be broken, so their cordons stay."""
    rules = map(parse_taint_rule, await snapshot.read(client, [TAINT_RULES]))
    return sorted(set(filter(None, map(cordoned_device, rules))))


class Remover:
    """Deletes or restores the objects that an uninstalled operator left, at ``rate`` requests per second."""

    def __init__(self, client: Client, rate: float = 50.0) -> None:
        self._client = client
        self._pacer = Pacer(rate, rate)
        self._writer = Writer(
            client,
            # No operator runs, so there is no lease to respect.
            budget=lambda: math.inf,
            pacer=self._pacer,
            new_id=lambda: uuid.uuid4().hex,
            random=Random(),
        )

    async def remove(self, leftover: Leftover) -> str:
        """Delete or change one object that the operator left, as ``leftover.action`` says.

        Returns the reason for a failure, or an empty string on success. An object that has changed since it
        was read is left alone. Raises `NoAnswerError`.
        """
        problem = await self._attempt(leftover)
        if problem and leftover.action in (Action.FREE, Action.DISOWN):
            # kube-controller-manager frees a claim as soon as its pod and its guard are gone. Then at most
            # the record is left. A claim that is still allocated refuses this.
            bare = {**leftover.raw, "status": {}}
            return await self._attempt(_leftover(bare, Action.REFUTE)) and problem
        return problem

    async def _attempt(self, leftover: Leftover) -> str:
        try:
            return await self._remove(leftover)
        except ApiError as error:
            return "" if error.status == 404 else str(error)

    async def _remove(self, leftover: Leftover) -> str:
        meta = leftover.raw["metadata"]
        if marks.GUARD in _consumers(leftover.raw):
            raw = await self._writer.unguard(
                meta["namespace"],
                meta["name"],
                version=meta["resourceVersion"],
                for_pod=leftover.action is not Action.FREE,
            )
            leftover, meta = dataclasses.replace(leftover, raw=raw), raw["metadata"]
        match leftover.action:
            case Action.KEEP:
                return leftover.obstacle
            case Action.RESTORE:
                await undo(Owner.of(self._client, parse_pod(leftover.raw)))
                return ""
            case Action.UNANNOTATE:
                await self._unannotate(meta["namespace"], meta["name"])
                return ""
            case Action.UNMARK:
                path, patch = (
                    PODS.item(meta["namespace"], meta["name"], "status"),
                    marks.unmarking(leftover.raw),
                )
                await self._writer.send(
                    meta["namespace"], "PATCH", path, body=patch, content_type=MERGE_PATCH
                )
                return ""
            case Action.FREE:
                order = Deallocation(
                    meta["namespace"], meta["name"], meta["uid"], meta["resourceVersion"], "uninstalled"
                )
                result = await self._writer.release(order)
                return "" if result.outcome is WriteOutcome.GONE else result.message
            case Action.REFUTE:
                refuted = await self._writer.refute(meta["namespace"], meta["name"], meta["uid"])
                return "" if refuted else "the claim was allocated meanwhile"
            case Action.DISOWN:
                await self._writer.disown(leftover.raw)
                return ""
            case Action.CONDITIONS:
                await self._take_conditions_off(leftover)
                return ""
            case Action.DELETE | Action.OPEN | Action.DISMISS | Action.UNBIND:
                kinds = {kind.kind: kind for kind in _DELETED}
                kind = dataclasses.replace(kinds[leftover.kind], group_version=leftover.raw["apiVersion"])
                path = kind.item(leftover.namespace, leftover.name)
                await self._pacer.wait()
                if leftover.action is Action.OPEN:
                    override = {"uid": meta["uid"], "annotations": {names.UNPROTECTED_ANNOTATION: "true"}}
                    body = {"metadata": override}
                    await self._client.request("PATCH", path, body=body, content_type=MERGE_PATCH)
                await self._client.request("DELETE", path, body={"preconditions": {"uid": meta["uid"]}})
                return ""

    async def _unannotate(self, namespace: str, name: str) -> None:
        """Undo the pod annotation that keeps an autoscaler from removing the node.

        The pod is read again, because an earlier step may have changed it.
        """
        await self._pacer.wait()
        raw = await self._client.request("GET", PODS.item(namespace, name))
        body = scale_down.patch(_keeping_node(raw), "", raw["metadata"]["resourceVersion"])
        await self._client.request(
            "PATCH", PODS.item(namespace, name, "status"), body=body, content_type=MERGE_PATCH
        )

    async def _take_conditions_off(self, leftover: Leftover) -> None:
        meta = leftover.raw["metadata"]
        await self._pacer.wait()
        if leftover.kind == "Pod":
            gone = [{"type": kind, "$patch": "delete"} for kind in _ours_on_pod(leftover.raw)]
            body = {"metadata": {"uid": meta["uid"]}, "status": {"conditions": gone}}
            path = PODS.item(meta["namespace"], meta["name"], "status")
            await self._client.request("PATCH", path, body=body, content_type=STRATEGIC_PATCH)
            return
        if leftover.kind in (DRIVERS.kind, NODE_GROUPS.kind):
            cleared = {"metadata": {"uid": meta["uid"]}, "status": None}
            path = (DRIVERS if leftover.kind == DRIVERS.kind else NODE_GROUPS).item(
                "", meta["name"], "status"
            )
            await self._client.request("PATCH", path, body=cleared, content_type=MERGE_PATCH)
            return
        ours = set(_ours_on_slice(leftover.raw))
        status = leftover.raw["status"]
        kept = [condition for condition in status["conditions"] if condition["type"] not in ours]
        body = {
            "metadata": {"uid": meta["uid"], "resourceVersion": meta["resourceVersion"]},
            "status": {"conditions": kept, "estimatedCost": None},
        }
        path = METADATA.item("", meta["name"], "status")
        await self._client.request("PATCH", path, body=body, content_type=MERGE_PATCH)


def _has_status(raw: Mapping[str, Any]) -> bool:
    """Check whether an operator has written the object's status. The API server's default does not count."""
    return raw.get("status") not in (None, {}, {"observedGeneration": 0})


def _leftover(raw: Mapping[str, Any], action: Action) -> Leftover:
    meta = raw["metadata"]
    return Leftover(raw["kind"], meta.get("namespace", ""), meta["name"], action, raw)


def _claim_action(claim: Mapping[str, Any], used: set[tuple[str, str]]) -> Action:
    meta, status = claim["metadata"], claim.get("status") or {}
    if not status.get("allocation"):
        return Action.REFUTE
    reserved = _consumers(claim) - {marks.GUARD}
    if reserved or (meta["namespace"], meta["name"]) in used or not _allocated_by_us(claim):
        return Action.DISOWN
    return Action.FREE


def _consumers(claim: Mapping[str, Any]) -> set[str]:
    return {entry["uid"] for entry in (claim.get("status") or {}).get("reservedFor") or ()}


def _allocated_by_us(claim: Mapping[str, Any]) -> bool:
    """Check whether the claim's allocation matches the decision in the operator's annotation."""
    record = decode(claim["metadata"]["annotations"][names.RECORD_ANNOTATION])
    allocation = claim["status"]["allocation"]
    stored = [
        (r["request"], r["driver"], r["pool"], r["device"], r.get("shareID") or "")
        for r in (allocation.get("devices") or {}).get("results") or ()
    ]
    return record is not None and matches(record, allocation.get("allocationTimestamp", ""), stored)


def _used_claims(pods: Iterable[Mapping[str, Any]]) -> Iterator[tuple[str, str]]:
    """Yield the namespace and name of each claim that a pod references.

    A finished pod counts too, because its kubelet may still use the claim.
    """
    for pod in pods:
        yield from ((pod["metadata"]["namespace"], name) for name in claim_names(pod))


def _keeping_node(pod: Mapping[str, Any]) -> scale_down.Annotations:
    return scale_down.read(pod["metadata"].get("annotations") or {})


def _is_released(raw: dict[str, Any]) -> bool:
    is_marked = moves.LABEL in (raw["metadata"].get("labels") or {})
    return is_marked and any(pod.move for pod in valid(parse_pod, [raw]))


def _is_placeholder(pod: Mapping[str, Any]) -> bool:
    """Check by label and priority class whether a pod is a placeholder for the autoscaler.

    The owner reference cannot be used, because `kubectl delete --cascade=orphan` removes it.
    """
    labelled = placeholders.ROLE_LABEL in (pod["metadata"].get("labels") or {})
    return labelled and pod["spec"].get("priorityClassName") == placeholders.PRIORITY_CLASS


def _ours_on_pod(pod: Mapping[str, Any]) -> Iterator[str]:
    for condition in (pod.get("status") or {}).get("conditions") or ():
        if condition["type"].startswith(PREFIX):
            yield condition["type"]


def _ours_on_slice(raw: Mapping[str, Any]) -> Iterator[str]:
    for condition in (raw.get("status") or {}).get("conditions") or ():
        if condition["type"] in reasons.SLICE_CONDITIONS:
            yield condition["type"]


def _fences(rule: Mapping[str, Any]) -> bool:
    return bool(rule["spec"].get("taint", {}).get("key") == names.FENCE_KEY)
