"""How the controller of StatefulSets replaces pods, which depends on the version of Kubernetes.

``maxUnavailable`` needs the feature gate MaxUnavailableStatefulSet, which is on by default since 1.37.
With the gate, the API server fills the field in. Without it, the API server drops the field.
Since 1.38, the limit concerns only the pods from the partition on, and ``Recreate`` is on by default.

* With `OrderedReady`, old pods go only while all pods are available. A batch returns one pod at a time, from
  its lowest ordinal.
* With `Parallel` and without the gate, the highest old pod goes when all pods above it are available.
* With `Parallel` and the gate, an old pod that is not available goes at once, since 1.37.
* `partition` counts from `ordinals.start`.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/controller/statefulset/stateful_set_control.go
"""

from collections.abc import Collection
from dataclasses import dataclass
from itertools import islice
from typing import Any, Final

from sharing_affinity.api.apps.shares import Share, parse_share
from sharing_affinity.api.kubernetes_version import V1_38, KubernetesVersion
from sharing_affinity.api.parsing.reader import Reader

_V1_37: Final = KubernetesVersion(1, 37)
MAX_UNAVAILABLE_SINCE: Final = _V1_37
RECREATE_SINCE: Final = V1_38


@dataclass(frozen=True, slots=True)
class StatefulUpdate:
    """The fields of a stored StatefulSet that decide which pods a rollout replaces, and when."""

    strategy: str
    ordinals: range
    partition: int
    """How many of the lowest ordinals keep their pods."""
    parallel: bool
    unavailable: Share | None
    has_parameters: bool
    """Whether ``rollingUpdate`` is there. The API server adds defaults to it, but may leave it out."""

    @property
    def updated(self) -> range:
        """The ordinals whose old pods the controller deletes."""
        kept = {"OnDelete": len(self.ordinals), "Recreate": 0}.get(self.strategy, self.partition)
        return self.ordinals[kept:]

    def max_unavailable(self, version: KubernetesVersion) -> int | None:
        """Return the limit that the controller applies, or None if the gate is off."""
        if self.unavailable is None:
            return None if self.has_parameters or version < MAX_UNAVAILABLE_SINCE else 1
        return max(self.unavailable.of(len(self._limited(version)), round_up=False), 1)

    def _limited(self, version: KubernetesVersion) -> range:
        return self.updated if version >= V1_38 else self.ordinals

    def deleted_next(
        self, version: KubernetesVersion, old: Collection[int], unavailable: Collection[int]
    ) -> list[int]:
        """Return the ordinals whose pods a rolling update deletes now.

        ``old`` has the `updated` ordinals with old pods, highest first. ``unavailable`` has all ordinals
        without an available pod.
        """
        limit = self.max_unavailable(version)
        if not self.parallel:
            return [] if unavailable else list(islice(old, limit or 1))
        if limit is None:
            return [highest for highest in islice(old, 1) if max(unavailable, default=0) <= highest]
        limited = self._limited(version)
        spare = max(limit - sum(ordinal in limited for ordinal in unavailable), 0)
        down = {ordinal for ordinal in unavailable if ordinal in old and version >= _V1_37}
        return [*sorted(down, reverse=True), *islice((n for n in old if n not in down), spare)]


def read_stateful_update(spec: Reader) -> StatefulUpdate:
    """Read the spec of a StatefulSet. Raises `BadObject`."""
    strategy, start = spec.obj("updateStrategy"), _count(spec.obj("ordinals"), "start")
    update = strategy.obj("rollingUpdate")
    return StatefulUpdate(
        strategy=strategy.text("type") or "RollingUpdate",
        ordinals=range(start, start + spec.integer("replicas", 1)),
        partition=_count(update, "partition"),
        parallel=spec.text("podManagementPolicy") == "Parallel",
        unavailable=parse_share(update, "maxUnavailable", 1) if update.has("maxUnavailable") else None,
        has_parameters=strategy.has("rollingUpdate"),
    )


def as_stored(spec: Reader, *, has_gate: bool) -> dict[str, Any]:
    """Return the spec of a manifest with the ``maxUnavailable`` that the API server would store."""
    strategy = spec.obj("updateStrategy")
    update = dict(strategy.obj("rollingUpdate").data)
    limit = update.pop("maxUnavailable", None)
    if has_gate:
        update["maxUnavailable"] = 1 if limit is None else limit
    return {**spec.data, "updateStrategy": {**strategy.data, "rollingUpdate": update}}


def ordinal_of(pod_name: str) -> int:
    """Return the ordinal in the name of a StatefulSet's pod."""
    return int(pod_name.rpartition("-")[2])


def _count(part: Reader, key: str) -> int:
    if (number := part.integer(key)) < 0:
        raise part.fail(key, "is negative")
    return number
