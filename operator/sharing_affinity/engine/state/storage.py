"""The storage objects of the cluster."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from sharing_affinity.api import Node, Pod, Volume, VolumeClaim, parse_volume, parse_volume_claim
from sharing_affinity.api.findings import Finding
from sharing_affinity.engine import hints
from sharing_affinity.engine.state.routes import Route
from sharing_affinity.engine.types import Changes
from sharing_affinity.nodes import Load, Usage, volume_reason


class StorageTracker:
    """Applies the events of storage objects."""

    def __init__(self, nodes: Mapping[str, Node], usage: Usage) -> None:
        self._nodes, self._usage = nodes, usage
        self.volumes: dict[str, Volume] = {}
        self.claims: dict[tuple[str, str], VolumeClaim] = {}
        self.routes = {
            "PersistentVolume": Route(parse_volume, self._apply_volume, self._remove_volume),
            "PersistentVolumeClaim": Route(parse_volume_claim, self._apply_claim, self._remove_claim),
        }

    def of(self, pod: Pod) -> PodVolumes | None:
        """Prepare the checks of one decision. ``None``: no volume of the pod matters."""
        return PodVolumes(pod, self) if pod.volumes else None

    def _apply_volume(self, volume: Volume, _now: float) -> Changes:
        self.volumes[volume.meta.name] = volume
        return Changes(frozenset({hints.VOLUMES}))

    def _apply_claim(self, claim: VolumeClaim, _now: float) -> Changes:
        self.claims[(claim.meta.namespace, claim.meta.name)] = claim
        return Changes(frozenset({hints.VOLUMES}))

    def _remove_volume(self, key: tuple[str, str], _now: float) -> Changes:
        self.volumes.pop(key[1], None)
        return Changes()

    def _remove_claim(self, key: tuple[str, str], _now: float) -> Changes:
        self.claims.pop(key, None)
        return Changes()


@dataclass(frozen=True, slots=True)
class PodVolumes:
    """The volumes of one pod. ``problem`` says why the pod can run on no node."""

    pod: Pod
    storage: StorageTracker
    problem: Finding | None = None

    def reason(self, node: Node) -> Finding | None:
        """Why the volumes exclude a node, whatever pods are evicted there."""
        return volume_reason(self.pod, node, self.storage.claims, self.storage.volumes)

    def conflict(self, node: Node, load: Load) -> Finding | None:
        """Why the pod cannot run beside the pods of ``load``."""
        return None

    def score(self, node: Node) -> int:
        """The score of the plugin VolumeBinding, 0 to 100."""
        return 0
