"""The objects that an API server would have after the input is applied: one for each name, with namespace and
UID."""

from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Final

from sharing_affinity.api import BadObject, KubernetesVersion, names
from sharing_affinity.api.core.nodes import NOT_READY, UNREACHABLE, parse_node
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader, format_time, parse_time
from sharing_affinity.simulator.api_server import applying, claim_rules, quoting, validation
from sharing_affinity.simulator.api_server.fields import UNKNOWN_FIELD
from sharing_affinity.simulator.files import kinds, naming
from sharing_affinity.simulator.files.documents import NAMESPACED, Document, InputError, check_version
from sharing_affinity.simulator.files.notes import Notes

type Identity = tuple[str, str, str]
"""Kind, namespace and name."""
REFUSED: Final = "(the API server refuses the object)"
EPOCH: Final = 1_767_225_600
"""The time of a simulation."""
_TAINTS: Final = {"False": NOT_READY, "Unknown": UNREACHABLE}


class Inventory:
    """The objects by identity, with the problems and warnings that were found so far.

    ``stored`` are the objects of a cluster. With them, documents are applied as by ``kubectl apply``. Without
    them, a later document replaces an earlier one. ``namespace`` is for objects that name none.
    ``unlisted`` are the kinds that ``stored`` lacks, because the caller may not list them.
    With the ``version`` of the API server, each manifest that it would refuse gets a warning. Such a manifest
    is left out if it has a misplaced field or a wrong reference, because the result would mislead.
    With ``trusts_dumps``, an object with a UID counts as accepted, like one that is ``stored``.
    If all objects come from a running cluster, ``is_dump`` then says that most of them need no checks.
    """

    def __init__(
        self,
        documents: Iterable[Document],
        namespace: str = "default",
        stored: Iterable[JSON] | None = None,
        unlisted: Collection[str] = (),
        version: KubernetesVersion | None = None,
        *,
        trusts_dumps: bool = False,
    ) -> None:
        self.objects: dict[Identity, Document] = {}
        self.changed: dict[Identity, JSON | None] = {}
        """What is applied, and no part of a dump, each with the stored object that it changes. Without a
        cluster, these are only workloads."""
        self.new_pods: set[Identity] = set()
        """The pods of the files that have not passed admission yet."""
        self.problems: list[str] = []
        self.refused: list[Document] = []
        """The manifests that are left out, as they would be after they were applied."""
        self.misplaced: list[str] = []
        """The misplaced and misspelt fields of manifests. They often cause the ``problems``."""
        self.manifests: list[Document] = []
        """The objects that are no part of a dump or a cluster."""
        self.notes = Notes()
        self.is_cluster = stored is not None
        self.unlisted = unlisted
        self._namespace, self._version, self.trusts_dumps = namespace, version, trusts_dumps
        documents, stored = list(documents), list(stored or ())
        self.is_dump = (
            trusts_dumps
            and not self.is_cluster
            and all(one.is_dumped for one in documents)
            and any(claim_rules.is_generated(one.raw) for one in documents)
        )
        """Whether the input is the dump of a running cluster, without any manifest."""
        self._too_long = claim_rules.too_long([*(document.raw for document in documents), *stored])
        # Only a status has last settings, and applying a file does not change a status.
        found = stored if self.is_cluster else (document.raw for document in documents)
        self.pool_views = [raw for raw in found if raw["kind"] == names.POOL_KIND]
        """The SharingAffinityPools. They are only hints, so they are not checked, and not in ``objects``."""
        for raw in stored:
            if raw["kind"] != names.POOL_KIND:
                self.objects[identity_of(raw)] = Document(raw)
        self._now = format_time(self.later())
        for document in kinds.select(documents, self.notes, placing=True):
            with self.checking(document):
                check_version(document)
                self._add(self._in_namespace(document))
        for document in (one for one in documents if one.raw["kind"] not in kinds.VERSIONS):
            self._is_refused(document, None)  # such as a CronJob, which is not played

    def of_kind(self, kind: str) -> Iterator[Document]:
        return (document for identity, document in self.objects.items() if identity[0] == kind)

    def later(self) -> float:
        """A time after the creation of all pods. So new pods queue behind them."""
        return min(max(self.youngest(), EPOCH), 2 * EPOCH) + 1

    def youngest(self) -> float:
        """When the youngest pod was created. Files have no clock, so this is their time."""
        created = (str(pod.raw["metadata"].get("creationTimestamp") or "") for pod in self.of_kind("Pod"))
        return parse_time(max(created, default="")) or EPOCH

    @contextmanager
    def checking(self, document: Document) -> Iterator[None]:
        """Note the problem of an object, and go on. So one run reports the problems of all objects."""
        try:
            yield
        except BadObject as error:
            self.reject(document, error.path, error.problem)
        except InputError as error:
            self.problems += error.lines

    def reject(self, document: Document, path: str, problem: str) -> None:
        """Note that an object cannot be read."""
        self.problems.append(document.describe(path, quoting.advised(document, path, problem)))

    def _in_namespace(self, document: Document) -> Document:
        raw = document.raw
        metadata = raw.get("metadata")
        if not isinstance(metadata, dict) or metadata.get("name") in (None, ""):
            raise InputError([f"{document.locate('metadata')}: {raw['kind']}: metadata.name is missing"])
        root = Reader.document_of(raw, raw["kind"])
        given = root.obj("metadata")
        # Objects look at these fields of each other before their own check.
        given.text("name"), given.text("uid"), root.obj("spec")
        filled = dict(metadata)
        for field in ("resourceVersion", "namespace"):
            filled.pop(field, None)
        if raw["kind"] in NAMESPACED:
            filled["namespace"] = given.text("namespace") or self._namespace
        return Document({**raw, "metadata": filled}, document.origin, document.path)

    def _add(self, document: Document) -> None:
        raw, identity = document.raw, identity_of(document.raw)
        if identity[0] == "Node":
            raw = tainted(raw)
        before = self.objects.get(identity)
        is_manifest = self.is_cluster or not raw["metadata"].get("uid")
        is_workload = identity[0] in kinds.WORKLOADS
        stored = before.raw if before and identity not in self.changed else self.changed.get(identity)
        if stored and is_manifest and (self.is_cluster or is_workload):
            raw = applying.applied(stored, raw)
            if self._is_refused(document, raw):
                return
            if field := applying.refused_field(stored, raw):
                problem = "cannot be changed, so the object stays as it is; delete it, or use another name"
                self.notes.add(document, field, problem, fails=True)
                return
            if is_workload and (kept := applying.doubtful_fields(raw, document.raw)):
                problem = (
                    f"the answer keeps {', '.join(kept)} of the stored object; Helm or server-side apply may "
                    "remove a field that the manifest lacks; to simulate that, set it to null"
                )
                self.notes.add(document, "", problem)
        elif self._is_refused(document, None):
            return
        else:
            # Admission sets the priority, so each pod of a dump has one.
            if identity[0] == "Pod" and (is_manifest or "priority" not in (raw.get("spec") or {})):
                self.new_pods.add(identity)
            else:
                self.new_pods.discard(identity)
            raw = applying.without_nulls(raw) if is_manifest else raw
            raw = applying.created(raw, self._now) if self.is_cluster else raw
            raw["metadata"]["uid"] = raw["metadata"].get("uid") or naming.uid("/".join(identity))
            if before is not None and before.raw != raw:
                self.notes.add(document, "", f"replaces that of {before.locate()}")
        if is_manifest and (self.is_cluster or is_workload):
            self.changed[identity] = stored
        self.objects[identity] = document if raw is document.raw else replace(document, raw=raw)
        if is_manifest:
            self.manifests.append(document)

    def _is_refused(self, document: Document, applied: JSON | None) -> bool:
        """Note what the API server says about an object. Returns whether it is left out."""
        if self._version is None or (self.trusts_dumps and document.is_dumped):
            return False
        if claim_rules.is_generated(document.raw):  # a dump has many, and `lint` checks them
            return False
        verdict = validation.judge(document, self._version, applied, self._too_long)
        for problem in verdict.doubts:
            self.notes.add(document, problem.path, problem.text)
        for problem in verdict.refusals:
            self.notes.add(document, problem.path, f"{problem.text} {REFUSED}", fails=True)
            if problem.text.startswith(f"{UNKNOWN_FIELD};"):
                self.misplaced.append(document.describe(problem.path, problem.text))
        # An object of a dump exists, and may hold devices.
        exists = document.is_dumped and not self.is_cluster
        if exists or not any(problem.misleads for problem in verdict.refusals):
            return False
        self.refused.append(replace(document, raw=applied or document.raw))
        return True


def identity_of(raw: JSON) -> Identity:
    return raw["kind"], raw["metadata"].get("namespace", ""), raw["metadata"]["name"]


def tainted(raw: JSON) -> JSON:
    """Taint a Node that is not Ready, as the node lifecycle controller does. Raises `BadObject`."""
    for condition in Reader.document_of(raw, "Node").obj("status").each("conditions"):
        # Without quotes, YAML reads False as a boolean.
        key = _TAINTS.get(str(condition.data.get("status")))
        if condition.data.get("type") == "Ready" and key is not None and not parse_node(raw).is_down:
            spec = raw.get("spec") or {}
            taints = [*(spec.get("taints") or ()), {"key": key, "effect": "NoSchedule"}]
            return {**raw, "spec": {**spec, "taints": taints}}
    return raw
