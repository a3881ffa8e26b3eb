"""Simulates a cluster in which drivers are already fenced, to try copies of pods without any real change."""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace
from functools import cached_property, partial
from itertools import count
from typing import Final, NamedTuple

from sharing_affinity.api import Claim, Pod, RequestSpec, fence_of, parse_pod, parse_taint_rule
from sharing_affinity.api.core.pods import PodClaim, changed_pod
from sharing_affinity.api.extractors import label_keys
from sharing_affinity.engine.evaluations import Evaluations, final_answer
from sharing_affinity.engine.placement.placer import Placer
from sharing_affinity.engine.reports.inventory import Inventory
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.devices.device_index import Signature, signature
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import Decision, Placed

_NOW: Final = 0.0
_NEEDS: Final = ("labels", "requests", "host_ports", "pod_affinity", "pod_anti_affinity", "spread")
ANY_POD: Final = parse_pod(
    {"kind": "Pod", "metadata": {"name": "any"}, "spec": {"tolerations": [{"operator": "Exists"}]}}
)
"""A pod that fits on every node."""

type Entry = tuple[PodClaim, Claim]
"""An entry of a pod's resourceClaims, with its claim."""


class OutOfTime(Exception):  # noqa: N818 - an answer, not an error
    """The simulation has used up its time: the caller's ``more()`` has returned false."""


class Reach(NamedTuple):
    """Says which kinds of devices a request matches.

    ``adopted``: devices of the adopted drivers. ``managed``: devices of any pool with sharing affinity.
    ``ordinary``: devices that kube-scheduler allocates.
    """

    adopted: bool = False
    managed: bool = False
    ordinary: bool = False


class Trial:
    """A simulated cluster with fenced drivers.

    It starts with nodes, classes and pools, but no claims or pods.
    """

    def __init__(self, inventory: Inventory, drivers: Collection[str], more: Callable[[], bool]) -> None:
        options = replace(inventory.options, fence_settle=0.0, bind_wait=0.0, ranked=False)
        self.state = state = ClusterState(options)
        self._placer, self._evaluations = Placer(state), Evaluations(state)
        self._drivers, self._more, self._serial = drivers, more, count()
        self._reach: dict[Signature, Reach] = {}
        for kind, views in inventory.setting:
            fences = [parse_taint_rule(fence_of(d, "")) for d in drivers] if kind == "DeviceTaintRule" else []
            self.take(kind, (*views, *fences))

    @cached_property
    def any_pod(self) -> Pod:
        """A pod that fits on every node, and has an accepted value of each label that a key reads."""
        labels: dict[str, str] = {}
        for driver in self.state.pool_cache.drivers.values():
            accepted = driver.accepted_values.by_key if driver.accepted_values else {}
            for key, label in label_keys(driver.required).items():
                labels[label] = next(iter(accepted.get(key, ())), labels.get(label, "any"))
        return replace(ANY_POD, labels=labels)

    def take(self, kind: str, views: Iterable[object]) -> None:
        """Add objects to the simulation, and evaluate the CEL expressions that decisions and locks need."""
        for view in views:
            self.check_time()
            self.state.take(kind, view, _NOW)
        final_answer(self.check_time, self._evaluate)

    def take_holders(self, inventory: Inventory) -> None:
        """Add the allocated claims, with the values that they get from their pods."""
        claims = [claim for claim in inventory.claims if claim.allocation]
        self.state.expect_pods(claims, inventory.pods)
        self.take("ResourceClaim", claims)

    def check_time(self) -> None:
        if not self._more():
            raise OutOfTime

    def _evaluate(self, budget: int) -> int:
        self.check_time()
        return self._evaluations.run(min(budget, 1))

    def reach(self, spec: RequestSpec) -> Reach:
        device_class = self.state.classes.get(spec.device_class)
        if device_class is None:
            return Reach()
        key = signature(device_class, spec)
        if key not in self._reach:
            look_up = partial(self.state.device_index.matches, device_class, spec)
            matches = final_answer(look_up, self._evaluate)
            adopted = any(driver in self._drivers for driver, _ in matches.affinity)
            self._reach[key] = Reach(adopted, bool(matches.affinity), bool(matches.stock))
        return self._reach[key]

    def decide_copy(
        self, pod: Pod, entries: Sequence[Entry], *, keep: bool = False, whole: bool = False
    ) -> Decision:
        """Simulate scheduling a copy of ``pod`` with the claims ``entries``, and return the decision.

        The copy has the pod's node selector, node affinity and tolerations, the labels that keys read, and no
        volumes. With ``whole``, it also has the pod's resource requests and its rules about other pods. With
        ``keep``, a placed copy keeps its devices afterwards. Either flag removes the nodes that are down from
        the simulated cluster.
        """
        if keep or whole:
            for node in sorted(self.state.down_nodes):
                self.state.routes["Node"].remove(("", node), _NOW)
        namespace, tag = pod.meta.namespace, f"copy-{next(self._serial)}"
        new: dict[str, Claim] = {}
        named: list[PodClaim] = []
        for index, (entry, claim) in enumerate(entries):
            name = claim.meta.name
            if entry.generated or (namespace, name) not in self.state.claims:
                name = f"{name}-{tag}-{index}" if (keep or whole) and entry.generated else name
                meta = replace(
                    claim.meta, namespace=namespace, name=name, uid=f"{tag}-{index}", deleting=False
                )
                bare = replace(claim, owner_pod="", allocation=None, reserved_for=(), record=None)
                new[name] = replace(bare, meta=meta, annotated=False)
            named.append(replace(entry, claim=name))
        copy = changed_pod(
            ANY_POD,
            meta=replace(pod.meta, name=tag, uid=tag),
            scheduler=min(self.state.options.scheduler_names, default=""),
            claims=tuple(named),
            labels={n: pod.labels[n] for n in self.state.pool_cache.key_labels if n in pod.labels},
            node_selector=pod.node_selector,
            node_affinity=pod.node_affinity,
            tolerations=pod.tolerations,
            group=pod.group if self.state.groups.of(pod) else "",
            unsupported=pod.unsupported,
        )
        if whole:
            copy = changed_pod(copy, preempts=False, **{name: getattr(pod, name) for name in _NEEDS})
        with WhatIf(self.state) as world:
            for claim in new.values():
                world.add("ResourceClaim", claim, _NOW)
            world.add("Pod", copy, _NOW)
            ask = partial(self._placer.decide, copy.key, _NOW, lambda: f"share-{next(self._serial)}")
            decision = final_answer(ask, self._evaluate)  # without regard to the pod's gang
            if keep and isinstance(decision, Placed):
                world.assume(decision)
                world.keep()
        return decision
