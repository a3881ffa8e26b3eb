"""Follows the ownerReferences from a pod with claims to its topmost controller, which becomes `Pod.top`.

Only ReplicaSets, ReplicationControllers, StatefulSets and pods are followed. An object of any other kind ends
the chain, so no right to read it is needed. The ReplicaSet of a Deployment tells its owner by its name.

A chain is followed once, and is kept while its first controller has pods. An object that cannot be read ends
the chain. After a passing failure, a later event of such a pod starts another read.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from math import inf
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import TEMPLATE_HASH, Controller, Ref, top_of
from sharing_affinity.engine import durations
from sharing_affinity.engine.types import PodKey

_FOLLOWED: Final = ("ReplicaSet", "ReplicationController", "StatefulSet")
_LONGEST: Final = 8
"""The most links of a chain. Owners may form a cycle."""
_FINAL: Final = (403, 404)


@dataclass(slots=True, eq=False)
class _Chain:
    first: Ref
    last: Ref
    links: int = 0
    top: str = ""
    pods: set[PodKey] = field(default_factory=set)


class Owners:
    def __init__(self, pods: Mapping[PodKey, Pod], views: Mapping[Ref, object]) -> None:
        self._pods, self._views = pods, views
        self._chains: dict[tuple[str, str], _Chain] = {}
        self._open: dict[Ref, list[_Chain]] = {}
        """The chains of owners that may have further links, by their last known object."""
        self.wanted: dict[Ref, None] = {}
        """The objects that have to be read."""
        self._failed: set[Ref] = set()
        self._retry_at = inf
        self.outdated: dict[PodKey, None] = {}
        """The pods whose `top` has changed. The caller applies `with_top` to them."""

    def with_top(self, pod: Pod, now: float) -> Pod:
        """Return a pod with `Pod.top` set to its topmost controller, as far as that is known.

        Requests reads of the owners that are missing. A pod of a Deployment is returned unchanged.
        """
        if not pod.owner or TEMPLATE_HASH in pod.labels:
            return pod
        if now >= self._retry_at:
            self.wanted |= dict.fromkeys(sorted(self._failed))
            self._failed, self._retry_at = set(), inf
        if (chain := self._chains.get(key := (pod.meta.namespace, pod.owner))) is None:
            kind, _, name = pod.owner.partition("/")
            chain = self._chains[key] = _Chain(ref := Ref(kind, key[0], name), ref)
            self._extend(chain, self._views.get)
        chain.pods.add(pod.key)
        return replace(pod, top=chain.top) if chain.top and chain.top != pod.top else pod

    def follow(self, before: Pod | None, pod: Pod | None) -> None:
        """Update the chains of ownerReferences after a pod was added, changed or deleted.

        A new pod may be the owner that a chain waits for. A pod that is deleted or gets another owner leaves
        its chain, and a chain without pods is dropped.
        """
        if before is None:
            if pod is not None and self._open:
                self.found([Ref("Pod", *pod.key)], self._views.get)
        elif before.owner and (pod is None or pod.owner != before.owner):
            key = before.meta.namespace, before.owner
            if (chain := self._chains.get(key)) is not None:
                chain.pods.discard(before.key)
                if not chain.pods:
                    self._close(self._chains.pop(key))

    def is_awaited(self, pod: Pod) -> bool:
        """Check whether a pending read of a ReplicaSet may still join this pod and others into one workload.

        ReplicationControllers count too. Always false for a pod of a Deployment.
        """
        if not self.wanted or not pod.owner.startswith("Replica") or TEMPLATE_HASH in pod.labels:
            return False
        return any(
            ref.namespace == pod.meta.namespace and ref.kind.startswith("Replica") for ref in self.wanted
        )

    def found(self, refs: Iterable[Ref], view_of: Callable[[Ref], object]) -> None:
        """Extend the chains of owners that end at these objects, which have just been read."""
        for ref in refs:
            self.wanted.pop(ref, None)
            self._failed.discard(ref)
            for chain in self._open.pop(ref, ()):
                self._extend(chain, view_of)

    def failed(self, statuses: Mapping[Ref, int], now: float) -> None:
        """Stop waiting for owners whose read has failed.

        Schedules a retry unless the status is 403 or 404.
        """
        for ref in statuses.keys() & self.wanted.keys():
            del self.wanted[ref]
            if statuses[ref] not in _FINAL and ref.kind in _FOLLOWED:
                self._failed.add(ref)
                self._retry_at = min(self._retry_at, now + durations.WORKLOAD_READ_RETRY)

    def _extend(self, chain: _Chain, view_of: Callable[[Ref], object]) -> None:
        while chain.links < _LONGEST and ((ref := chain.last).kind in _FOLLOWED or ref.kind == "Pod"):
            if ref.kind == "Pod" and (pod := self._pods.get(ref[1:])) is not None:
                owner = top_of(pod)
            elif isinstance(view := view_of(ref), Controller):
                owner = view.owner
            else:
                self._open.setdefault(ref, []).append(chain)
                if ref.kind != "Pod":
                    self.wanted[ref] = None
                break
            if owner is None:
                break
            chain.last, chain.links = owner, chain.links + 1
        kind, _, name = chain.last
        if chain.last != chain.first and kind != "Pod" and chain.top != (top := f"{kind}/{name}"):
            chain.top = top
            self.outdated |= dict.fromkeys(sorted(chain.pods))

    def _close(self, chain: _Chain) -> None:
        if chain in (others := self._open.get(chain.last, [])):
            others.remove(chain)
            if not others:
                del self._open[chain.last]
                self.wanted.pop(chain.last, None)
                self._failed.discard(chain.last)
