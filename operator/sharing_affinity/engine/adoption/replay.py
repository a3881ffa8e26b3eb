"""Simulates the workloads of a cluster as if SharingAffinityDrivers had fenced their drivers.

Running pods keep their devices, so the question is what happens to their replacements. There are two rounds:

1. Each claim is tried alone on empty devices. This finds what can never be allocated.
2. The present allocations are added. Where holders of a device have different keys, the oldest one that runs
   keeps the device, and the others look for a new one. This finds what ran only because settings were mixed.
   Namespaces and pod labels are left to :mod:`replacements`.

A workload without pods takes part in the first round, with its pod template.

Only obstacles that come with the fence are reported. A pod that kube-scheduler cannot place either is not.
"""

from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from sharing_affinity.affinity.key_inputs import key_likeness
from sharing_affinity.affinity.locks import LockState
from sharing_affinity.api import Claim, Node, Pod, RequestSpec
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.core.pods import PodClaim, by_importance
from sharing_affinity.api.dra.claim_templates import TEMPLATE
from sharing_affinity.api.dra.claims import DeviceRequest
from sharing_affinity.api.dra.taints import FENCE
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.limits import excess
from sharing_affinity.api.sharing.extended_resources import Shape
from sharing_affinity.engine.adoption import effects
from sharing_affinity.engine.adoption.effects import Effect, Obstacle
from sharing_affinity.engine.adoption.trial import ANY_POD, Entry, OutOfTime, Trial
from sharing_affinity.engine.reports.inventory import Inventory
from sharing_affinity.engine.types import Decision, Placed, Reason, Unplaced
from sharing_affinity.engine.workloads.objects import Answers, WorkloadObjects
from sharing_affinity.engine.workloads.reader import Workloads, lineage_of
from sharing_affinity.nodes.fit import selects

_OF_THE_FENCE: Final = (Reason.CLAIM_ERROR, Reason.SLICE_ERROR, Reason.MIXED_CLAIM, Reason.UNSUPPORTED)
_OF_POOLS: Final = (Cause.NO_KEYS, Cause.WITHHELD, Cause.NO_POOL, Cause.GATE_OFF, Cause.ALL_OF_UNUSABLE)
"""The reasons of decisions, and the causes of nodes, that do not exist for kube-scheduler."""


@dataclass(frozen=True, slots=True)
class Outlook:
    """The predicted effects of adopting drivers, or of changing DeviceClasses.

    ``tried`` counts the pods that use the drivers, and the workloads, claims and templates without a pod that
    do. ``unconverted`` are the DeviceClasses that would no longer serve their extended resource, each with
    that resource, and whether a device plugin offers it. ``stranded`` is for the result of :mod:`stranded`.
    """

    effects: tuple[Effect, ...] = ()
    tried: int = 0
    complete: bool = True
    unconverted: tuple[tuple[str, str, bool], ...] = ()
    stranded: tuple[Effect, ...] = ()
    seconds: float = field(default=0.0, compare=False)
    """The work that the caller has spent on the prediction, without its waits for the API server."""


def controllers_to_read(pods: Iterable[Pod]) -> set[Ref]:
    """Return the controllers of those ``pods`` that have claims, except for Jobs and Deployments.

    They have to be read, because their next pod may have other claims. The pods of one Job, or of one
    ReplicaSet of a Deployment, never differ.
    """
    lineages = filter(None, (lineage_of(pod) for pod in pods if pod.claims))
    return {one.controller for one in lineages if one.workload.kind not in ("Deployment", "Job")}


def replay(
    inventory: Inventory,
    templates: Iterable[Claim],
    drivers: Collection[str],
    more: Callable[[], bool] = lambda: True,
    *,
    controllers: Answers | None = None,
) -> Outlook:
    """Predict how the SharingAffinityDrivers of ``drivers``, in ``inventory``, affect the workloads.

    ``templates`` are the claims that templates make, named as their templates. When ``more()`` is false, the
    simulation ends with the effects so far. Without ``controllers``, new pods are assumed to equal the old
    pods.
    """
    known = known_objects(templates, controllers)
    found: list[Effect] = []
    try:
        trial = Trial(inventory, drivers, more)
        walk = Replay(trial, inventory, known, drivers)
        for effect in walk.effects():
            found.append(effect)
    except OutOfTime:
        return Outlook(tuple(sorted(set(found))), complete=False)
    return Outlook(tuple(sorted(set(found))), walk.tried, True, tuple(sorted(walk.unconverted)))


def known_objects(templates: Iterable[Claim], controllers: Answers | None) -> WorkloadObjects:
    known = WorkloadObjects({})
    known.note(controllers or Answers({}, {}), 0.0)
    known.views.update({Ref(TEMPLATE, *one.key): one for one in templates})
    return known


class Replay:
    """Simulates the pods, claims and templates of a cluster to find the problems that an adoption causes.

    Subclasses use it for other checks, such as a change of a DeviceClass.
    """

    def __init__(
        self,
        trial: Trial,
        inventory: Inventory,
        known: WorkloadObjects,
        drivers: Collection[str],
    ) -> None:
        self._trial, self._drivers, self._inventory = trial, drivers, inventory
        self._claims = {claim.key: claim for claim in inventory.claims}
        self._workloads = Workloads(
            known, self._claims, trial.state.classes, inventory.namespaces, pools=trial.state.pools
        )
        live = self._successors([pod for pod in inventory.pods if not pod.finished and not pod.meta.deleting])
        self._pods = by_importance(live)
        self._idle = [(kind, self._first_pod(template)) for kind, template in inventory.idle]
        self._subjects = [*(("pod", pod) for pod in self._pods), *self._idle]
        self._templates = {one.key: one for one in known.views.values() if isinstance(one, Claim)}
        for key in {
            (pod.meta.namespace, entry.template) for _, pod in self._subjects for entry in pod.claims
        }:
            self._templates |= {one.key: one for one in self._workloads.templates(*key)[:1]}
        self._obstacles: dict[Hashable, tuple[Obstacle, ...]] = {}
        self.tried = 0
        self.unconverted: list[tuple[str, str, bool]] = []

    def _successors(self, pods: list[Pod]) -> Iterator[Pod]:
        """Yield the replacement of each bound pod. A pending pod is yielded unchanged."""
        named = {(pod.meta.namespace, entry.claim) for pod in pods for entry in pod.claims}
        held = {claim.owner_pod: claim for key, claim in self._claims.items() if key not in named}
        return (self._workloads.successor(p, held.get(p.meta.uid)) if p.node_name else p for p in pods)

    def _first_pod(self, template: Pod) -> Pod:
        """Return the pod to simulate for a workload that has no pods yet.

        The pod tolerates all taints, because admission may add tolerations. If it selects no node today, its
        node selection is dropped, because it may get any node later.
        """
        pod = self._workloads.successor(replace(template, scheduled=True))
        pod = replace(pod, node_name="", tolerations=ANY_POD.tolerations)
        if any(selects(pod, node) for node in self._trial.state.nodes.values()):
            return pod
        return replace(pod, node_selector=ANY_POD.node_selector, node_affinity=None)

    def effects(self) -> Iterator[Effect]:
        yield from self._extended_resources()
        stuck = set()
        for pod in self._pods:
            for effect in self._of_pod(pod):
                stuck.add(pod.key)
                yield effect
        yield from self._without_pods()
        yield from self._crowded([pod for pod in self._pods if pod.key not in stuck])

    def _extended_resources(self) -> Iterator[Effect]:
        state, fenced = self._trial.state, {}
        converted = {one.extended_resource for one in self._workloads.converting.values()}
        for resource, name in state.extended.items():
            reach = self._trial.reach(RequestSpec(name, (), "ExactCount", 1, False, (), {}))
            if reach.adopted and not reach.ordinary:
                has_plugin = any(node.allocatable.get(resource) for node in state.nodes.values())
                fenced[resource] = effects.extended_resource(name, resource, has_plugin)
                if resource == state.classes[name].extended_resource and resource not in converted:
                    self.unconverted.append((name, resource, has_plugin))
        yield from self._converting_classes()
        for kind, pod in self._subjects:
            for resource in fenced.keys() & pod.requests.keys():
                # On a node whose device plugin offers the resource, no claim is needed.
                nodes = [state.nodes.get(pod.node_name)] if pod.node_name else self._nodes_for(pod)
                if not any(node and node.allocatable.get(resource) for node in nodes):
                    self.tried += 1
                    yield Effect(kind, _named(pod), fenced[resource])

    def _nodes_for(self, pod: Pod) -> list[Node]:
        """List the nodes that a pod selects, or all nodes if it selects none."""
        nodes = list(self._trial.state.nodes.values())
        return [node for node in nodes if selects(pod, node)] or nodes

    def _converting_classes(self) -> Iterator[Effect]:
        for name in self._workloads.converting:
            for claim in filter(self._is_concerned, self._workloads.templates("", Shape(name, (1,)).name)):
                for obstacle in self._without_pod(claim):
                    yield Effect("DeviceClass", name, obstacle)

    def _of_pod(self, pod: Pod, kind: str = "pod") -> Iterator[Effect]:
        entries = [entry for entry in self._entries(pod) if self._is_concerned(entry[1])]
        self.tried += bool(entries)
        if entries and pod.scheduler not in self._trial.state.options.scheduler_names:
            yield Effect(kind, _named(pod), effects.other_scheduler(pod.scheduler))
        for entry, claim in entries:
            source = f"template {entry.template}" if entry.template else f"claim {entry.claim}"
            for obstacle in self._alone(pod, entry, claim):
                yield Effect(kind, _named(pod), obstacle, source)

    def _entries(self, pod: Pod) -> list[Entry]:
        """List the entries of a pod's `resourceClaims`, each with the claim that a replacement would get.

        That is the claim from the entry's template, or else the existing claim. The list is empty if the
        claims exceed a size limit, which another check reports.
        """
        entries = []
        for entry in pod.claims:
            claim = self._templates.get((pod.meta.namespace, entry.template))
            claim = claim or self._claims.get((pod.meta.namespace, entry.claim))
            if claim is not None and not entry.not_needed:
                entries.append((entry, claim))
        return [] if excess(pod, [claim for _, claim in entries]) else entries

    def _held(self, pod: Pod) -> list[Claim]:
        claims = (self._claims.get((pod.meta.namespace, entry.claim)) for entry in pod.claims)
        return [claim for claim in claims if claim is not None and claim.allocation is not None]

    def _without_pods(self) -> Iterator[Effect]:
        for kind, pod in self._idle:
            yield from self._of_pod(pod, kind)
        entries = [(pod.meta.namespace, entry) for _, pod in self._subjects for entry in pod.claims]
        for kind, known, used in (
            ("claim", self._claims, {(namespace, entry.claim) for namespace, entry in entries}),
            ("template", self._templates, {(namespace, entry.template) for namespace, entry in entries}),
        ):
            for key, claim in known.items():
                is_skipped = key in used or claim.owner_pod or claim.meta.deleting or excess(None, [claim])
                if is_skipped or not self._is_concerned(claim):
                    continue
                self.tried += 1
                for obstacle in self._without_pod(claim):
                    yield Effect(kind, _named(claim), obstacle)

    def _without_pod(self, claim: Claim) -> tuple[Obstacle, ...]:
        return self._alone(self._trial.any_pod, PodClaim("any", claim.meta.name, False), claim)

    def _is_concerned(self, claim: Claim) -> bool:
        self._trial.check_time()
        specs = (spec for request in claim.requests for _, spec in request.alternatives())
        return any(self._trial.reach(spec).adopted for spec in specs)

    def _alone(self, pod: Pod, entry: PodClaim, claim: Claim) -> tuple[Obstacle, ...]:
        """Return the problems that one claim of a pod would have even if all devices were empty.

        Results are cached for equal claims and node constraints. A problem names its claim, so only claims
        with the same name share a result with problems.
        """
        group = pod.group and (pod.meta.namespace, pod.group, entry.name)
        nodes = (repr(pod.node_selector), pod.node_affinity, pod.tolerations, pod.unsupported, group)
        problems = (claim.unsupported, claim.unknown_strategy)
        keys = key_likeness(claim, pod.labels, self._trial.state.pool_cache.key_labels)
        like = (repr(claim.requests), claim.constraints, keys, problems, nodes)
        found = self._obstacles.get(like, self._obstacles.get((like, claim.meta.name)))
        if found is None:
            # Without its other alternatives: they would hide that the claim loses the adopted one.
            narrow = replace(claim, requests=tuple(map(self._adopted_only, claim.requests)))
            # Empty devices have no lock to join, and that is no fault of the claim.
            decision = self._trial.decide_copy(pod, [(entry, replace(narrow, only_joins=False))])
            found = tuple(self._on_empty_devices(claim, decision))
            self._obstacles[(like, claim.meta.name) if found else like] = found
        return found

    def _on_empty_devices(self, claim: Claim, decision: Decision) -> Iterator[Obstacle]:
        yield from self._of_requests(claim)
        yield from of_decision(decision, _OF_POOLS)

    def _adopted_only(self, request: DeviceRequest) -> DeviceRequest:
        adopted = tuple(sub for sub in request.first_available if self._trial.reach(sub.spec).adopted)
        return replace(request, first_available=adopted) if adopted else request

    def _of_requests(self, claim: Claim) -> Iterator[Obstacle]:
        """Yield the problems of a claim's requests for devices of the adopted drivers.

        A request may tolerate every taint, which an admission policy refuses. Or it may match devices of
        other drivers too, which kube-scheduler would allocate first. A simulated allocation shows neither.
        """
        for request in claim.requests:
            specs = [spec for _, spec in request.alternatives()]
            reach = list(map(self._trial.reach, specs))
            for index, spec in enumerate(specs):
                if not reach[index].adopted or spec.admin:
                    continue
                if any(not t.key and t.tolerates(FENCE) for t in spec.tolerations):
                    yield effects.TOLERANT
                if any(later.ordinary or not later.managed for later in reach[index:]):
                    yield effects.OTHER_DEVICES

    def _of_odd_holders(self, odd: Collection[Claim], users: Mapping[tuple[str, str], Pod]) -> Obstacle:
        named = {f"pod {_named(users[c.key])}" if c.key in users else f"claim {_named(c)}" for c in odd}
        return effects.mixed_holders(named)

    def _crowded(self, pods: Collection[Pod]) -> Iterator[Effect]:
        trial = self._trial
        trial.take_holders(self._inventory)
        displaced: set[tuple[str, str]] = set()
        users = {(pod.meta.namespace, entry.claim): pod for pod in self._pods for entry in pod.claims}
        running = {key for key, pod in users.items() if pod.phase == "Running"}
        for pool in (pool for pool in trial.state.pools.values() if pool.driver in self._drivers):
            for device in pool.listed:
                occupancy = trial.state.ledger.occupancy((*pool.id, device.name))
                if occupancy.state is not LockState.UNRECONSTRUCTABLE:
                    continue
                holders = [(self._claims[h.namespace, h.claim], h.keys) for h in occupancy.holds]
                holders.sort(
                    key=lambda holder: (holder[0].key not in running, holder[0].meta.created, holder[0].key)
                )
                kept = next((keys for _, keys in holders if keys is not None), None)
                odd = [claim for claim, keys in holders if keys is None or keys != kept]
                displaced.update(claim.key for claim in odd)
                if device.device.allow_multiple:
                    yield Effect("device", f"{pool.name}/{device.name}", self._of_odd_holders(odd, users))
        moving = [p for p in pods if any((p.meta.namespace, e.claim) in displaced for e in p.claims)]
        displaced |= {(p.meta.namespace, e.claim) for p in moving for e in p.claims if e.generated}
        for key in displaced & trial.state.claims.keys():
            trial.state.routes["ResourceClaim"].remove(key, 0.0)
        # Pods that only join locks come after those that may set them.
        for pod in sorted(moving, key=lambda pod: any(c.only_joins for _, c in self._entries(pod))):
            decision = trial.decide_copy(pod, self._entries(pod), keep=True)
            for obstacle in of_decision(decision, (Cause.LOCKED, *Cause)):
                yield Effect("pod", _named(pod), obstacle)


def of_decision(decision: Decision, causes: Iterable[Cause]) -> Iterator[Obstacle]:
    """Yield the problem and its remedy, at most one, if a simulated decision leaves a pod pending.

    A problem of the claims or extractors that comes with the fence always counts. Otherwise the first of
    ``causes`` counts for which a node was refused.
    """
    if isinstance(decision, Placed):
        return
    if decision.reason in _OF_THE_FENCE and decision.finding is not None:
        yield effects.of_finding(decision.finding)
    elif isinstance(decision, Unplaced):
        reasons = {finding.cause: finding for finding in decision.diagnosis.counts()}
        if first := next((cause for cause in causes if cause in reasons), None):
            yield effects.of_finding(reasons[first])


def _named(view: Pod | Claim) -> str:
    return "/".join(view.key)
