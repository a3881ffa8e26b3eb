"""Lists the pods that run or wait with several devices of one DeviceClass.

Nothing is followed before the first question, so only drivers that keep their setting pay for this.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from sharing_affinity.api import Claim, Pod
from sharing_affinity.engine.state.assumptions import ClaimKey
from sharing_affinity.engine.types import PodKey
from sharing_affinity.nodes.usage import keep_sorted

Size = tuple[str, int]
"""A DeviceClass, and a number of its devices."""
Requests = tuple[int, int]
"""The CPU and the memory of a pod."""
ALL: Final = 1 << 16
"""The number in a request for all devices."""
_ENDED: Final = 16
"""Maximum number of sizes in `LargePods.ended`."""


class LargePods:
    def __init__(self, pods: Mapping[PodKey, Pod], claims: Mapping[ClaimKey, Claim]) -> None:
        self._pods, self._claims = pods, claims
        self.is_followed = False
        self._changed: set[PodKey] = set()
        self._sizes: dict[PodKey, list[tuple[Size, Requests]]] = {}
        self._by_size: dict[Size, list[Requests]] = {}
        self.ended: dict[Size, float] = {}
        """When a pod of each of the newest sizes last ended."""

    def changed(self, pods: Iterable[PodKey]) -> None:
        """These pods, or their claims, have changed."""
        self._changed.update(pods)
        if len(self._changed) > 2 * len(self._pods):  # nobody asks any more
            self.is_followed, self._changed, self._sizes, self._by_size = False, set(), {}, {}

    def ends(self, pod: PodKey, now: float) -> None:
        for size, _ in self._sizes.get(pod, ()):
            self.ended.pop(size, None)
            self.ended[size] = now
        while len(self.ended) > _ENDED:
            del self.ended[next(iter(self.ended))]

    def by_size(self) -> Mapping[Size, Sequence[Requests]]:
        """The requests of the pods of each size, sorted."""
        changed = self._changed if self.is_followed else self._pods
        self.is_followed, self._changed = True, set()
        for key in changed:
            for size, requests in self._sizes.pop(key, ()):
                keep_sorted(self._by_size, size, requests, -1)
            if (pod := self._pods.get(key)) and pod.claims and not pod.finished and (sizes := self._of(pod)):
                self._sizes[key] = sizes
                for size, requests in sizes:
                    keep_sorted(self._by_size, size, requests, 1)
        return self._by_size

    def _of(self, pod: Pod) -> list[tuple[Size, Requests]]:
        devices: Counter[str] = Counter()
        for entry in pod.claims:
            claim = self._claims.get((pod.meta.namespace, entry.claim))
            for request in claim.requests if claim is not None else ():
                for _, spec in request.alternatives()[:1]:
                    if not spec.admin:
                        devices[spec.device_class] += ALL if spec.mode == "All" else spec.count
        requests = pod.requests.get("cpu", 0), pod.requests.get("memory", 0)
        return [(size, requests) for size in devices.items() if size[1] > 1]
