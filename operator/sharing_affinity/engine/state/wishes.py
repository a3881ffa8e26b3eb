"""Summarizes the device requests of pending pods. Equal pods share one object, so counting them is quick."""

from collections.abc import Callable, Hashable, Sequence
from dataclasses import dataclass
from weakref import WeakValueDictionary

from sharing_affinity.affinity.key_inputs import key_likeness
from sharing_affinity.api import Claim, Pod, RequestSpec
from sharing_affinity.engine.types import PodKey


@dataclass(frozen=True, eq=False)
class Reach:
    """A device request together with the nodes that its pod may use.

    Pending pods with equal requests and node constraints share one object. ``pod`` is one of them.
    """

    spec: RequestSpec
    pod: Pod


@dataclass(frozen=True, eq=False)
class Setting:
    """Stands for all claims of one namespace with equal configs and pod labels, and so with equal keys."""

    inputs: Hashable
    """The configs and labels."""


@dataclass(frozen=True, eq=False)
class Wish:
    """The device requests of a pending pod, each with the inputs of its affinity keys."""

    requests: tuple[tuple[Reach, Setting], ...]

    def has_several_devices(self) -> bool:
        specs = [reach.spec for reach, _ in self.requests]
        return len(specs) > 1 or any(spec.count > 1 or spec.mode == "All" for spec in specs)


class Wishes(dict[PodKey, Wish]):
    """A cache of each pending pod's device requests, filled on first use.

    The caller removes an entry when the pod or one of its claims changes.
    """

    def __init__(self, find: Callable[[PodKey], tuple[Pod, Sequence[Claim]]]) -> None:
        """``find`` returns the pod with a given namespace and name, and its unallocated claims."""
        super().__init__()
        self._find = find
        self._key_labels: Sequence[str] = ()
        self._reaches: WeakValueDictionary[Hashable, Reach] = WeakValueDictionary()
        self._settings: WeakValueDictionary[Hashable, Setting] = WeakValueDictionary()
        self._wishes: WeakValueDictionary[Hashable, Wish] = WeakValueDictionary()

    def follow_labels(self, key_labels: Sequence[str]) -> bool:
        """Set the pod labels that are affinity keys, and clear the cache if they differ from before.

        Returns whether they differ.
        """
        if changed := key_labels != self._key_labels:
            self._key_labels = key_labels
            self.clear()
        return changed

    def __missing__(self, key: PodKey) -> Wish:
        pod, claims = self._find(key)
        requests = tuple(
            (self._reach(spec, pod), self._setting(claim, pod))
            for claim in claims
            for request in claim.requests
            for _, spec in request.alternatives()
            if not (spec.admin or claim.only_joins)
        )
        self[key] = wish = self._wishes.setdefault(requests, Wish(requests))
        return wish

    def _setting(self, claim: Claim, pod: Pod) -> Setting:
        like = pod.meta.namespace, key_likeness(claim, pod.labels, self._key_labels)
        return self._settings.setdefault(like, Setting(like[1]))

    def _reach(self, spec: RequestSpec, pod: Pod) -> Reach:
        devices = spec.device_class, spec.selectors, spec.count, frozenset(spec.capacity.items())
        nodes = frozenset(pod.node_selector.items()), pod.node_affinity, pod.tolerations
        return self._reaches.setdefault((devices, nodes), Reach(spec, pod))
