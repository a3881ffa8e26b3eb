"""The kinds of objects that the operator reads, with their paths and selectors."""

from dataclasses import dataclass
from typing import Final


@dataclass(frozen=True, slots=True)
class Kind:
    """A kind of objects as the API server serves it.

    ``optional``: the server may not serve the kind. Then there are no objects. ``within``: read only this
    namespace. ``field_selector`` applies to list and watch. An object that no longer matches is reported as
    deleted. ``other_versions`` are tried in order if the server lacks ``group_version``.
    """

    kind: str
    group_version: str
    plural: str
    namespaced: bool = False
    optional: bool = False
    field_selector: str = ""
    within: str = ""
    other_versions: tuple[str, ...] = ()

    @property
    def advisory(self) -> bool:
        """Whether the operator also allocates if it may not read the kind."""
        return any(self.kind == kind.kind for kind in ADVISORY)

    @property
    def resource(self) -> str:
        """The name with its API group, as RBAC and kubectl write it."""
        return f"{self.plural}.{self.group_version.rpartition('/')[0]}".rstrip(".")

    @property
    def path(self) -> str:
        """The path of the list, for all namespaces or ``within`` one."""
        prefix = "/api/" if "/" not in self.group_version else "/apis/"
        middle = f"/namespaces/{self.within}" if self.within else ""
        return f"{prefix}{self.group_version}{middle}/{self.plural}"

    def item(self, namespace: str, name: str, subresource: str = "") -> str:
        """The path of an object. ``namespace`` is ignored for cluster-scoped kinds."""
        prefix = "/api/" if "/" not in self.group_version else "/apis/"
        middle = f"/namespaces/{namespace}" if self.namespaced else ""
        tail = f"/{subresource}" if subresource else ""
        return f"{prefix}{self.group_version}{middle}/{self.plural}/{name}{tail}"


CLAIMS: Final = Kind("ResourceClaim", "resource.k8s.io/v1", "resourceclaims", namespaced=True)
TEMPLATES: Final = Kind(
    "ResourceClaimTemplate", "resource.k8s.io/v1", "resourceclaimtemplates", namespaced=True
)
SLICES: Final = Kind("ResourceSlice", "resource.k8s.io/v1", "resourceslices")
CLASSES: Final = Kind("DeviceClass", "resource.k8s.io/v1", "deviceclasses")
TAINT_RULES: Final = Kind(
    "DeviceTaintRule",
    "resource.k8s.io/v1",
    "devicetaintrules",
    optional=True,
    other_versions=("resource.k8s.io/v1beta2",),
)
METADATA: Final = Kind("SharingAffinitySlice", "sharingaffinity.dev/v1alpha1", "sharingaffinityslices")
DRIVERS: Final = Kind(
    "SharingAffinityDriver",
    "sharingaffinity.dev/v1alpha1",
    "sharingaffinitydrivers",
    # Commands also run before the custom resource definitions are installed.
    optional=True,
)
POOL_VIEWS: Final = Kind("SharingAffinityPool", "sharingaffinity.dev/v1alpha1", "sharingaffinitypools")
NODE_GROUPS: Final = Kind(
    "SharingAffinityNodeGroup", "sharingaffinity.dev/v1alpha1", "sharingaffinitynodegroups", optional=True
)
NODES: Final = Kind("Node", "v1", "nodes")
VOLUMES: Final = Kind("PersistentVolume", "v1", "persistentvolumes")
VOLUME_CLAIMS: Final = Kind("PersistentVolumeClaim", "v1", "persistentvolumeclaims", namespaced=True)
PODS: Final = Kind(
    "Pod",
    "v1",
    "pods",
    namespaced=True,
    # A finished pod uses neither devices nor resources, so the operator does not need it.
    field_selector="status.phase!=Succeeded,status.phase!=Failed",
)
LEASES: Final = Kind("Lease", "coordination.k8s.io/v1", "leases", namespaced=True)
POLICIES: Final = Kind(
    "ValidatingAdmissionPolicy", "admissionregistration.k8s.io/v1", "validatingadmissionpolicies"
)
BINDINGS: Final = Kind(
    "ValidatingAdmissionPolicyBinding", POLICIES.group_version, "validatingadmissionpolicybindings"
)
MUTATING_POLICIES: Final = Kind(
    "MutatingAdmissionPolicy", POLICIES.group_version, "mutatingadmissionpolicies"
)
MUTATING_BINDINGS: Final = Kind(
    "MutatingAdmissionPolicyBinding", POLICIES.group_version, "mutatingadmissionpolicybindings"
)
CRON_JOBS: Final = Kind("CronJob", "batch/v1", "cronjobs", namespaced=True)
CONFIG_MAPS: Final = Kind("ConfigMap", "v1", "configmaps", namespaced=True)
EVENTS: Final = Kind("Event", "events.k8s.io/v1", "events", namespaced=True)
CORE_EVENTS: Final = Kind("Event", "v1", "events", namespaced=True)
NAMESPACES: Final = Kind("Namespace", "v1", "namespaces")
SERVICES: Final = Kind("Service", "v1", "services", namespaced=True)
POD_WEBHOOK: Final = "sharing-affinity-pod-webhook"
"""The name of the pod webhook's Service, and of its other objects."""
BUDGETS: Final = Kind("PodDisruptionBudget", "policy/v1", "poddisruptionbudgets", namespaced=True)
QUOTAS: Final = Kind("ResourceQuota", "v1", "resourcequotas", namespaced=True)
PRIORITIES: Final = Kind("PriorityClass", "scheduling.k8s.io/v1", "priorityclasses")
WITHOUT_PRIORITIES: Final = "unbound pods may keep their devices from more important pods"
POD_GROUPS: Final = Kind(
    "PodGroup",
    "scheduling.k8s.io/v1beta1",
    "podgroups",
    namespaced=True,
    optional=True,
    other_versions=("scheduling.k8s.io/v1alpha3", "scheduling.k8s.io/v1alpha2"),
)
STORAGE: Final = (
    Kind("StorageClass", "storage.k8s.io/v1", "storageclasses"),
    Kind("CSINode", "storage.k8s.io/v1", "csinodes"),
    Kind("CSIDriver", "storage.k8s.io/v1", "csidrivers"),
    Kind("CSIStorageCapacity", "storage.k8s.io/v1", "csistoragecapacities", namespaced=True),
    Kind("VolumeAttachment", "storage.k8s.io/v1", "volumeattachments"),
)

#: The kinds that only improve the choice of a node, of moves or of the order of pods, or bring more nodes.
ADVISORY: Final = (NAMESPACES, SERVICES, BUDGETS, QUOTAS, PRIORITIES, POD_GROUPS, *STORAGE, NODE_GROUPS)

#: The kinds that the engine needs.
ESSENTIAL: Final = (
    CLASSES,
    SLICES,
    METADATA,
    DRIVERS,
    TAINT_RULES,
    NODES,
    CLAIMS,
    PODS,
    VOLUMES,
    VOLUME_CLAIMS,
)

FEEDS: Final = (*ESSENTIAL, *ADVISORY)
#: The kinds that the lock table depends on.
FOR_LOCKS: Final = (SLICES, METADATA, DRIVERS, TAINT_RULES, CLAIMS)
