"""The labels that Kubernetes adds to those of a pod template. A sharing affinity key may read any of them."""

from typing import Final, NamedTuple

from sharing_affinity.api.parsing.reader import Reader

TEMPLATE_HASH: Final = "pod-template-hash"
REVISION_HASH: Final = "controller-revision-hash"
DAEMON_GENERATION: Final = "deprecated.daemonset.template.generation"
"""An annotation of a DaemonSet. Its new pods get the value in the label `GENERATION_LABEL`."""
GENERATION_LABEL: Final = "pod-template-generation"
COMPLETION_INDEX: Final = "batch.kubernetes.io/job-completion-index"


class AddedLabels(NamedTuple):
    """``common`` are equal for all pods of a workload. ``indexed``: it is a Job that numbers its pods."""

    kind: str
    name: str
    common: dict[str, str]
    indexed: bool

    def of_pod(self, revision: str, index: int = 0) -> dict[str, str]:
        """``revision`` stands for the hash of the template. ``index`` is the ordinal or completion index."""
        if self.kind == "Deployment":
            return {TEMPLATE_HASH: revision}
        if self.kind == "DaemonSet":
            return {**self.common, REVISION_HASH: revision}
        if self.kind == "StatefulSet":
            return {
                REVISION_HASH: revision,
                "statefulset.kubernetes.io/pod-name": f"{self.name}-{index}",
                "apps.kubernetes.io/pod-index": str(index),
            }
        return self.common | ({COMPLETION_INDEX: str(index)} if self.indexed else {})


def read_added_labels(kind: str, workload: Reader) -> AddedLabels:
    metadata, spec = workload.obj("metadata"), workload.obj("spec")
    name, common = metadata.text("name"), {}
    if kind == "DaemonSet":
        common[GENERATION_LABEL] = metadata.obj("annotations").text(DAEMON_GENERATION) or "1"
    elif kind == "Job" and not spec.flag("manualSelector"):
        for prefix in ("", "batch.kubernetes.io/"):
            common |= {f"{prefix}job-name": name, f"{prefix}controller-uid": metadata.text("uid") or name}
    return AddedLabels(kind, name, common, kind == "Job" and spec.text("completionMode") == "Indexed")
