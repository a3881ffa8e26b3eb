"""Keeps moved pods from taking the capacity that pending or future pods need.

1. A waiting pod keeps the clean devices of a node on which it could start, now or once the pods there have
   ended that end by themselves. That is the rule for new pods (:mod:`trials`).
2. A workload without pods, such as a CronJob, keeps room for one pod if it has that now. Such workloads may
   count on the same room.

All methods raise `NotReady`.
"""

from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.allocator import Abort, NodeError
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.core.nodes import PodToleration
from sharing_affinity.engine.handle import Handle
from sharing_affinity.engine.placement.filters.attempt import Attempt
from sharing_affinity.engine.placement.ranking.node_choice import best_fitting
from sharing_affinity.engine.placement.ranking.trials import TooCostlyError, Trials
from sharing_affinity.engine.relocation import Mover
from sharing_affinity.engine.scenario import Scenario, on_node
from sharing_affinity.engine.types import PodKey


@dataclass(slots=True)
class _NextPod:
    """The next pod of a workload, and a node that has room for it."""

    workload: Ref
    pod: Pod
    node: str


class Room:
    def __init__(
        self, state: Handle, now: float, waiting: Iterable[PodKey], idle: Iterable[tuple[str, Pod]]
    ) -> None:
        self._state, self._now, self._waiting, self._idle = state, now, list(waiting), idle

    def waiting_for(self, node: str, clean: Collection[DeviceId]) -> PodKey | None:
        """Find a pending pod that needs one of these clean devices of a node. Call this before the move."""

        def needs(attempt: Attempt) -> bool:
            there = self._state.nodes[node]
            if attempt.fixed(there) or not any(one in clean for one in attempt.matching_devices(there)):
                return False
            return _could_start(attempt, there)

        if not clean:
            return None
        for key in self._waiting:
            with suppress(NodeError):
                if self._state.placer.attempt(key, self._now, needs):
                    return key
        return None

    def crowded_out(self, nodes: Collection[str]) -> Ref | None:
        """Return a workload without pods, such as a CronJob, whose next pod now fits nowhere, or else None.

        Call this after simulating moves to ``nodes``. Only next pods that counted on these nodes are checked.
        """
        for one in self.next_pods:
            if one.node in nodes and self._node_for(one.pod, one.node) is None:
                return one.workload
        return None

    def follow(self, nodes: Collection[str]) -> None:
        """After planned moves to ``nodes``, find a node again for each future pod that counted on them.

        A future pod is the next pod of a workload that has none now, such as a CronJob.
        """
        for one in self.next_pods:
            if one.node in nodes:
                one.node = self._node_for(one.pod, one.node) or ""

    @cached_property
    def next_pods(self) -> list[_NextPod]:
        """The next pod of each workload that has none now, such as a CronJob, with a node that has room.

        Pods without claims or without room are left out. Read this before the first move is simulated.
        """
        found = []
        for kind, template in self._idle:
            pod = self._as_admitted(template)
            if pod.claims and (node := self._node_for(pod)):
                found.append(_NextPod(Ref(kind, *template.key), pod, node))
        return found

    def _as_admitted(self, template: Pod) -> Pod:
        """Return the pod that admission would make from a template.

        Extended resources become claims, and the pod tolerates the taints that are named after these
        resources.
        """
        pod = self._state.workloads().successor(replace(template, scheduled=True))
        added = (PodToleration(name, "Exists", "", "NoSchedule") for name in template.requests if "/" in name)
        meta = replace(pod.meta, name=f"{pod.meta.name}/next")
        return replace(pod, meta=meta, tolerations=(*pod.tolerations, *added))

    def _node_for(self, pod: Pod, first: str = "") -> str | None:
        """Find a node with room for a pod, trying the node ``first`` before the others.

        The other nodes are tried in reverse order, because moves reach the last nodes last.
        """
        state = self._state
        with suppress(Abort, NodeError), state.scenario() as world:
            attempt = world.attempt(self._with_claims(pod, world), self._now)
            if attempt is None:
                return None
            if first and on_node(state.nodes[first], attempt):
                return first
            for name, _ in reversed(list(self._state.placer.choose(attempt.pod_claims).tiers(pack=False))):
                if name in state.nodes and on_node(state.nodes[name], attempt):
                    return name
        return None

    def _with_claims(self, pod: Pod, world: Scenario) -> Mover:
        """Return a pod with simulated claims from its templates, and the unallocated claims that it names."""
        state, namespace = self._state, pod.meta.namespace
        entries, claims = [], []
        for entry in pod.claims:
            named = state.claims.get((namespace, entry.claim))
            if named is not None and named.allocation is None:
                claims.append(named)
            elif entry.template and (made := state.workloads().templates(namespace, entry.template)):
                name = f"{pod.meta.name}/{entry.name}"
                claim = replace(made[0], meta=replace(made[0].meta, name=name))
                claims.append(world.invent(claim, f"{namespace}/{name}"))
                entries.append(replace(entry, claim=name))
                continue
            entries.append(entry)
        return Mover(replace(pod, claims=tuple(entries)), tuple(claims))


def _could_start(attempt: Attempt, node: Node) -> bool:
    try:
        trials = Trials(attempt, best_fitting, has_partitions=False)
        return on_node(node, attempt) is not None or trials.fits_later(attempt.pod_claims, node)
    except TooCostlyError:
        return True
