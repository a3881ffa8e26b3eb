"""The writes that turn the existing slices into the wanted ones; pure.

Either all slices are correct and of one generation, and nothing is written. Or all are written under a new
generation, one above the newest of either kind: the kubelet deletes ResourceSlices whenever it restarts,
but never SharingAffinitySlices, so a reader may have seen newer ones than exist.

SharingAffinitySlices are written first, so that readers know the extractors when the devices appear. In
between, the pool is incomplete, and no device is allocated.

``keepsSetting`` is the exception: it admits no claim, so it changes within a generation, and no pod waits.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from affinity_driver.json_types import JsonObject
from sharing_affinity.api import names
from sharing_affinity.api.sharing.last_settings import KEEPS_SETTING

from .compare import same
from .slices import METADATA_SLICES, Member


class Verb(StrEnum):
    CREATE = "create"
    UPDATE = "update"
    DELETE = "delete"


@dataclass(frozen=True, slots=True)
class Write:
    """One request. ``body`` is the slice to send, or to delete."""

    verb: Verb
    collection: str
    body: JsonObject

    @property
    def name(self) -> str:
        return str(self.body["metadata"]["name"])


@dataclass(frozen=True, slots=True)
class Plan:
    """The pool's generation after ``writes``, in order; no writes if all slices are correct."""

    generation: int
    writes: tuple[Write, ...]


def plan(members: Sequence[Member], existing: Mapping[str, Sequence[JsonObject]]) -> Plan:
    """Plan the writes. ``existing`` has all slices of this driver on this node, by collection."""
    seen = {
        (collection, item["metadata"]["name"]): item
        for collection, items in existing.items()
        for item in items
    }
    wanted = {(member.collection, member.name) for member in members}
    newest = max((int(item["spec"]["pool"].get("generation", 0)) for item in seen.values()), default=0)
    if seen.keys() == wanted:
        pairs = [(member.with_generation(newest), seen[member.collection, member.name]) for member in members]
        if all(_correct(body, there) for body, there in pairs):
            hints = (
                Write(Verb.UPDATE, METADATA_SLICES, onto(there, body))
                for body, there in pairs
                if not same(body["spec"].get(KEEPS_SETTING), there["spec"].get(KEEPS_SETTING))
            )
            return Plan(newest, tuple(hints))
    writes = [Write(Verb.DELETE, key[0], item) for key, item in seen.items() if key not in wanted]
    for member in members:
        body = member.with_generation(newest + 1)
        there = seen.get((member.collection, member.name))
        if there is not None and immutable(there) == immutable(body):
            writes.append(Write(Verb.UPDATE, member.collection, onto(there, body)))
            continue
        if there is not None:
            writes.append(Write(Verb.DELETE, member.collection, there))
        writes.append(Write(Verb.CREATE, member.collection, body))
    return Plan(newest + 1, tuple(sorted(writes, key=_order)))


def keep_fence_age(body: JsonObject, since: Mapping[str, str]) -> JsonObject:
    """The slice with the time at which each device was fenced first.

    The operator does not allocate devices with a young fence. Republishing must not make a fence young again.
    """

    def aged(device: JsonObject, taint: JsonObject) -> JsonObject:
        known = taint["key"] == names.FENCE_KEY and device["name"] in since
        return {"timeAdded": since[device["name"]], **taint} if known else taint

    if "devices" not in body["spec"]:
        return body
    devices = [
        {**device, "taints": [aged(device, taint) for taint in device["taints"]]}
        if "taints" in device
        else device
        for device in body["spec"]["devices"]
    ]
    return {**body, "spec": {**body["spec"], "devices": devices}}


def fence_ages(slices: Iterable[JsonObject]) -> dict[str, str]:
    """The time at which each fenced device was fenced, by device name."""
    return {
        device["name"]: taint["timeAdded"]
        for item in slices
        for device in item["spec"].get("devices") or ()
        for taint in device.get("taints") or ()
        if taint.get("key") == names.FENCE_KEY and "timeAdded" in taint
    }


def has_open_devices(slices: Iterable[JsonObject]) -> bool:
    return any(
        not any(taint.get("key") == names.FENCE_KEY for taint in device.get("taints") or ())
        for item in slices
        for device in item["spec"].get("devices") or ()
    )


def onto(there: JsonObject, body: JsonObject) -> JsonObject:
    """``body`` as a replacement of the version that was read; labels and annotations of others stay."""
    metadata = {**there["metadata"], "ownerReferences": body["metadata"]["ownerReferences"]}
    metadata.pop("managedFields", None)
    return {**body, "metadata": metadata}


def immutable(item: JsonObject) -> tuple[object, ...]:
    spec = item["spec"]
    return (spec.get("driver"), spec.get("nodeName"), spec["pool"]["name"])


def _correct(body: JsonObject, there: JsonObject) -> bool:
    """Whether a slice is as wanted apart from ``keepsSetting``, and owned by the current Node object."""
    owners, wanted = (
        {owner.get("uid") for owner in item["metadata"].get("ownerReferences") or ()}
        for item in (there, body)
    )
    return owners == wanted and same(*({**item["spec"], KEEPS_SETTING: None} for item in (body, there)))


def _order(write: Write) -> tuple[bool, int, str]:
    """SharingAffinitySlices first. Deletions come before creations, so that no device is in two slices."""
    verbs = (Verb.DELETE, Verb.UPDATE, Verb.CREATE)
    return (write.collection != METADATA_SLICES, verbs.index(write.verb), write.name)
