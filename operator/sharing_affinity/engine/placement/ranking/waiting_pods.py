"""Finds a refused pod that a clean device would serve, so that other pods pack instead of spreading.

Otherwise each new pod of a Job would take the emptiest device, and no device would ever become clean.
A pod that needs several devices is left to :mod:`lookahead`, which keeps those of one node for it.
"""

from sharing_affinity.allocator import device_use
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.contest import Winner
from sharing_affinity.engine.state.wishes import Reach
from sharing_affinity.engine.types import PodKey, Unplaced
from sharing_affinity.nodes import static_reason


def waiting_for_devices_of(attempt: Attempt, winner: Winner) -> PodKey | None:
    """Return a refused pod that could use one of the devices of a placement, if that device were clean."""
    state, own = attempt.state, attempt.pod.key
    if own not in state.pods:
        return None  # a copy in a simulation
    for answer, keys, _ in state.pending.refused():
        if not (keys and isinstance(answer, Unplaced) and answer.needs_clean_device):
            continue
        key = next(iter(keys))
        wish = state.wishes[key]
        if wish is state.wishes[own] or wish.has_several_devices():
            continue
        if any(_could_use(attempt, one, winner) for one, _ in wish.requests):
            return key
    return None


def _could_use(attempt: Attempt, reach: Reach, winner: Winner) -> bool:
    state = attempt.state
    device_class = state.classes.get(reach.spec.device_class)
    matches = state.device_index.known(device_class, reach.spec) if device_class else None
    if matches is None or static_reason(reach.pod, winner.node) is not None:
        return False
    devices = (one.candidate.id for one in device_use.holding(winner.solution.results))
    return any(matches.verdicts.get(device[:2], {}).get(device[2]) is True for device in devices)
