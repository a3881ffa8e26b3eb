"""A snapshot of the objects that an engine knows. They are immutable, so another thread may read them."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import AffinityDriver, Claim, DeviceClass, Pod, names
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.types import Options


@dataclass(frozen=True, slots=True)
class Inventory:
    """A snapshot of the cluster objects that the engine knows.

    ``setting`` has, by kind, the objects that say where devices are and who allocates them.
    """

    options: Options
    setting: tuple[tuple[str, tuple[object, ...]], ...]
    claims: tuple[Claim, ...]
    pods: tuple[Pod, ...]
    namespaces: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """The labels of each namespace."""
    idle: tuple[tuple[str, Pod], ...] = ()
    """The kind and the pod template of each workload without pods. Callers add these; the engine has none."""

    @property
    def drivers(self) -> dict[str, AffinityDriver]:
        views = dict(self.setting)[names.DRIVER_KIND]
        return {view.meta.name: view for view in views if isinstance(view, AffinityDriver)}


def classes_and_pools(state: ClusterState) -> tuple[tuple[DeviceClass, ...], tuple[Pool, ...]]:
    """Return a snapshot of all DeviceClasses and pools."""
    return tuple(state.classes.values()), tuple(state.pools.values())


def inventory(state: ClusterState) -> Inventory:
    """Return a snapshot of the observed objects."""
    cache = state.pool_cache
    # Slices come last, so that each pool is validated once.
    setting = (
        ("Node", tuple(state.nodes.values())),
        ("PodGroup", tuple(state.groups)),
        ("DeviceClass", tuple(state.classes.values())),
        ("DeviceTaintRule", tuple(cache.rules.values())),
        (names.DRIVER_KIND, tuple(cache.drivers.values())),
        (names.SLICE_KIND, tuple(cache.metadata.values())),
        ("ResourceSlice", tuple(cache.slices.values())),
    )
    claims, pods = tuple(state.claims.values()), tuple(state.pods.values())
    return Inventory(state.options, setting, claims, pods, dict(state.surroundings.census.namespaces))
