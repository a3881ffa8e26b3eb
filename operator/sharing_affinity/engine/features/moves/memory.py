"""Keeps a moved pod off the devices that have less memory than its own.

A model that fills a large GPU would crash on a small one. Only a request for an amount shows what it needs.
"""

from collections.abc import Iterable

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Claim
from sharing_affinity.engine.handle import Handle


class MemoryFloor:
    """The memory that the replacement of a pod with these allocated claims needs on each device."""

    def __init__(self, state: Handle, claims: Iterable[Claim]) -> None:
        self._state = state
        self._by_driver: dict[str, int] = {}
        for claim in claims:
            specs = dict(way for request in claim.requests for way in request.alternatives())
            for result in claim.allocation.results if claim.allocation else ():
                asked = specs[result.request].capacity if result.request in specs else {}
                if not (result.admin or any(_is_memory(name) and one.nano for name, one in asked.items())):
                    memory = self._memory_of((result.driver, result.pool, result.device))
                    self._by_driver[result.driver] = max(memory, self._by_driver.get(result.driver, 0))

    def excludes(self, device: DeviceId) -> bool:
        floor = self._by_driver.get(device[0], 0)
        return floor > 0 and self._memory_of(device) < floor

    def _memory_of(self, device: DeviceId) -> int:
        pool = self._state.pools.get(device[:2])
        entry = next((one for one in pool.devices if one.name == device[2]), None) if pool else None
        capacities = entry.device.capacity.items() if entry else ()
        return max((one.value.nano for name, one in capacities if _is_memory(name)), default=0)


def _is_memory(capacity: str) -> bool:
    name = capacity.rpartition("/")[2].lower()
    return name.endswith(("memory", "mem", "vram"))
