"""Names the devices of a placed pod, each with the setting that the pod has there.

The setting is that of the lock. Callers who may not derive locks get it from the record on the claim.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from sharing_affinity.api import BadObject, Claim, KeyMap, Pod, parse_claim
from sharing_affinity.api.dra.claims import AllocationResult
from sharing_affinity.api.keys import NAMESPACE_KEY, with_namespace, without_namespace
from sharing_affinity.api.stored.record import RecordedResult, all_keys
from sharing_affinity.commands.cluster import partial_view
from sharing_affinity.engine import Placed
from sharing_affinity.engine.reports.lock_table import lock_table
from sharing_affinity.simulator.simulation import JSON, Simulation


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
                found += _allocated(simulation, parse_claim(raw))
    return found


def _decided(simulation: Simulation, pod: Pod, result: RecordedResult) -> KeyMap:
    by_namespace = any(
        p.by_namespace and p.name == result.pool
        for p in simulation.engine.state.pool_cache.published_by(result.driver)
    )
    return with_namespace(all_keys(result), pod.meta.namespace) if by_namespace else all_keys(result)


def _allocated(simulation: Simulation, claim: Claim) -> Iterator[JSON]:
    if (allocation := claim.allocation) is None:
        return
    record = claim.record.results if claim.record and allocation.fits(claim.record) else ()
    # A record without keys may be older than a key, so it does not show that there is none.
    recorded = {one.identity: all_keys(one) for one in record if all_keys(one)}
    for result in allocation.results:
        keys = _extracted(simulation, claim, result)
        yield _row(claim.meta.name, result, keys or recorded.get(result.identity, keys))


def _extracted(simulation: Simulation, claim: Claim, result: AllocationResult) -> KeyMap | None:
    if not partial_view.can_decide(simulation.unseen):
        return None
    pools = lock_table(simulation.engine.state, [(result.driver, result.pool)])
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
