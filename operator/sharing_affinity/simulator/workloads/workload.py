"""What all workloads have in common: a template, the pods that exist, and how a pod is made."""

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, NamedTuple

from sharing_affinity.api import BadObject, KubernetesVersion, Node, Pod, parse_node, parse_pod
from sharing_affinity.api.apps.added_labels import read_added_labels
from sharing_affinity.api.apps.controllers import Controller, claim_sources, parse_controller
from sharing_affinity.api.apps.stateful_sets import StatefulUpdate
from sharing_affinity.api.core.replicas import read_replica
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.raw_objects import valid as valid
from sharing_affinity.api.parsing.reader import Reader, format_time
from sharing_affinity.api.parsing.selectors import read_label_selector
from sharing_affinity.api.stored import moves
from sharing_affinity.simulator.api_server.inventory import Identity, Inventory, identity_of
from sharing_affinity.simulator.api_server.new_pods import PodDefaults
from sharing_affinity.simulator.files import kinds, naming
from sharing_affinity.simulator.files.documents import Document
from sharing_affinity.simulator.workloads.autoscalers import TARGET, Autoscaler


@dataclass(slots=True)
class PodChanges:
    """The steps of a controller. ``new`` yields ``count`` pods, each after its volume claims.

    The ``surplus`` goes at once, and so do ``excess`` of the ``current`` pods. The ``old`` pods go one by
    one: there are at most ``surge`` pods more than ``wanted``, and at most ``unavailable`` fewer have a node.
    """

    workload: Document
    wanted: int
    count: int
    new: Iterable[Document]
    surplus: list[Pod] = field(default_factory=list)
    old: list[Pod] = field(default_factory=list)
    surge: int = 0
    unavailable: int = 0
    controllers: Sequence[JSON] = ()
    """The controllers that these steps create, or whose status they change."""
    current: Sequence[Pod] = ()
    """The existing pods that are not replaced."""
    excess: int = 0
    replaces: bool = False
    """Whether this is a rollout, with any strategy."""
    in_place: bool = False
    """Whether the last of the new pods are the successors of the ``old`` ones, in the same order."""
    stateful: StatefulUpdate | None = None
    """The rules by which the old pods of a StatefulSet go."""
    costs: Mapping[tuple[str, str], int] = field(default_factory=dict)
    """The deletion costs of the pods that have one."""
    revisions: Mapping[str, str] = field(default_factory=dict)
    """When each owner of old pods was created."""
    barred_nodes: frozenset[str] = frozenset()
    """The nodes of old pods that new pods cannot use."""


class Owner(NamedTuple):
    kind: str
    name: str
    uid: str


def controller_of(raw: JSON) -> Owner | None:
    """The workload that controls an object. The kind is empty for controllers of other kinds."""
    for owner in Reader.document_of(raw, raw["kind"]).obj("metadata").each("ownerReferences"):
        if owner.flag("controller"):
            kind = owner.text("kind")
            known = kind in kinds.WORKLOADS and owner.text("apiVersion") in ("", kinds.VERSIONS[kind])
            return Owner(kind if known else "", owner.text("name"), owner.text("uid"))
    return None


class Surroundings:
    """The objects that controllers look at. Owners count by name, because a manifest has no UID.

    ``parsed`` has the views of those pods of the inventory that the caller has read already.
    """

    def __init__(
        self,
        inventory: Inventory,
        defaults: PodDefaults,
        version: KubernetesVersion,
        parsed: Mapping[Identity, Pod],
    ) -> None:
        self.inventory, self.defaults, self.version, self._parsed = inventory, defaults, version, parsed
        self.now = inventory.later()
        self.owned: dict[Identity, list[JSON]] = defaultdict(list)
        self.orphans: dict[str, list[JSON]] = defaultdict(list)
        self.taken = set(inventory.objects)
        for document in (*inventory.of_kind("ReplicaSet"), *inventory.of_kind("Pod")):
            with inventory.checking(document):
                self._index(document.raw)

    def _index(self, raw: JSON) -> None:
        owner, namespace = controller_of(raw), raw["metadata"]["namespace"]
        is_marked = moves.LABEL in (raw["metadata"].get("labels") or ())
        if is_marked and owner is not None and owner.kind == "Deployment":
            return  # a Deployment does not count its released pods
        if owner is not None:
            self.owned[owner.kind, namespace, owner.name].append(raw)
            if (
                owner.kind == "ReplicaSet"
                and (owner.kind, namespace, owner.name) not in self.inventory.objects
            ):
                # A dump of pods alone still shows their Deployment in the name of the ReplicaSet.
                self.owned["Deployment", namespace, owner.name.rpartition("-")[0]].append(raw)
        elif raw["kind"] == "Pod":
            self.orphans[namespace].append(raw)

    def is_managed(self, raw: JSON) -> bool:
        """Whether another workload of the inventory controls a workload, and so speaks for it."""
        owner, namespace = controller_of(raw), raw["metadata"]["namespace"]
        return owner is not None and (owner.kind, namespace, owner.name) in self.inventory.objects

    def is_complete(self, raw: JSON) -> bool:
        """Whether a workload is a Deployment whose replicas are all bound, and of one revision."""
        if raw["kind"] != "Deployment":
            return False
        owned = self.owned.get(identity_of(raw), ())
        in_use = [one for one in owned if one["kind"] == "Pod" or identity_of(one) in self.owned]
        if len(in_use) != 1 or in_use[0]["kind"] != "ReplicaSet":
            return False
        pods = list(self.pods(self.owned[identity_of(in_use[0])]))
        wanted = {(one.get("spec") or {}).get("replicas", 1) == len(pods) for one in (raw, in_use[0])}
        are_bound = all(pod.node_name and not pod.finished and not pod.meta.deleting for pod in pods)
        return are_bound and all(wanted)

    def pods(self, objects: Iterable[JSON]) -> Iterator[Pod]:
        """Yield the views of the valid ones among these pods of the inventory."""
        for raw in objects:
            if (pod := self._parsed.get(identity_of(raw))) is not None:
                yield pod
            else:
                yield from valid(parse_pod, [raw])

    @cached_property
    def nodes(self) -> list[Node]:
        return sorted(
            valid(parse_node, (d.raw for d in self.inventory.of_kind("Node"))), key=lambda n: n.name
        )


class Workload:
    """A workload of the files, or one of a cluster that an autoscaler of the files scales.

    Its methods raise `BadObject`.
    """

    def __init__(
        self, document: Document, surroundings: Surroundings, autoscalers: Sequence[Autoscaler] = ()
    ) -> None:
        self.document, self.surroundings, self.autoscalers = document, surroundings, autoscalers
        inventory = surroundings.inventory
        self.kind, self.namespace, self.name = identity = identity_of(document.raw)
        self.root = Reader.document_of(document.raw, self.kind)
        self.uid, self.spec = self.root.obj("metadata").text("uid"), self.root.obj("spec")
        self.is_applied = identity in inventory.changed
        """Whether this is a manifest, and no part of a dump."""
        self.stored = inventory.changed.get(identity)
        self.template = self.spec.obj("template")
        if not self.template.has("spec"):
            raise self.template.fail("spec", "is missing")
        self.labels = self.template.obj("metadata").text_map("labels")
        self.added = read_added_labels(self.kind, self.root)
        self.pod_spec = surroundings.defaults.spec(document, self.template.obj("spec"))
        self.sample = self.view(self.pod_spec)
        self._selector = read_label_selector(self.spec.obj("selector"))

    @cached_property
    def revision(self) -> str:
        return naming.letters(json.dumps(self.template.data, sort_keys=True), 10)

    def note(self, path: str, problem: str, *, fails: bool = False) -> None:
        """Warn of a field of the workload. If that is not in the files, its autoscaler gets the warning."""
        notes = self.surroundings.inventory.notes
        notes.add(self.document, path, problem, fails=fails)
        if self.document.origin:
            return
        for autoscaler in self.autoscalers:
            notes.add(autoscaler.document, TARGET, f"{self.kind} {self.name}: {path}: {problem}", fails=fails)

    def view(self, spec: JSON) -> Pod:
        """A pod with this spec. A problem is one of the template."""
        raw = {"metadata": {"name": self.name, "labels": self.labels}, "spec": spec}
        try:
            read_replica(Reader(raw, "", self.root.document))  # read only in pods with a controller
            return parse_pod(raw)
        except BadObject as error:
            raise self.template.fail(error.path, error.problem) from None

    @cached_property
    def admitted(self) -> Pod:
        """The template with its RuntimeClass, and with claims for its extended resources."""
        metadata = {"name": self.name, "namespace": self.namespace, "labels": self.labels}
        return self.view(self.surroundings.defaults.admitted(metadata, self.pod_spec))

    def _selects(self, labels: Any) -> bool:
        return (
            bool(self._selector.requirements) and isinstance(labels, dict) and self._selector.matches(labels)
        )

    @property
    def is_idle(self) -> bool:
        """Whether the workload is being deleted, or is a ReplicaSet whose Deployment speaks for it."""
        is_managed = self.surroundings.is_managed(self.document.raw)
        return is_managed or self.root.obj("metadata").has("deletionTimestamp")

    def owned(self, kind: str = "Pod", owner: Owner | None = None) -> list[JSON]:
        """The objects of a kind that this workload controls, or another owner in its namespace."""
        of_kind, name, _ = owner or self.as_owner
        return [
            raw
            for raw in self.surroundings.owned.get((of_kind, self.namespace, name), ())
            if raw["kind"] == kind
        ]

    def adopted(self, label: str = "") -> list[JSON]:
        """Take the pods without a controller that the selector matches, and that have this label."""
        orphans, taken = self.surroundings.orphans[self.namespace], []
        if self._selector.requirements:
            for raw in orphans[:]:
                labels = raw["metadata"].get("labels")
                if self._selects(labels) and (not label or label in labels):
                    taken.append(raw)
        if taken:
            gone = set(map(id, taken))
            orphans[:] = [raw for raw in orphans if id(raw) not in gone]
        return taken

    @property
    def is_revised(self) -> bool:
        """Whether the manifest changes the template of a stored workload."""
        return bool(self.stored and (self.stored.get("spec") or {}).get("template") != self.template.data)

    @cached_property
    def stored_view(self) -> Controller | None:
        """The workload before the manifest is applied."""
        return next(valid(parse_controller, [self.stored] if self.stored else []), None)

    @cached_property
    def _stored_revision(self) -> tuple[str, str]:
        """The label of the pods that a StatefulSet or DaemonSet has already replaced."""
        view = self.stored_view if self.kind in ("StatefulSet", "DaemonSet") else None
        return (view and view.revision_among(self.surroundings.pods(self.owned()))) or ("", "")

    def is_outdated(self, pod: Pod) -> bool:
        """Whether a pod is of an earlier template. Without the stored workload, only its claims show this."""
        if self.stored is not None:
            label, revision = self._stored_revision
            return self.is_revised or pod.labels.get(label, revision) != revision
        if not self.is_applied:
            return False
        asked = self.sample.requests
        converted = asked.keys() - self.admitted.requests.keys()
        # A pod from before the conversion has the resources themselves.
        is_earlier = converted and all(pod.requests.get(name) == asked[name] for name in converted)
        return not claim_sources(self.sample if is_earlier else self.admitted) <= claim_sources(pod)

    def count(self, key: str, part: Reader | None = None, default: int = 1) -> int:
        part = part or self.spec
        if (number := part.integer(key, default)) < 0:
            raise part.fail(key, "is negative")
        return number

    @property
    def replicas(self) -> int:
        """The replicas of the spec, within the bounds of the autoscalers."""
        replicas = self.count("replicas")
        for autoscaler in self.autoscalers:
            replicas = autoscaler.bounded(replicas)
        return replicas

    @property
    def is_rescaled(self) -> bool:
        """Whether an autoscaler changes the replicas."""
        return bool(self.autoscalers) and self.replicas != self.count("replicas")

    @property
    def as_owner(self) -> Owner:
        return Owner(self.kind, self.name, self.uid)

    def is_taken(self, name: str) -> bool:
        """Whether a pod of this name exists, and has not finished."""
        found = self.surroundings.inventory.objects.get(("Pod", self.namespace, name))
        return found is not None and not any(pod.finished for pod in self.surroundings.pods([found.raw]))

    def generated_name(self, prefix: str, index: object) -> str:
        taken, seed = self.surroundings.taken, f"{self.kind}/{self.namespace}/{prefix}/{index}"
        name = naming.generated(prefix, seed, lambda name: ("Pod", self.namespace, name) in taken)
        taken.add(("Pod", self.namespace, name))
        return name

    def pod(
        self,
        name: str,
        labels: Mapping[str, str],
        spec: JSON | None = None,
        *,
        owner: Owner | None = None,
        turn: int = 0,
    ) -> Document:
        """A pod of the template, with further labels and fields. Pods of a later ``turn`` are younger."""
        owner = owner or self.as_owner
        metadata = {
            "name": name,
            "namespace": self.namespace,
            "uid": naming.uid(f"{self.uid}/{self.revision}/{name}"),
            "creationTimestamp": format_time(self.surroundings.now + turn),
            "generation": 1,
            "labels": {**self.labels, **labels},
            "annotations": self.template.obj("metadata").obj("annotations").data,
            "ownerReferences": [
                {"apiVersion": kinds.VERSIONS[owner.kind], **owner._asdict(), "controller": True}
            ],
        }
        # Only now, because controllers see the template without its RuntimeClass, and with its resources.
        admitted = self.surroundings.defaults.admitted(metadata, self.pod_spec | (spec or {}))
        raw = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": admitted}
        return self.part("spec.template", raw)

    def part(self, path: str, raw: JSON) -> Document:
        """An object that is made from a part of the workload, and has the lines of that part."""
        return Document(raw, self.document.origin, f"{self.document.path}.{path}".lstrip("."))
