"""Looks at all of an engine's memory at once. The operator does this only in short steps, or not at all."""

from itertools import chain

from sharing_affinity.engine.audit import audit, misplaced_steps
from sharing_affinity.engine.reports.inventory import inventory


def fingerprint(engine):
    """All derived state as one value. Engines that know the same objects have equal fingerprints."""
    state = engine.state
    holders = [(device, _held(state.ledger.occupancy(device))) for device in sorted(state.ledger.devices())]
    pools = [_published(pool) for _, pool in sorted(state.pools.items())]
    return holders, pools, sorted(state.usage.placements().items()), state.pending.keys()


def _held(occupancy):
    holds = [
        (h.uid, h.request, h.share_id, h.keys, sorted((name, str(n)) for name, n in h.consumed.items()))
        for h in occupancy.holds
    ]
    return sorted(holds, key=str), occupancy.state.value, occupancy.keys


def _published(pool):
    keys = (pool.extractors, pool.by_namespace)
    return (pool.id, pool.generation, pool.state.value, pool.message, *keys, len(pool.devices))


def differences(engine, claims, version=""):
    """The lines of an audit against this list of claims."""
    return tuple(chain.from_iterable(audit(engine.state, claims, version)))


def rebuild(engine):
    """Derive all holders again from the observed claims."""
    for _ in engine.state.rederive_steps():
        pass


def misplaced(engine):
    """The notices for bound pods whose claim is allocated for another node."""
    known = inventory(engine.state)
    return list(chain.from_iterable(misplaced_steps(dict(known.setting)["Node"], known.claims, known.pods)))
