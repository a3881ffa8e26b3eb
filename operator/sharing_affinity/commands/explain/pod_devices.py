"""Names the devices of a placed pod, each with the setting that the pod has there.

The setting is that of the lock. Callers who may not derive locks get it from the record on the claim.

A device that the pod holds already also says how full it is, and which other pods use it. Both follow from
the claims of all namespaces. A caller who lacks some claims gets the neighbours that it may list, and no
figure, because a sum of some claims would look like free room.
"""

from collections.abc import Iterator
from contextlib import suppress

from sharing_affinity.api import BadObject, Claim, KeyMap, Pod, Quantity, parse_claim
from sharing_affinity.api.apps.controllers import workload_of
from sharing_affinity.api.dra.claims import AllocationResult
from sharing_affinity.api.keys import NAMESPACE_KEY, with_namespace, without_namespace
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.stored.record import RecordedResult, all_keys
from sharing_affinity.commands.cluster import partial_view
from sharing_affinity.engine import Placed
from sharing_affinity.engine.reports.capacity import DeviceUse
from sharing_affinity.simulator.simulation import Simulation


def devices(simulation: Simulation, pod: Pod, placed: Placed | None = None) -> list[JSON]:
    """Return a JSON row for each device of a pod, from the decision ``placed`` and its allocated claims."""
    writes = {write.name: write for write in placed.writes} if placed else {}
    found = [
        _row(name, one, _decided(simulation, pod, one))
        for name, write in writes.items()
        for one in write.record.results
    ]
    for name in dict.fromkeys(entry.claim for entry in pod.claims if entry.claim not in writes):
        if (raw := simulation.claims.get((pod.meta.namespace, name))) is not None:
            with suppress(BadObject):  # the loader has warned of it
                found += _allocated(simulation, pod, parse_claim(raw))
    return found


def _decided(simulation: Simulation, pod: Pod, result: RecordedResult) -> KeyMap:
    by_namespace = any(
        p.by_namespace and p.name == result.pool for p in simulation.engine.reports.pools_of(result.driver)
    )
    return with_namespace(all_keys(result), pod.meta.namespace) if by_namespace else all_keys(result)


def _allocated(simulation: Simulation, pod: Pod, claim: Claim) -> Iterator[JSON]:
    if (allocation := claim.allocation) is None:
        return
    record = claim.record.results if claim.record and allocation.fits(claim.record) else ()
    # A record without keys may be older than a key, so it does not show that there is none.
    recorded = {one.identity: all_keys(one) for one in record if all_keys(one)}
    for result in allocation.results:
        keys = _extracted(simulation, claim, result)
        row = _row(claim.meta.name, result, keys or recorded.get(result.identity, keys))
        yield row | _sharing(simulation, pod, result)


def _sharing(simulation: Simulation, pod: Pod, result: AllocationResult) -> JSON:
    """Return the fields that say how full a device is, and who else uses it."""
    reports, pool = simulation.engine.reports, (result.driver, result.pool)
    use = next((one for one in reports.device_uses([pool], every=True) if one.id[2] == result.device), None)
    if use is None:  # a claim with admin access holds nothing
        return {}
    is_published = pool in reports.pools and any(
        one.name == result.device for one in reports.pools[pool].listed
    )
    # Files without the device are what a team can dump of its own namespace.
    is_partial = (bool(simulation.documents) and not is_published) or _lacks_claims(simulation, use)
    capacity = {
        name: {"consumed": str(Quantity(used, total.form)), "total": str(total)}
        for name, total, used in use.capacity
    }
    return {
        "capacity": capacity if is_published and not is_partial else None,
        **({"dedicated": True} if use.occupancy.dedicated else {}),
        "neighbours": _neighbours(simulation, pod, use),
        **({"moreNeighboursPossible": True} if is_partial and not use.occupancy.dedicated else {}),
    }


def _lacks_claims(simulation: Simulation, use: DeviceUse) -> bool:
    """Check whether a claim that the caller has not seen could hold the device."""
    if not simulation.documents:
        return "ResourceClaim" in simulation.unseen
    near = simulation.engine.reports.pods_on_node(use.node) if use.node else simulation.every_pod
    return any(
        entry.claim and (other.meta.namespace, entry.claim) not in simulation.claims
        for other in near.values()
        if other.phase == "Running" and not other.meta.deleting
        for entry in other.claims
    )


def _neighbours(simulation: Simulation, pod: Pod, use: DeviceUse) -> list[JSON]:
    """List the other pods on a device, each once. A claim without a known pod stands for itself."""
    found: dict[tuple[str, str, str], JSON] = {}
    own = {(pod.meta.namespace, entry.claim) for entry in pod.claims}
    for hold in use.occupancy.holds:
        users = simulation.engine.reports.pods_of(hold)
        for user in (user for user in users if user.key != pod.key):
            workload = workload_of(user)
            found[*user.key, "Pod"] = {
                **({"workload": workload._asdict()} if workload else {}),
                **({"simulated": True} if isinstance(simulation.decisions.get(user.key), Placed) else {}),
            }
        if not users and (hold.namespace, hold.claim) not in own:
            found[hold.namespace, hold.claim, "ResourceClaim"] = {}
    return [
        {"kind": kind, "namespace": namespace, "name": name, **found[namespace, name, kind]}
        for namespace, name, kind in sorted(found)
    ]


def _extracted(simulation: Simulation, claim: Claim, result: AllocationResult) -> KeyMap | None:
    if not partial_view.can_decide(simulation.unseen):
        return None
    pools = simulation.engine.reports.lock_table([(result.driver, result.pool)])
    holders = (h for pool in pools for d in pool.devices if d.device == result.device for h in d.holders)
    return next((h.keys for h in holders if (h.uid, h.request) == (claim.meta.uid, result.request)), ())


def _row(claim: str, result: AllocationResult | RecordedResult, keys: KeyMap | None) -> JSON:
    return {
        "request": result.request,
        "driver": result.driver,
        "pool": result.pool,
        "device": result.device,
        "claim": claim,
        "setting": None if keys is None else dict(without_namespace(keys)),
        **({"namespace": namespace} if (namespace := dict(keys or ()).get(NAMESPACE_KEY)) else {}),
    }
