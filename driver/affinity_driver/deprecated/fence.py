"""``affinity-driver run --fence``: devices with extractors, but without the taint."""

from dataclasses import replace
from enum import StrEnum

from affinity_driver.driver import Driver, DriverOptions
from affinity_driver.kube import KubeClient
from affinity_driver.publish.slices import Member, Pool, members


class Fence(StrEnum):
    TAINT = "taint"
    COUNT = "count"
    """ResourceSlices count the SharingAffinitySlices too, so the pool is incomplete for kube-scheduler."""
    NONE = "none"
    """The operator allocates only if a DeviceTaintRule fences the devices."""


class _UntaintedDriver(Driver):
    def _pool(self) -> Pool:
        return replace(super()._pool(), fenced=False)


class _CountingDriver(_UntaintedDriver):
    def __init__(self, options: DriverOptions, api: KubeClient) -> None:
        super().__init__(options, api)
        self._publisher.slices_of = _counting_all


def _counting_all(pool: Pool) -> tuple[Member, ...]:
    made = members(pool)
    for member in made:
        member.body["spec"]["pool"]["resourceSliceCount"] = len(made)
    return made


DRIVERS = {Fence.TAINT: Driver, Fence.COUNT: _CountingDriver, Fence.NONE: _UntaintedDriver}
