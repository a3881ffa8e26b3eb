"""Indexes the running and pending pods that need several devices of one DeviceClass on one node.

Placement leaves nodes free for such pods (`placement/ranking/room.py`). A pod counts only if it can run. That
is checked again when the pod, its claims, a node or a ResourceSlice changes, and when the pod is retried.
The index is built at its first use, so it costs nothing unless a driver has `keepsSetting`.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from sharing_affinity.api import Claim, Pod
from sharing_affinity.engine.state.assumptions import ClaimKey
from sharing_affinity.engine.types import PodKey
from sharing_affinity.nodes.usage import keep_sorted

type Size = tuple[str, int]
"""The name of a DeviceClass, and how many of its devices a pod requests."""
type LargePod = tuple[int, int, PodKey]
"""A pod's requests of CPU and of memory, and its namespace and name."""
ALL: Final = 1 << 16
"""The device count that stands for ``allocationMode: All``. It is more than any node has."""
_ENDED: Final = 16
"""Maximum number of different device counts to remember after their pods have ended."""


class LargePods:
    """An index of the pods that request several devices. It is updated lazily, when it is read."""

    def __init__(self, pods: Mapping[PodKey, Pod], claims: Mapping[ClaimKey, Claim]) -> None:
        self._pods, self._claims = pods, claims
        self.is_followed = False
        self._changed: set[PodKey] = set()
        self.unbound: set[PodKey] = set()
        """The pods with several devices that have no node yet, also those that cannot run."""
        self._sizes: dict[PodKey, list[tuple[Size, LargePod]]] = {}
        self._by_size: dict[Size, list[LargePod]] = {}
        self.ended: dict[Size, float] = {}
        """By DeviceClass and device count, when the last pod with such a request finished or was deleted."""

    def changed(self, pods: Iterable[PodKey]) -> None:
        """Note that these pods or their claims have changed, so their device requests are counted again.

        If changes pile up because no scheduling cycle asks for large pods, stop tracking them.
        """
        self._changed.update(pods)
        if len(self._changed) > 2 * len(self._pods):
            self.is_followed, self._changed, self._sizes, self._by_size = False, set(), {}, {}
            self.unbound.clear()

    def cluster_changed(self, *_: object) -> None:
        """Mark the unbound pods with several devices for a new check of whether they can run.

        Call this when a node or its devices have changed.
        """
        self._changed |= self.unbound

    def ends(self, pod: PodKey, now: float) -> None:
        """Remember how many devices an ending pod needed, because a similar pod may follow."""
        for size, _ in self._sizes.get(pod, ()):
            self.ended.pop(size, None)
            self.ended[size] = now
        while len(self.ended) > _ENDED:
            del self.ended[next(iter(self.ended))]

    def by_size(self, can_run: Callable[[Pod], bool]) -> Mapping[Size, Sequence[LargePod]]:
        """Group the pods that request several devices by DeviceClass and number of devices.

        Each group is sorted by CPU request. ``can_run`` filters out the pods that no node could serve.
        """
        changed = self._changed if self.is_followed else self._pods
        self.is_followed, self._changed = True, set()
        for key in sorted(changed):
            self.unbound.discard(key)
            for size, large in self._sizes.pop(key, ()):
                keep_sorted(self._by_size, size, large, -1)
            if (pod := self._pods.get(key)) and pod.claims and not pod.finished and (sizes := self._of(pod)):
                if not pod.node_name:
                    self.unbound.add(key)
                if can_run(pod):
                    self._sizes[key] = sizes
                    for size, large in sizes:
                        keep_sorted(self._by_size, size, large, 1)
        return self._by_size

    def _of(self, pod: Pod) -> list[tuple[Size, LargePod]]:
        devices: Counter[str] = Counter()
        for entry in pod.claims:
            claim = self._claims.get((pod.meta.namespace, entry.claim))
            if claim is None:
                continue
            for request in claim.requests:
                for _, spec in request.alternatives()[:1]:
                    if not spec.admin:
                        devices[spec.device_class] += ALL if spec.mode == "All" else spec.count
        large = pod.requests.get("cpu", 0), pod.requests.get("memory", 0), pod.key
        return [(size, large) for size in devices.items() if size[1] > 1]
