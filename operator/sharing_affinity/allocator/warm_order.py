"""The order of a node's clean devices, for a driver that keeps its setting.

1. Devices that last had the request's setting, the most retention first.
2. Other devices, the least retention first.
3. Devices that last had the setting of another request of the pod.
"""

from collections.abc import Callable

from sharing_affinity.affinity.extraction import Extracted
from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator.model import Candidate, Leaf, Problem
from sharing_affinity.api.sharing.last_settings import LastSetting, setting_of


def key(
    problem: Problem, leaf: Leaf, last_setting: Callable[[DeviceId], LastSetting]
) -> Callable[[Candidate], tuple[int, float]]:
    """Return the sort key for the devices of a request."""
    labels = {one.id[:2]: one.pool.label_keys for one in leaf.candidates if one.pool.label_keys}
    wanted = {
        (pool, setting_of(found.keys, labels.get(pool, ())), claim == leaf.claim and name == leaf.name)
        for (pool, claim, name), found in problem.keys.items()
        if isinstance(found, Extracted) and found.keys
    }

    def rank(candidate: Candidate) -> tuple[int, float]:
        (retention, keys, _), pool = last_setting(candidate.id), candidate.id[:2]
        if (pool, keys, True) in wanted:
            return 1, -retention
        return 3 if (pool, keys, False) in wanted else 2, retention

    return rank
