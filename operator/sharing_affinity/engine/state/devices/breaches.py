"""Detects a scheduler that allocates a driver's devices although the operator's DeviceTaintRule taints them.

An API server that serves DeviceTaintRules does not prove that schedulers obey them. An older scheduler
ignores them, for example during an upgrade, and then two allocators share the devices. That scheduler's
allocations are the proof, until their pods are gone or the rule is newer than the allocations. The result
follows from the objects alone, so it is the same after a restart.
"""

from collections.abc import Iterable

from sharing_affinity.api import Claim, names
from sharing_affinity.api.dra.taints import FENCE
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.engine.state.devices.pool_cache import PoolCache


class Breaches:
    """Keeps ``PoolCache.breaches`` up to date: the drivers whose fence a scheduler has ignored."""

    def __init__(self, pools: PoolCache, settle: float) -> None:
        """``settle`` is the number of seconds after which all schedulers must have seen a DeviceTaintRule."""
        self._pools, self._settle = pools, settle
        self._found: dict[str, dict[str, str]] = {}

    def look_at(self, claim: Claim) -> tuple[str, ...]:
        """Check a changed claim for a breach of a fence. Returns the drivers whose breach has changed."""
        if not self._pools.drivers:
            return ()
        return tuple(d for d in self._pools.drivers if self._put(d, claim.meta.uid, self._breach(d, claim)))

    def forget(self, uid: str) -> tuple[str, ...]:
        """Forget the breaches of a deleted claim. Returns the drivers whose breach has changed."""
        return tuple(driver for driver in tuple(self._found) if self._put(driver, uid, ""))

    def look_again(self, driver: str, claims: Iterable[Claim]) -> None:
        """Check all claims for breaches again, after a driver's SharingAffinityDriver or rule has changed.

        Returns nothing, because the caller validates the driver's pools again anyway.
        """
        self._found.pop(driver, None)
        self._pools.breaches.pop(driver, None)
        if driver in self._pools.drivers:
            for claim in claims:
                self._put(driver, claim.meta.uid, self._breach(driver, claim))

    def _put(self, driver: str, uid: str, breach: str) -> bool:
        found = self._found.get(driver, {})
        if found.get(uid, "") == breach:
            return False
        if breach:
            self._found.setdefault(driver, found)[uid] = breach
        else:
            del found[uid]
        before = self._pools.breaches.pop(driver, "")
        if found:
            self._pools.breaches[driver] = min(found.values())
        return self._pools.breaches.get(driver, "") != before

    def _breach(self, driver: str, claim: Claim) -> str:
        """Describe how a claim's allocation has ignored the fence of a driver. Empty if it has not."""
        allocation, fenced_at = claim.allocation, self._pools.fenced_at(driver)
        if allocation is None or fenced_at is None or all(r.driver != driver for r in allocation.results):
            return ""
        allocated_at = parse_time(allocation.timestamp)
        if allocated_at is None or allocated_at <= fenced_at + self._settle:
            return ""
        if claim.record is not None and allocation.fits(claim.record):
            return ""
        asked = {name: spec for request in claim.requests for name, spec in request.alternatives()}
        for result in allocation.results:
            spec = asked.get(result.request)
            if result.driver != driver or result.admin or spec is None:
                continue
            if not any(toleration.tolerates(FENCE) for toleration in spec.tolerations):
                return (
                    f"claim {claim.meta.namespace}/{claim.meta.name} was allocated device "
                    f"{result.pool}/{result.device} by a scheduler that ignores DeviceTaintRule "
                    f"{names.fence_rule(driver)}"
                )
        return ""
