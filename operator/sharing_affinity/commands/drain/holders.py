"""Reads the claims that hold a device, and the pods that keep these claims allocated."""

import asyncio
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any, override

from sharing_affinity.api import Claim, names, parse_pod
from sharing_affinity.api.apps.controllers import Ref, controller_of, parse_controller
from sharing_affinity.api.core.local_data import LocalData, read_local_data
from sharing_affinity.api.core.nodes import read_tolerations
from sharing_affinity.api.core.replicas import INDEX_FAILURES, annotated_number
from sharing_affinity.api.dra.claims import parse_claim, parse_held_claim
from sharing_affinity.api.dra.cordons import CORDON, DeviceName
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.stored import marks, scale_down
from sharing_affinity.kube import snapshot, workloads
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import CLAIMS, PODS
from sharing_affinity.nodes.fit import UNSCHEDULABLE_TAINT

type Raw = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class User:
    """A pod that keeps a claim allocated. ``controller`` is kind and name, or empty."""

    namespace: str
    name: str
    uid: str
    controller: str
    local_data: LocalData
    terminating: bool
    index_failures: int = 0
    node: str = ""
    ready: bool = False
    tolerates_node_cordon: bool = False
    resource_version: str = field(default="", compare=False)
    raw: Raw = field(default_factory=dict, compare=False, repr=False)

    @property
    def owner(self) -> Ref:
        kind, _, name = self.controller.partition(" ")
        return Ref(kind, self.namespace, name)

    @override
    def __str__(self) -> str:
        return f"pod {self.namespace}/{self.name}"


@dataclass(frozen=True, slots=True)
class Holder:
    """A claim on the device. ``consumers`` is its ``status.reservedFor``, without the operator's guard."""

    claim: Claim
    consumers: tuple[Raw, ...]
    users: tuple[User, ...] = ()
    injected: bool = False
    """Whether a webhook has created the claim for the only pod that uses the claim."""

    @override
    def __str__(self) -> str:
        return f"claim {self.claim.meta.namespace}/{self.claim.meta.name}"

    @property
    def devices(self) -> set[DeviceName]:
        """The devices that the claim holds, or that an unfinished write of the operator may give it."""
        claim = self.claim
        if claim.allocation is not None:
            return {DeviceName(r.driver, r.pool, r.device) for r in claim.allocation.results if not r.admin}
        # A released claim keeps its record for a while, but not the finalizer.
        if claim.record is not None and names.DELETE_PROTECTION_FINALIZER in claim.finalizers:
            return {DeviceName(r.driver, r.pool, r.device) for r in claim.record.results}
        return set()

    @property
    def tolerates_cordon(self) -> bool:
        specs = (spec for request in self.claim.requests for _, spec in request.alternatives())
        return any(t.tolerates(CORDON) for spec in specs if not spec.admin for t in spec.tolerations)

    @property
    def other_consumers(self) -> list[str]:
        """The claim's consumers that are not pods, such as PodGroups, each as ``resource/name``."""
        return [f"{entry['resource']}/{entry['name']}" for entry in self.consumers if not _is_pod(entry)]


async def list_all(client: Client) -> list[Holder]:
    """List all claims that hold a device, without reading their pods."""
    found: list[Holder] = []
    async for page in snapshot.pages(client, CLAIMS):
        found += filter(None, map(parse_holder, page["items"]))
    return found


async def read_again(client: Client, holders: Iterable[Holder]) -> list[Holder]:
    """Get these claims again, without reading their pods. This is much cheaper than listing all claims."""
    stored = await asyncio.gather(*(snapshot.get(client, CLAIMS.item(*h.claim.key)) for h in holders))
    return list(filter(None, (parse_holder(raw) for raw in stored if raw is not None)))


async def with_users(client: Client, holders: Iterable[Holder]) -> list[Holder]:
    async def complete(holder: Holder) -> Holder:
        pods = await _pods(client, holder)
        live = (pod for pod in pods if pod["status"].get("phase") not in ("Succeeded", "Failed"))
        injected = len(pods) == 1 and await _is_injected(client, holder.claim, pods[0])
        return replace(holder, users=tuple(map(parse_user, live)), injected=injected)

    return await asyncio.gather(*map(complete, holders))


async def _is_injected(client: Client, claim: Claim, user: Raw) -> bool:
    """Check whether a webhook has added the claim to the pod, by comparing with the pod's controller.

    Returns False if the controller cannot be read, because its pod template may name the claim.
    """
    with suppress(KeyError, BadObject):
        if not claim.owner_pod and (ref := controller_of(pod := parse_pod(user))):
            controller = parse_controller((await workloads.read(client, [ref])).found[ref])
            return claim.meta.name in controller.injected_claims(pod)
    return False


async def _pods(client: Client, holder: Holder) -> list[Raw]:
    """Return the pods that have reserved an allocated claim or, if it is unreserved, that reference it."""
    namespace, name = holder.claim.key
    if holder.claim.allocation is None:
        return []
    if holder.consumers:
        reserved = {entry["uid"]: entry["name"] for entry in holder.consumers if _is_pod(entry)}
        stored = [await snapshot.get(client, PODS.item(namespace, pod)) for pod in reserved.values()]
        return [pod for pod in stored if pod is not None and pod["metadata"]["uid"] in reserved]
    pods = await snapshot.read(client, [replace(PODS, within=namespace)])
    return [pod for pod in pods if name in claim_names(pod)]


def claim_names(pod: Raw) -> Iterator[str]:
    """Return the names of the claims that a pod references."""
    status = pod.get("status") or {}
    entries = (*(pod["spec"].get("resourceClaims") or ()), *(status.get("resourceClaimStatuses") or ()))
    return filter(None, (entry.get("resourceClaimName") for entry in entries))


def _is_pod(consumer: Raw) -> bool:
    return consumer["resource"] == "pods" and not consumer.get("apiGroup")


def parse_holder(raw: Raw) -> Holder | None:
    """Parse a claim into a `Holder` without its pods. Return None if the claim holds no device."""
    try:
        claim: Claim | None = parse_claim(raw)
    except BadObject:
        claim = parse_held_claim(raw)
    if claim is None:
        return None
    consumers = (raw.get("status") or {}).get("reservedFor") or ()
    holder = Holder(claim, tuple(entry for entry in consumers if entry["uid"] != marks.GUARD))
    return holder if holder.devices else None


def parse_user(pod: Raw) -> User:
    """Read only what a drain needs, so that it can also evict a pod that the engine cannot parse."""
    meta, spec = pod["metadata"], Reader.document_of(pod, "Pod").obj("spec")
    conditions = (pod.get("status") or {}).get("conditions") or ()
    annotations = scale_down.of_owner(meta.get("annotations") or {})
    controllers = (
        f"{o['kind']} {o['name']}" for o in meta.get("ownerReferences") or () if o.get("controller")
    )
    return User(
        meta["namespace"],
        meta["name"],
        meta["uid"],
        controller=next(controllers, ""),
        local_data=read_local_data(spec, annotations),
        terminating="deletionTimestamp" in meta,
        index_failures=annotated_number(annotations.get(INDEX_FAILURES)),
        node=spec.text("nodeName"),
        ready=any((one["type"], one["status"]) == ("Ready", "True") for one in conditions),
        tolerates_node_cordon=any(one.tolerates(UNSCHEDULABLE_TAINT) for one in read_tolerations(spec)),
        resource_version=meta.get("resourceVersion", ""),
        raw=pod,
    )
