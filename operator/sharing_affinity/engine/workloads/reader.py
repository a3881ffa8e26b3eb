"""Finds a pod's workload, checks that it is available and not changing, and predicts the pod's replacement.

Replicas are counted from the pods, by the rules of their controller. Its status may be older than they are.
"""

from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import replace
from enum import StrEnum
from functools import cached_property
from math import inf
from typing import Final, NamedTuple

from sharing_affinity.affinity.pools import Pool, PoolId
from sharing_affinity.api import Claim, DeviceClass, Pod
from sharing_affinity.api.apps.controllers import (
    REVISION_HASH,
    VERSIONS,
    Controller,
    Ref,
    controller_of,
    workload_of,
)
from sharing_affinity.api.core.pods import PodClaim
from sharing_affinity.api.core.replicas import annotated_number
from sharing_affinity.api.dra.claim_templates import TEMPLATE, parse_templates
from sharing_affinity.api.extractors import LabelExtractor
from sharing_affinity.api.parsing.reader import parse_time
from sharing_affinity.api.sharing.extended_resources import converting, opts_out, template_named
from sharing_affinity.api.stored.marks import without_guard
from sharing_affinity.engine.workloads import successors
from sharing_affinity.engine.workloads.held_labels import HeldLabel, held_labels
from sharing_affinity.engine.workloads.objects import BY_UID, WorkloadObjects
from sharing_affinity.engine.workloads.views import View

_GROUP_LABEL: Final = "leaderworkerset.sigs.k8s.io/name"


class Stay(StrEnum):
    """The reasons why a pod cannot be moved off its devices.

    Other tenants read the texts, so they name no object.
    """

    OPTED_OUT = "an annotation such as do-not-move forbids it"
    ENDS = "it ends by itself, as the pod of a Job does"
    NO_REPLICA = "it is no replica of a Deployment, StatefulSet or the like"
    EMPTY_DIR = "its data in an emptyDir would be deleted"
    OPEN_MOVE = "a move of its workload is open"
    SHARED_CLAIM = "its replacement would use the same ResourceClaim"
    UNKNOWN_VOLUME = "its PersistentVolumeClaim or PersistentVolume is not known"
    UNKNOWN = "its controller is not known, or would not replace it"
    GROUP = "its whole group would restart"
    OTHER_POD = "its controller would now make a different pod"
    OTHER_CLAIM = "its ResourceClaimTemplate is missing or has changed"
    OTHER_LABEL = "its replacement may get another value of a sharing affinity key from a pod label"
    UNCONVERTED = "its extended resource would not be converted into an equal claim"
    NEW_VOLUME = "its replacement would need a new ephemeral volume"
    QUOTA = "another pod of its namespace waits for a ResourceClaim, and could take its quota"
    SERVICE = "a Service would not select its replacement"
    UNREADY = "it is not ready"
    LACKING = "its workload lacks an available replica"
    CHANGING = "its workload is rolling out or scaling"
    ENDING = "an earlier pod of its workload has not ended yet"
    NO_RETURN = "its replacement could not return if the move failed"


class Lineage(NamedTuple):
    controller: Ref
    workload: Ref

    @classmethod
    def by_uid(cls, uid: str) -> Lineage:
        """Return a placeholder for a controller of which only the UID is known."""
        return cls(ref := Ref(BY_UID, "", uid), ref)


class Replicas(NamedTuple):
    """The pods of a workload, including terminating pods, and its desired number of replicas."""

    workload: Ref
    pods: list[Pod]
    wanted: int
    min_ready: int = 0

    @property
    def live(self) -> list[Pod]:
        return [pod for pod in self.pods if not pod.meta.deleting]

    def is_bound(self) -> bool:
        return sum(bool(pod.node_name) for pod in self.live) >= self.wanted

    def is_whole(self, now: float) -> bool:
        ready = [pod for pod in self.live if pod.node_name and pod.ready]
        if self.min_ready:
            ready = [p for p in ready if (parse_time(p.replica.ready_since) or inf) + self.min_ready < now]
        return len(ready) >= self.wanted


def lineage_of(pod: Pod) -> Lineage | None:
    controller, workload = controller_of(pod), workload_of(pod)
    return Lineage(controller, workload) if controller and workload and controller.kind in VERSIONS else None


def references(pod: Pod) -> Iterator[Ref]:
    """Yield the controllers and ResourceClaimTemplates that must be read to predict a pod's replacement."""
    yield from lineage_of(pod) or ()
    yield from (Ref(TEMPLATE, pod.meta.namespace, one.template) for one in pod.claims if one.template)


class Workloads:
    """Predicts what the controllers of pods would do, from cached objects.

    ``awaited`` collects the objects that a prediction has used, but that were not read ``since`` the given
    time.
    """

    def __init__(
        self,
        objects: WorkloadObjects,
        claims: Mapping[tuple[str, str], Claim],
        classes: Mapping[str, DeviceClass],
        namespaces: Mapping[str, Mapping[str, str]],
        since: float = -inf,
        pools: Mapping[PoolId, Pool] | None = None,
    ) -> None:
        self.objects, self._since, self._pools = objects, since, {} if pools is None else pools
        self._claims, self._classes, self._namespaces = claims, classes, namespaces
        self.awaited: set[Ref] = set()

    def _view(self, ref: Ref) -> View | None:
        if self.objects.ask(ref, self._since):
            self.awaited.add(ref)
        return self.objects.views.get(ref)

    def _controller(self, ref: Ref | None) -> Controller | None:
        return view if ref is not None and isinstance(view := self._view(ref), Controller) else None

    # --- the workload ---

    def lineage(self, owner_uid: str) -> Lineage | None:
        """Find a controller by its UID, which is all that a stored plan has."""
        if (pod := self.objects.any_pod_of(owner_uid)) is not None:
            return lineage_of(pod)
        for ref, view in self.objects.views.items():
            if isinstance(view, Controller) and view.meta.uid == owner_uid:
                return Lineage(ref, view.parent or ref)
        return None

    def _top(self, lineage: Lineage) -> Ref:
        controller = self._controller(lineage.controller)
        return lineage.workload if controller is None else controller.parent or lineage.controller

    def replicas(self, lineage: Lineage, had: int) -> Replicas:
        """Return the pods of a workload, and its desired number of replicas.

        If the workload cannot be read, the desired number is that of its live pods, and at least ``had``.
        """
        pods, ref = self.objects.pods_of(lineage.workload), self._top(lineage)
        if (top := self._controller(ref)) is not None:
            return Replicas(lineage.workload, pods, top.replicas, top.min_ready)
        live = sum(not pod.meta.deleting for pod in pods)
        return Replicas(lineage.workload, pods, live if self.objects.is_deleted(ref) else max(live, had))

    def with_further_ordinals(self, replicas: Replicas) -> Replicas:
        """Also count as desired the pods that a StatefulSet has beyond its ordinals.

        The pods of a scale-up can come before the StatefulSet is read again. They replace no missing pod.
        """
        view = self.objects.views.get(replicas.workload)
        if not (isinstance(view, Controller) and view.stateful):
            return replicas
        ordinals = (annotated_number(pod.meta.name.rpartition("-")[2]) for pod in replicas.live)
        further = sum(ordinal not in view.stateful.ordinals for ordinal in ordinals)
        return replicas._replace(wanted=replicas.wanted + further)

    def unrest(self, pod: Pod, now: float, moved: Container[str] = ()) -> Stay | None:
        """Return why a pod's workload is not fully available and stable, or None if it is.

        The pods with the UIDs in ``moved`` may be terminating.
        """
        lineage, controller = lineage_of(pod), self._maker(pod)
        if lineage is None or controller is None or (top := self._controller(self._top(lineage))) is None:
            return Stay.UNKNOWN
        replicas = self.replicas(lineage, 0)
        if not replicas.is_whole(now):
            return Stay.LACKING
        pods = [one for one in replicas.pods if not (one.meta.deleting and one.meta.uid in moved)]
        revisions = {(one.owner_uid, one.labels.get(REVISION_HASH)) for one in pods}
        current = top.observed and top.digest == controller.digest and len(revisions) == 1
        if current and len(pods) == replicas.wanted:
            return None
        return Stay.ENDING if current and len(replicas.live) == replicas.wanted else Stay.CHANGING

    def rollout(self, pod: Pod) -> Replicas | None:
        """Return the pods of a pod's Deployment during a rollout, and the number that must stay available.

        Returns None unless the live pods belong to several ReplicaSets. The number is 0 if the Deployment is
        not known.
        """
        if (workload := workload_of(pod)) is None or workload.kind not in VERSIONS:
            return None
        pods = self.objects.pods_of(workload)
        if len({one.owner_uid for one in pods if not one.meta.deleting}) < 2:
            return None
        if (top := self._controller(workload)) is None:
            return Replicas(workload, pods, 0)
        return None if top.min_available is None else Replicas(workload, pods, top.min_available)

    def is_old(self, pod: Pod) -> bool:
        """Check whether a pod's ReplicaSet is known to have another template than its Deployment."""
        own, top = self._controller(controller_of(pod)), self._controller(workload_of(pod))
        return own is not None and top is not None and own.digest != top.digest

    # --- the next pod ---

    @cached_property
    def converting(self) -> successors.Converting:
        return converting(self._classes.values())

    def _maker(self, pod: Pod) -> Controller | None:
        """Return the controller that would replace a pod, or None if it is unknown or wants no replicas."""
        controller = self._controller(controller_of(pod))
        return self.objects.maker_of(pod) if controller is not None and controller.replicas else None

    @cached_property
    def _key_labels(self) -> set[str]:
        return {one.label for one in _label_extractors(self._pools.values())}

    def relabelled(self, pod: Pod, later: int = 0) -> Pod:
        """Return a pod with the labels for affinity keys that its controller's next pod would have.

        With ``later``, they are those of the pod that a rollout creates so many steps later. The pod is
        unchanged if its controller is not known. A key's label that only the pod has is dropped, because
        nothing shows whether it comes from a webhook or from a person.
        """
        if (controller := self.objects.maker_of(pod)) is None:
            return pod
        if (stated := controller.next_pod(pod, later).labels) == pod.labels:
            return pod
        others = {name: value for name, value in pod.labels.items() if name not in self._key_labels}
        return replace(pod, labels=others | {name: stated[name] for name in self._key_labels & stated.keys()})

    def successor(self, pod: Pod, held: Claim | None = None) -> Pod:
        """Predict the pod that would be created now to replace a pod (:mod:`successors`).

        Without a known controller, the new pod has the spec of the old one.
        """
        classes, held = self._classes_for(pod), held or self._by_scheduler(pod)
        pod = successors.as_admitted(pod)
        if (controller := self._maker(pod)) is not None:
            made = successors.from_template(pod, controller, classes, controller.injected_claims(pod))
            pod = self.relabelled(successors.with_own(made, self._made_for(pod, controller)))
        return successors.converted(pod, classes, held) if pod.scheduled else pod

    def _made_for(self, pod: Pod, controller: Controller) -> set[str]:
        """Name the claims that a webhook has added to a pod, and that are reserved for no other pod."""
        claims = (self._claims.get((pod.meta.namespace, name)) for name in controller.injected_claims(pod))
        return {
            one.meta.name for one in claims if one and {*without_guard(one.reserved_for)} <= {pod.meta.uid}
        }

    def _classes_for(self, pod: Pod) -> successors.Converting:
        return {} if opts_out(pod.labels, self._namespaces.get(pod.meta.namespace, {})) else self.converting

    def _by_scheduler(self, pod: Pod) -> Claim | None:
        keys = ((pod.meta.namespace, entry.claim) for entry in pod.claims if entry.by_scheduler)
        return next(map(self._claims.get, keys), None)

    def templates(self, namespace: str, name: str) -> list[Claim]:
        """Return the claims that the ResourceClaimTemplate with this name would generate, at most two.

        One comes from the template in the cluster, if that is known. One follows if the name stands for an
        extended resource, from the template that the operator would write for it.
        """
        stored = self._view(Ref(TEMPLATE, namespace, name))
        written = parse_templates(filter(None, [template_named(namespace, name, self.converting)]))
        return [stored, *written] if isinstance(stored, Claim) else written

    def replacement(self, pod: Pod) -> Pod | Stay:
        """Return a pod in the form in which its move can be simulated, or the reason why it cannot be moved.

        A pod can be moved only if its controller would now create an equal pod, with equal claims.
        """
        if pod.group or _GROUP_LABEL in pod.labels:
            return Stay.GROUP
        if pod.move is not None:
            return Stay.OPEN_MOVE
        if pod.storage.ephemeral:
            return Stay.NEW_VOLUME
        if self.objects.on_demand:
            for ref in references(pod):
                self._view(ref)  # so that one round of reads is enough
        if (controller := self._maker(pod)) is None or controller.template.node_name:
            return Stay.UNKNOWN
        successor = self.successor(pod)
        if self.changed_labels(pod) or self._differ_in_a_key(pod, successor):
            return Stay.OTHER_LABEL
        outdated = controller.revision not in (None, *pod.labels.items()) or not controller.observed
        admitted, held = successors.as_admitted(pod), self._by_scheduler(pod)
        alike = successors.converted(admitted, self._classes_for(pod), held) if held else admitted
        own = self._made_for(pod, controller)
        if own and not controller.has_made(pod):
            return Stay.OTHER_POD  # the webhook may get other amounts
        expected = self.relabelled(successors.with_own(alike, own))
        if (outdated and controller.kind == "StatefulSet") or successor != expected:
            return Stay.OTHER_POD
        if held and not alike.claims:
            return Stay.UNCONVERTED
        if not all(entry.claim in own or self._gets_again(pod, entry) for entry in admitted.claims):
            return Stay.OTHER_CLAIM
        if held is None or alike == admitted:
            pod = admitted
        elif not self._stand_for(held, alike.claims[len(admitted.claims) :]):
            return Stay.UNCONVERTED
        if successors.is_as_made(pod, controller):
            return pod
        return replace(pod, tolerations=controller.template.tolerations)  # others may be added by hand

    def _differ_in_a_key(self, pod: Pod, successor: Pod) -> bool:
        """Check whether a pod and its replacement differ in a label that the pod's pools read as a key.

        Preferred keys count too.
        """
        claims = filter(None, (self._claims.get((pod.meta.namespace, entry.claim)) for entry in pod.claims))
        results = (one for claim in claims if claim.allocation for one in claim.allocation.results)
        pools = filter(None, (self._pools.get((one.driver, one.pool)) for one in results if not one.admin))
        return any(one.value(pod.labels) != one.value(successor.labels) for one in _label_extractors(pools))

    def _gets_again(self, pod: Pod, entry: PodClaim) -> bool:
        if (claim := self._claims.get((pod.meta.namespace, entry.claim))) is None:
            return entry.not_needed
        if not entry.generated:
            return not (claim.owner_pod or claim.meta.deleting)
        made = self.templates(pod.meta.namespace, entry.template)
        return bool(made) and all(_asks(one) == _asks(claim) and not one.meta.deleting for one in made)

    def changed_labels(self, pod: Pod) -> list[HeldLabel]:
        """List the keys from pod labels whose value in a pod's claims differs from the pod's current
        label."""
        return [held for held in self._held_labels(pod) if held.differs(pod.labels)]

    def _held_labels(self, pod: Pod) -> list[HeldLabel]:
        claims = filter(None, (self._claims.get((pod.meta.namespace, entry.claim)) for entry in pod.claims))
        return [held for claim in claims for held in held_labels(claim, self._pools, pod.labels)]

    def _stand_for(self, held: Claim, entries: Iterable[PodClaim]) -> bool:
        """Check whether the templates for extended resources request the same devices as the claim ``held``.

        ``held`` is the claim that kube-scheduler has made for these resources.
        """
        made = [self.templates(held.meta.namespace, entry.template)[0] for entry in entries]
        is_plain = not any(one.configs or one.constraints or one.only_joins for one in made)
        return is_plain and self._devices(made) == self._devices([held])

    def _devices(self, claims: Iterable[Claim]) -> list[str]:
        """Describe the requests of claims for a comparison, with each DeviceClass by content instead of name.

        A copy of a class can have the label instead of the original.
        """
        found = []
        for _, spec in (way for claim in claims for one in claim.requests for way in one.alternatives()):
            of = self._classes.get(spec.device_class)
            content = of and (of.selectors, [(config.driver, config.parameters) for config in of.configs])
            found.append(repr((replace(spec, device_class=""), content)))
        return sorted(found)


def _label_extractors(pools: Iterable[Pool]) -> Iterator[LabelExtractor]:
    extractors = (one for pool in pools for one in pool.extractors + pool.preferred)
    return (one for one in extractors if isinstance(one, LabelExtractor))


def _asks(claim: Claim) -> object:
    configs = [(config.requests, config.driver, config.parameters) for config in claim.configs]
    strategy = claim.only_joins, claim.unknown_strategy
    return claim.requests, claim.constraints, configs, strategy, claim.unsupported
