"""Which kinds of objects the offline commands read, and what they say about the others.

A kind is read, or has no bearing on placement, or gets a warning. So a misspelt kind is noticed.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from difflib import SequenceMatcher
from functools import lru_cache
from typing import Final

from sharing_affinity.api import KubernetesVersion, names, parse_kubernetes_version
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.raw_objects import is_custom_workload
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.parsing.spelling import misspelt
from sharing_affinity.process.command_errors import suggestion
from sharing_affinity.simulator.files.documents import Document, Warn, warn
from sharing_affinity.simulator.files.notes import Notes

_READ: Final = {
    "v1": "Node Namespace Pod Service ResourceQuota PersistentVolume PersistentVolumeClaim",
    "apps/v1": "Deployment ReplicaSet StatefulSet DaemonSet",
    "autoscaling/v2": "HorizontalPodAutoscaler",
    "batch/v1": "Job",
    "node.k8s.io/v1": "RuntimeClass",
    "policy/v1": "PodDisruptionBudget",
    "scheduling.k8s.io/v1": "PriorityClass",
    "scheduling.k8s.io/v1beta1": "PodGroup",
    "storage.k8s.io/v1": "StorageClass CSINode CSIDriver CSIStorageCapacity VolumeAttachment",
    "resource.k8s.io/v1": "DeviceClass DeviceTaintRule ResourceSlice ResourceClaim ResourceClaimTemplate",
    names.API_VERSION: f"{names.SLICE_KIND} {names.DRIVER_KIND} {names.NODE_GROUP_KIND}",
}
VERSIONS: Final = {kind: version for version, kinds in _READ.items() for kind in kinds.split()}
"""The kinds that are read, with their usual apiVersion."""
WORKLOADS: Final = ("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job")
_WITHOUT_BEARING: Final = frozenset(
    """
    APIService Certificate CertificateSigningRequest ClusterIssuer ClusterRole ClusterRoleBinding
    ClusterTrustBundle ConfigMap ControllerRevision CustomResourceDefinition EndpointSlice Endpoints Event
    FlowSchema GRPCRoute Gateway GatewayClass HTTPRoute IPAddress Ingress IngressClass
    Issuer Lease MutatingWebhookConfiguration NetworkAttachmentDefinition NetworkPolicy
    PodMonitor PodTemplate PriorityLevelConfiguration PrometheusRule ResourcePoolStatusRequest Role
    RoleBinding Secret ServiceAccount ServiceCIDR ServiceMonitor ValidatingAdmissionPolicy
    ValidatingAdmissionPolicyBinding ValidatingWebhookConfiguration VolumeAttributesClass VolumeSnapshot
    VolumeSnapshotClass Workload
    """.split()  # noqa: SIM905
)
_UNCHECKED: Final = _WITHOUT_BEARING | {names.POOL_KIND}
_NOT_PLAYED: Final = {
    "CronJob": "left out; to place its pods, add a Job with the spec of its jobTemplate",
    "ReplicationController": "left out; to place its pods, write it as a ReplicaSet",
    "LimitRange": "left out, so pods do not get its default requests",
    "MutatingAdmissionPolicy": "left out, so it changes no object",
    "MutatingAdmissionPolicyBinding": "left out, so it changes no object",
}
_BETA: Final = "resource.k8s.io/v1beta2"


def select(documents: Iterable[Document], notes: Notes, *, placing: bool = False) -> Iterator[Document]:
    """Yield the objects of the kinds that are read. Note those that look like a mistake, and for a command
    that is ``placing`` pods, all that may have a bearing."""
    for document in documents:
        kind, version = document.raw["kind"], str(document.raw.get("apiVersion") or "")
        if kind in VERSIONS and (not version or _group(version) == _group(VERSIONS[kind])):
            if version == _BETA and kind != "DeviceTaintRule":
                notes.add(
                    document, "apiVersion", f"{_BETA} is read as v1; by default, clusters serve only v1"
                )
            if kind == "ResourceQuota" and placing and not document.is_dumped:
                notes.add(document, "", "only limits moves; it refuses no pod or claim")
            yield document
        elif kind in _NOT_PLAYED:
            if placing and not (kind == "CronJob" and document.is_dumped):  # a dump has its Jobs
                notes.add(document, "", _NOT_PLAYED[kind])
        elif kind not in _UNCHECKED:
            path, hint = _mistake(kind, version)
            if hint or placing:
                unknown = f"unknown kind {kind}" + (f" of {version}" if version else "")
                problem = f"{unknown} is left out{hint or ', with any pods that it makes'}"
                # A kind that only resembles a known one may be of a newer Kubernetes.
                is_wrong = bool(hint and misspelt(kind, VERSIONS)) and not document.is_dumped
                notes.add(document, path, problem, fails=is_wrong)


def of_interest(
    documents: Sequence[Document],
    any_version: Collection[str] = (),
    also: Callable[[JSON], bool] = lambda _: False,
    say: Warn = warn,
) -> list[Document]:
    """As `select`, for a command that places no pods. Prints the warnings.

    The command checks the apiVersion of the kinds in ``any_version`` itself, and of what it ``also`` takes.
    Custom workloads stay, so that checks know of pods that they cannot see.
    """
    notes = Notes()
    found = [
        d
        for d in documents
        if d.raw["kind"] in any_version or also(d.raw) or any(select([d], notes)) or is_custom_workload(d.raw)
    ]
    say(notes.lines())
    return found


def kubernetes_version(documents: Iterable[Document], default: KubernetesVersion) -> KubernetesVersion:
    """The default, or the version of a newer kubelet. No kubelet is ahead of its control plane."""
    versions = [default]
    for raw in (document.raw for document in documents if document.raw["kind"] == "Node"):
        with suppress(ValueError):
            info = Reader.document_of(raw, "Node").obj("status").obj("nodeInfo")
            versions.append(parse_kubernetes_version(info.text("kubeletVersion")))
    return max(versions)


def _group(version: str) -> str:
    return version.rpartition("/")[0]


@lru_cache(maxsize=256)
def _mistake(kind: str, version: str) -> tuple[str, str]:
    """The field that is probably wrong, and a suggestion."""
    group = _group(version)
    ours = sorted({_group(known) for known in _READ})
    # Custom resources may have any kind, such as the Service of Knative.
    if "." in group and group not in ours and not (kind in VERSIONS and _is_close(group, VERSIONS[kind])):
        return "kind", ""
    if kind in VERSIONS:
        return "apiVersion", f'; did you mean "{VERSIONS[kind]}"?'
    known = sorted({*VERSIONS, *_UNCHECKED, *_NOT_PLAYED})
    return "kind", suggestion(next((one for one in known if one.lower() == kind.lower()), kind), known)


def _is_close(group: str, version: str) -> bool:
    return SequenceMatcher(None, group, _group(version)).ratio() > 0.8 and ".x-k8s.io" not in group
