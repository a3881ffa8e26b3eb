"""Tells the models of a driver's devices apart, and counts the clean devices of each."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.affinity.pools import Pool
from sharing_affinity.engine.placement.candidates.extra_devices import max_extra_devices, spare_devices
from sharing_affinity.engine.reports.capacity import device_uses
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.fill import model_name, model_of


class Spare(NamedTuple):
    """The usable ``devices`` of one model. Spreading may take ``spare`` of the ``clean`` ones.

    ``counts_lent`` says that devices whose pods the operator can move count as clean.
    """

    model: str
    devices: int
    clean: int
    spare: int
    counts_lent: bool


def has_several_models(pools: Iterable[Pool]) -> bool:
    return len({model_of(pool.devices[0].device) for pool in pools if pool.devices}) > 1


def model_names(pools: Iterable[Pool]) -> list[str]:
    """List the models in these pools, as far as their driver names them."""
    return sorted({model_name(entry.device) for pool in pools for entry in pool.devices} - {""})


def device_models(pools: Iterable[Pool]) -> dict[DeviceId, str]:
    """Name the model of each device in these pools. The name is empty if the driver publishes none."""
    return {(*pool.id, entry.name): model_name(entry.device) for pool in pools for entry in pool.devices}


def spare_by_model(state: ClusterState, driver: str, pools: Sequence[Pool]) -> list[Spare]:
    """Count the clean devices of each model in ``pools``, and those that `maxExtraDevices` leaves to pods."""
    usable = frozenset(use.id for use in device_uses(state, (pool.id for pool in pools)) if not use.obstacle)
    devices = state.model_usage.of(driver, usable, lambda pool, one: (*pool.id, one.name) in usable)
    names = {model_of(one.device): model_name(one.device) for pool in pools for one in pool.devices}
    limit, counts_lent = max_extra_devices(state, driver), bool(state.model_usage.lent)
    return [
        Spare(names[model], usage.devices, usage.clean, max(0, spare_devices(usage, limit)), counts_lent)
        for model, usage in sorted(devices.by_model.items())
    ]
