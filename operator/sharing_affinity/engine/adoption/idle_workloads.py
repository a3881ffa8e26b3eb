"""Finds the workloads that have no pod now but may create one, such as a Deployment with 0 replicas."""

from collections.abc import Iterable, Iterator

from sharing_affinity.api import BadObject, Pod
from sharing_affinity.api.apps.controllers import Ref, controller_of, parse_controller, workload_of
from sharing_affinity.api.apps.jobs import has_ended
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader


def next_pods(objects: Iterable[JSON], pods: Iterable[Pod]) -> Iterator[tuple[str, Pod] | BadObject]:
    """Yield the kind and the next pod of each workload without pods, or the error from parsing it.

    The pods of a CronJob or of a paused Deployment may be of an earlier template, so these always count.
    """
    live = (pod for pod in pods if not pod.finished and not pod.meta.deleting)
    busy = {ref for pod in live for ref in (controller_of(pod), workload_of(pod))}
    for raw in objects:
        try:
            view = parse_controller(raw)
        except BadObject as error:
            yield error
            continue
        is_idle = view.paused or Ref(raw["kind"], *view.meta.key) not in busy
        is_revision = view.parent is not None and raw["kind"] != "Job"
        is_over = view.meta.deleting or (raw["kind"] == "Job" and has_ended(Reader.document_of(raw, "Job")))
        if is_idle and not (is_revision or is_over):
            yield raw["kind"], view.next_pod()
