"""Finds the pods of a workload for ``explain``, and says why pods are missing.

Pods belong to a workload by their owners, not by its selector. So the pods answer also if the workload
cannot be read.
"""

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, NamedTuple
from urllib.parse import quote

from sharing_affinity.api import BadObject, Pod
from sharing_affinity.api.apps.controllers import Ref, controller_of, workload_of
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.shell_words import word
from sharing_affinity.kube import snapshot, workloads
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.kinds import CRON_JOBS
from sharing_affinity.process.command_errors import CommandError, suggestion
from sharing_affinity.simulator.simulation import Simulation

_KINDS: Final = {**workloads.KINDS, CRON_JOBS.kind: CRON_JOBS}
_NOT_SIMULATED: Final = ("CronJob", "ReplicationController")


class Lack(NamedTuple):
    """The reason why a workload has no pods, or too few. ``intended`` means that this is not a problem."""

    message: str
    intended: bool = False


@dataclass(frozen=True, slots=True)
class Subject:
    """The workload to explain. ``objects`` has the workload and the controllers of its pods, if known."""

    ref: Ref
    objects: Mapping[Ref, JSON]
    forbidden: bool = False
    """Whether the caller may not get the workload."""

    def pods(self, simulation: Simulation) -> list[Pod]:
        return [pod for pod in live_pods(simulation, self.ref.namespace) if self._owns(simulation, pod)]

    def _owns(self, simulation: Simulation, pod: Pod) -> bool:
        if (controller := controller_of(pod)) is None:
            return False
        if self.ref in _owners(simulation, self.objects, pod):
            return True
        if controller in self.objects:
            return False
        return self.ref == _cron_job_of(controller)

    def lack(self, simulation: Simulation, pods: int) -> Lack | None:
        """Return the reason why the workload has no pods or too few, or None if nothing is missing.

        Raises `CommandError` if the workload has no pods, and does not exist.
        """
        raw = self.objects.get(self.ref)
        if raw is None:
            if pods:
                return None
            if self.forbidden:
                return Lack("it has no pods, or does not exist")
            raise CommandError(self._not_found(simulation))
        root = Reader.document_of(raw, self.ref.kind)
        with suppress(BadObject):  # nothing has checked the kinds that are not simulated
            if found := _failure(root) or (None if pods else _without_pods(root, self.ref.kind)):
                return found
        ending = (
            p for p in simulation.every_pod.values() if p.key[0] == self.ref.namespace and p.meta.deleting
        )
        if not pods and (count := sum(self._owns(simulation, pod) for pod in ending)):
            return Lack(f"it has no new pods yet, and {count} old pod(s) are still ending")
        kind, namespace, name = map(word, self.ref)
        describe = f"kubectl describe {kind.lower()} {name} -n {namespace}"
        advice = "see the warnings" if simulation.documents else f"see its Events with `{describe}`"
        return None if pods else Lack(f"it has no pods; {advice}")

    def _not_found(self, simulation: Simulation) -> str:
        kind, namespace, name = self.ref
        known = {*self.objects, *filter(None, map(workload_of, simulation.every_pod.values()))}
        hint = suggestion(name, sorted(r.name for r in known if (r.kind, r.namespace) == (kind, namespace)))
        for other in sorted(r for r in known if r.name == name and r != self.ref):
            if other.kind == kind:
                hint = hint or f'; namespace "{other.namespace}" has one'
            elif other.namespace == namespace:
                hint = hint or f'; did you mean "{other.kind.lower()}/{name}"?'
        return f'{kind.lower()} "{name}" not found in namespace "{namespace}"{hint}'


def _cron_job_of(controller: Ref) -> Ref | None:
    """Guess the CronJob of a Job. A CronJob names its Jobs after the minute of their schedule."""
    scheduled = re.fullmatch(r"(.+)-[0-9]{8,}", controller.name) if controller.kind == "Job" else None
    return Ref("CronJob", controller.namespace, scheduled[1]) if scheduled else None


def has_owner_of_kind(pod: Pod, kind: str) -> bool:
    """Check whether a pod belongs to a workload of this kind, without reading its controllers."""
    if (controller := controller_of(pod)) is None:
        return False
    return any(ref and ref.kind == kind for ref in (controller, workload_of(pod), _cron_job_of(controller)))


def live_pods(simulation: Simulation, namespace: str | None) -> list[Pod]:
    """Return the pods that are neither finished nor terminating, sorted. None means all namespaces."""
    pods = (pod for key, pod in sorted(simulation.every_pod.items()) if namespace in (None, key[0]))
    return [pod for pod in pods if not pod.finished and not pod.meta.deleting]


def in_files(simulation: Simulation, ref: Ref, namespace: str) -> Subject:
    """Find a workload among the objects of the files. ``namespace`` is the default for those objects."""
    objects = {}
    for raw in (document.raw for document in simulation.documents):
        if raw["kind"] in _KINDS and raw["kind"] != "ResourceClaimTemplate":
            with suppress(BadObject):
                metadata = Reader.document_of(raw, raw["kind"]).obj("metadata")
                objects[Ref(raw["kind"], metadata.text("namespace") or namespace, metadata.text("name"))] = (
                    raw
                )
    return Subject(ref, objects) if ref.kind in _KINDS else _of_other_kind(simulation, ref, objects)


async def in_cluster(client: Client, simulation: Simulation, ref: Ref) -> Subject:
    """Read the workload that ``explain`` is asked about. A workload that may not be read is marked forbidden.

    For a CronJob, also get the Jobs of the pods, because a Job that is started by hand can have any name.
    """
    objects: dict[Ref, JSON] = {}
    if ref.kind not in _KINDS:
        pods = live_pods(simulation, ref.namespace)
        refs = {one for pod in pods for one in (controller_of(pod), workload_of(pod)) if one}
        return _of_other_kind(simulation, ref, (await workloads.read(client, sorted(refs))).found)
    if ref.kind == CRON_JOBS.kind:
        controllers = filter(None, map(controller_of, live_pods(simulation, ref.namespace)))
        objects |= (await workloads.read(client, {one for one in controllers if one.kind == "Job"})).found
    path = _KINDS[ref.kind].item(quote(ref.namespace, safe=""), quote(ref.name, safe=""))
    try:
        raw = await snapshot.get(client, path)
    except ApiError as error:
        if error.status != 403:
            raise
        return Subject(ref, objects, forbidden=True)
    return Subject(ref, objects | ({ref: raw} if raw else {}))


def _of_other_kind(simulation: Simulation, typed: Ref, objects: Mapping[Ref, JSON]) -> Subject:
    """Find a workload of a custom kind among the owners of pods. Raises `CommandError` if it owns no pod."""
    word = typed.kind.lower().partition(".")[0]
    for pod in live_pods(simulation, typed.namespace):
        for ref in _owners(simulation, objects, pod):
            if ref.name == typed.name and word in (kind := ref.kind.lower(), f"{kind}s"):
                return Subject(ref, objects)
    raise CommandError(f'no pod in namespace "{typed.namespace}" belongs to {word} "{typed.name}"')


def _owners(simulation: Simulation, objects: Mapping[Ref, JSON], pod: Pod) -> list[Ref]:
    """List the controllers above a pod, as far as they are known."""
    found = [*dict.fromkeys(filter(None, (controller_of(pod), workload_of(pod))))]
    for ref in found:
        above = None
        if ref.kind == "Pod" and ref[1:] in simulation.every_pod:
            above = controller_of(simulation.every_pod[ref[1:]])
        elif ref in objects and (parent := _parent(objects[ref])):
            above = Ref(parent[0], ref.namespace, parent[1])
        if above is not None and above not in found:
            found.append(above)
    return found


def _parent(raw: JSON) -> tuple[str, str] | None:
    with suppress(BadObject):
        for owner in Reader.document_of(raw, raw["kind"]).obj("metadata").each("ownerReferences"):
            if owner.flag("controller"):
                return owner.text("kind"), owner.text("name")
    return None


def _true_conditions(root: Reader) -> dict[str, str]:
    conditions: Iterable[Reader] = root.obj("status").each("conditions")
    return {
        c.text("type"): c.text("message") or c.text("reason")
        for c in conditions
        if c.text("status") == "True"
    }


def _failure(root: Reader) -> Lack | None:
    conditions = _true_conditions(root)
    if "ReplicaFailure" in conditions:
        return Lack(f"its controller reports ReplicaFailure: {conditions['ReplicaFailure']}")
    return Lack(f"it has failed: {conditions['Failed']}") if "Failed" in conditions else None


def _without_pods(root: Reader, kind: str) -> Lack | None:
    metadata, spec, status = root.obj("metadata"), root.obj("spec"), root.obj("status")
    if metadata.has("deletionTimestamp"):
        return Lack("it is being deleted", True)
    if "Complete" in _true_conditions(root):
        return Lack("it is complete", True)
    if spec.flag("suspend"):
        return Lack("it is suspended", True)
    if spec.integer("replicas", 1) == 0:
        return Lack("it is scaled to 0", True)
    if spec.flag("paused"):
        return Lack("it is paused, and has no pods", True)
    if status.has("observedGeneration") and status.integer("desiredNumberScheduled", 1) == 0:
        return Lack("it has no pods, because no node matches its selectors and tolerations", True)
    if kind in _NOT_SIMULATED and not metadata.has("uid"):
        return Lack(f"it has no pods, because the manifest of a {kind} is not simulated")
    if kind == CRON_JOBS.kind and not status.has("active"):
        return Lack("none of its Jobs is active", True)
    return None
