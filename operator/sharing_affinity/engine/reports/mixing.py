"""Finds mixed devices: those whose pods differ in a key, required or preferred.

All commands, the condition PodsSeparated and its metric use this definition. It changes no lock. So the
present labels of all pods count, whatever an allocation has stored. A missing label without a default is a
value of its own. A claim without a known pod counts with its own values.

Where the present labels agree, the stored ones count, because the lock follows these. If they differ, the
device takes no new pod as soon as the key is required.

Mixing is often inherited or allowed. :mod:`mixed_keys` raises the alarm for the part that is a fault.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial

from sharing_affinity.affinity.locks import DeviceId, Hold
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import Pod
from sharing_affinity.api.extractors import LabelExtractor, label_keys
from sharing_affinity.api.keys import ABSENT
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import EXTRACTING, MixedValue
from sharing_affinity.engine.workloads.held_labels import HeldLabel

type _Users = Iterator[tuple[str, dict[str, str]]]


def mixed_values(state: ClusterState, device: DeviceId) -> tuple[MixedValue, ...]:
    """List the values of the keys in which the pods on a device differ. Empty: the device is not mixed."""
    pool, occupancy = state.pools.get(device[:2]), state.ledger.occupancy(device)
    if pool is None or not (pool.label_keys or pool.preferred or occupancy.doubt or occupancy.several):
        return ()
    holds = occupancy.holds
    present = _differing(holds, partial(_users, state, pool))
    of_labels = label_keys(pool.preferred).keys() | pool.label_keys.keys()
    if agreed := of_labels.union(occupancy.several).difference(one.key for one in present):
        present += _differing(holds, partial(_as_held, state, pool, agreed))
    if not present:
        return ()
    kept = frozenset(f"{one.namespace}/{one.claim}" for one in holds if _keeps_old_value(state, pool, one))
    ordered = sorted(present, key=lambda one: one.key)
    return tuple(replace(one, kept=kept & one.claims) for one in ordered) if kept else tuple(ordered)


def with_unknown_lock(state: ClusterState, pools: Iterable[Pool]) -> list[DeviceId]:
    """List the devices that accept no new pod because no lock can be derived from their claims.

    Such a device is not necessarily mixed.
    """
    usable = {pool.id for pool in pools if pool.usable}
    devices = (one for one in state.ledger.unreconstructable() if one[:2] in usable)
    return [one for one in devices if state.ledger.occupancy(one).doubt != EXTRACTING]


def has_unknown_lock(state: ClusterState) -> bool:
    """Check whether the claims on any device give no lock, also for a moment or in a withheld pool."""
    return any(True for _ in state.ledger.unreconstructable())


def changed_labels(state: ClusterState, pod: Pod) -> list[HeldLabel]:
    """List the keys from labels that a pod had with another value when its claims were allocated."""
    return state.workloads().changed_labels(pod)


def with_labels(state: ClusterState, device: DeviceId, labels: Sequence[str]) -> tuple[MixedValue, ...]:
    """List the values in which the pods on a device differ, for its keys and also for these pod labels.

    A label is not listed again if a key that reads it is listed.
    """
    of_keys, pool = mixed_values(state, device), state.pools.get(device[:2])
    read = label_keys((*pool.extractors, *pool.preferred)) if pool else {}
    further = set(labels) - {name for one in of_keys for name in (one.key, read.get(one.key))}

    def users(hold: Hold) -> _Users:
        return ((p.meta.name, {key: p.labels.get(key, "") for key in further}) for p in pods_of(state, hold))

    return of_keys + _differing(state.ledger.occupancy(device).holds, users)


def _differing(holds: Iterable[Hold], users_of: Callable[[Hold], _Users]) -> tuple[MixedValue, ...]:
    found: dict[str, dict[str, dict[str, str]]] = defaultdict(lambda: defaultdict(dict))
    for hold in holds:
        for name, values in users_of(hold):
            for key, value in values.items():
                found[key][value][f"{hold.namespace}/{name}"] = f"{hold.namespace}/{hold.claim}"
    return tuple(
        MixedValue(key, value, tuple(sorted(users)), frozenset(users.values()))
        for key, values in sorted(found.items())
        if len(values) > 1
        for value, users in sorted(values.items())
    )


def mixed_in(state: ClusterState, pool: Pool) -> list[DeviceId]:
    """List the devices of a pool whose pods differ in a required or preferred key."""
    if pool.id not in state.mixed_by_pool:
        devices = ((*pool.id, device.name) for device in pool.listed)
        state.mixed_by_pool[pool.id] = [device for device in devices if mixed_values(state, device)]
    return state.mixed_by_pool[pool.id]


def pods_of(state: ClusterState, hold: Hold) -> list[Pod]:
    """List the known, unfinished pods that use a device through the claim of ``hold``."""
    key = hold.namespace, hold.claim
    pods = [pod for pod in state.users_of(key) if not pod.finished]
    if len(pods) > 1 and key in state.claims:  # a further pod that names the claim may never fit on its node
        reserved = state.claims[key].reserved_for
        return [pod for pod in pods if pod.node_name or pod.nominated_node or pod.meta.uid in reserved]
    return pods


def _users(state: ClusterState, pool: Pool, hold: Hold) -> _Users:
    """Yield the name and the current key values of each pod that uses the claim of ``hold``."""
    claim = state.claims.get((hold.namespace, hold.claim))
    if claim is None or state.allocation_of(claim) is None:
        return  # the record of a lost write
    of_claim = _values(hold) | dict(hold.preferred)
    of_labels = [one for one in (*pool.extractors, *pool.preferred) if isinstance(one, LabelExtractor)]
    pods = pods_of(state, hold)
    for pod in pods:
        yield pod.meta.name, of_claim | {one.name: one.value(pod.labels) for one in of_labels}
    if not pods:
        yield hold.claim, of_claim


def _values(hold: Hold) -> dict[str, str]:
    """Return the values of a claim's required keys. That of an absent label is empty."""
    values = dict(hold.keys or ())
    return values | {key: "" for key in hold.label_keys if values.get(key) == ABSENT}


def _held(state: ClusterState, pool: Pool, hold: Hold) -> dict[str, str]:
    """Return the key values of an allocated claim, including preferred keys. Unknown values are left out."""
    values = _values(hold)
    claim = state.claims.get((hold.namespace, hold.claim))
    if claim is not None and state.allocation_of(claim) and hold.uid not in state.holders.unextracted:
        values |= dict.fromkeys(label_keys(pool.preferred), "") | dict(hold.preferred)
    return values


def _as_held(state: ClusterState, pool: Pool, keys: Collection[str], hold: Hold) -> _Users:
    """Yield each pod of a claim with the values that ``keys`` had when the claim was allocated.

    If the pod's label has changed since, its name gets the suffix "(when allocated)".
    """
    held = {key: value for key, value in _held(state, pool, hold).items() if key in keys}
    for name, present in [*_users(state, pool, hold)] or [(hold.claim, held)]:
        for key, value in held.items():
            yield name if present.get(key, value) == value else f"{name} (when allocated)", {key: value}


def _keeps_old_value(state: ClusterState, pool: Pool, hold: Hold) -> bool:
    """Check whether a claim that no pod owns was allocated with another key value than one of its pods has.

    Such a claim outlasts its pods, and so keeps that value.
    """
    claim = state.claims.get((hold.namespace, hold.claim))
    if claim is None or claim.owner_pod:
        return False
    held = _held(state, pool, hold)
    users = (values for _, values in _users(state, pool, hold))
    return any(values.get(key, value) != value for values in users for key, value in held.items())
