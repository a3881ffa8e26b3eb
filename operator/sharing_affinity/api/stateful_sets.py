"""How the controller of StatefulSets replaces pods, which depends on the version of Kubernetes.

``maxUnavailable`` needs the feature gate MaxUnavailableStatefulSet, which is on by default since 1.37.
With the gate, the API server fills the field in. Without it, the API server drops the field.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from sharing_affinity.api.kubernetes_version import V1_38, KubernetesVersion
from sharing_affinity.api.reader import Reader
from sharing_affinity.api.shares import Share, parse_share

MAX_UNAVAILABLE_SINCE: Final = KubernetesVersion(1, 37)


@dataclass(frozen=True, slots=True)
class StatefulUpdate:
    """The fields of a StatefulSet that decide which pods a rollout replaces, and how many at a time."""

    ordinals: range
    partition: int
    """How many of the lowest ordinals keep their pods."""
    parallel: bool
    unavailable: Share | None
    has_parameters: bool
    """Whether ``rollingUpdate`` is there. The API server adds defaults to it, but may leave it out."""

    def max_unavailable(self, version: KubernetesVersion) -> int | None:
        """Return the limit that the controller applies to a stored object, or None if the gate is off."""
        if self.unavailable is None:
            return None if self.has_parameters or version < MAX_UNAVAILABLE_SINCE else 1
        total = len(self.ordinals[self.partition :] if version >= V1_38 else self.ordinals)
        return max(self.unavailable.of(total, round_up=False), 1)


def read_stateful_update(spec: Reader) -> StatefulUpdate:
    """Read the spec of a StatefulSet. Raises `BadObject`."""
    strategy, start = spec.obj("updateStrategy"), spec.obj("ordinals").integer("start")
    update = strategy.obj("rollingUpdate")
    return StatefulUpdate(
        ordinals=range(start, start + spec.integer("replicas", 1)),
        partition=update.integer("partition"),
        parallel=spec.text("podManagementPolicy") == "Parallel",
        unavailable=parse_share(update, "maxUnavailable", 1) if update.has("maxUnavailable") else None,
        has_parameters=strategy.has("rollingUpdate"),
    )
