"""Views of volumes, their claims, and the objects of storage.k8s.io."""

import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from sharing_affinity.api.core.local_data import ties_to_node
from sharing_affinity.api.parsing.meta import ObjectMeta, read_meta
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.parsing.selectors import (
    LabelSelector,
    NodeSelector,
    Requirement,
    Term,
    read_label_selector,
    read_node_selector,
)

#: In-tree plugins that count against the limit of a CSI driver: source, its ID field, provisioner, driver.
_MIGRATED: Final = (
    ("awsElasticBlockStore", "volumeID", "kubernetes.io/aws-ebs", "ebs.csi.aws.com"),
    ("gcePersistentDisk", "pdName", "kubernetes.io/gce-pd", "pd.csi.storage.gke.io"),
    ("azureDisk", "diskURI", "kubernetes.io/azure-disk", "disk.csi.azure.com"),
    ("cinder", "volumeID", "kubernetes.io/cinder", "cinder.csi.openstack.org"),
    ("portworxVolume", "volumeID", "kubernetes.io/portworx-volume", "pxd.portworx.com"),
)
SOURCES: Final = frozenset({"ephemeral", "iscsi", "rbd", *(source for source, *_ in _MIGRATED)})


class Handle(NamedTuple):
    """A volume as a CSI driver knows it."""

    driver: str
    volume: str


class Disk(NamedTuple):
    """A disk in the spec of a pod. Two pods of a node can use it only if it is ``shareable`` in both."""

    identity: tuple[str, ...]
    shareable: bool


class PodStorage(NamedTuple):
    """The volumes of a pod that matter for placement, beside those that name a claim."""

    ephemeral: tuple[str, ...] = ()
    """Names of the generic ephemeral volumes."""
    disks: tuple[Disk, ...] = ()
    handles: tuple[Handle, ...] = ()


NO_STORAGE: Final = PodStorage()


def read_pod_storage(spec: Reader) -> PodStorage:
    volumes = [volume for volume in spec.each("volumes") if not SOURCES.isdisjoint(volume.data)]
    if not volumes:
        return NO_STORAGE
    return PodStorage(
        tuple(volume.text("name") for volume in volumes if volume.has("ephemeral")),
        tuple(disk for volume in volumes for disk in _disks(volume)),
        tuple(filter(None, map(_migrated, volumes))),
    )


def _disks(volume: Reader) -> Iterator[Disk]:
    for source, field in (("gcePersistentDisk", "pdName"), ("iscsi", "iqn")):
        if disk := volume.maybe(source):
            yield Disk((source, disk.text(field)), disk.flag("readOnly"))
    if disk := volume.maybe("awsElasticBlockStore"):
        yield Disk(("awsElasticBlockStore", disk.text("volumeID")), shareable=False)
    if disk := volume.maybe("rbd"):
        for monitor in disk.texts("monitors"):
            yield Disk(("rbd", monitor, disk.text("pool", "rbd"), disk.text("image")), disk.flag("readOnly"))


def _migrated(volume: Reader) -> Handle | None:
    for source, field, _, driver in _MIGRATED:
        if volume.has(source):
            name = volume.obj(source).text(field)
            return Handle(driver, name.rpartition("/")[2] if name.startswith("aws://") else name)
    return None


class Shape(NamedTuple):
    """What a volume offers, or a claim asks for. ``size`` is in bytes."""

    storage_class: str = ""
    size: int = 0
    access_modes: tuple[str, ...] = ()
    block: bool = False
    attributes_class: str = ""


_NO_SHAPE: Final = Shape()


@dataclass(frozen=True, slots=True)
class Volume:
    """A PersistentVolume and the nodes that can use it."""

    meta: ObjectMeta
    node_affinity: NodeSelector | None
    shape: Shape = _NO_SHAPE
    labels: tuple[tuple[str, str], ...] = ()
    available: bool = True
    claim: tuple[str, str] | None = None
    claim_uid: str = ""
    handle: Handle | None = None
    in_tree: bool = False
    is_host_path: bool = False


@dataclass(frozen=True, slots=True)
class VolumeClaim:
    """A PersistentVolumeClaim and its volume, if bound."""

    meta: ObjectMeta
    volume: str
    shape: Shape = _NO_SHAPE
    selector: LabelSelector | None = None
    phase: str = ""
    """Empty only in a manifest that no API server has stored."""
    bind_completed: bool = False
    selected_node: str = ""
    controller_uid: str = ""

    @property
    def key(self) -> tuple[str, str]:
        return (self.meta.namespace, self.meta.name)


@dataclass(frozen=True, slots=True)
class StorageClass:
    """``provisioner`` is empty if the class has none. ``driver`` differs from it for in-tree plugins."""

    meta: ObjectMeta
    provisioner: str
    driver: str
    waits_for_consumer: bool
    topologies: NodeSelector | None


@dataclass(frozen=True, slots=True)
class CSINode:
    """The drivers of a node, each with its maximum number of volumes, if it has one."""

    meta: ObjectMeta
    limits: Mapping[str, int | None]


@dataclass(frozen=True, slots=True)
class CSIDriver:
    meta: ObjectMeta
    publishes_capacity: bool
    required_on_node: bool


@dataclass(frozen=True, slots=True)
class StorageCapacity:
    """Room for new volumes, in bytes. ``nodes`` is ``None`` for all nodes."""

    meta: ObjectMeta
    storage_class: str
    nodes: NodeSelector | None
    free: int
    largest_volume: int


@dataclass(frozen=True, slots=True)
class Attachment:
    meta: ObjectMeta
    node: str
    driver: str
    volume: str


def parse_volume(raw: object) -> Volume:
    """A v1 PersistentVolume. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "PersistentVolume")
    spec = root.obj("spec")
    required, claim, csi = spec.obj("nodeAffinity").maybe("required"), spec.obj("claimRef"), spec.maybe("csi")
    return Volume(
        read_meta(root),
        read_node_selector(required) if required is not None else None,
        shape=_shape(root, spec.obj("capacity")),
        labels=tuple(root.obj("metadata").text_map("labels").items()),
        available=root.obj("status").text("phase") in ("", "Available"),
        claim=(claim.text("namespace"), claim.text("name")) if spec.has("claimRef") else None,
        claim_uid=claim.text("uid"),
        handle=Handle(sys.intern(csi.text("driver")), csi.text("volumeHandle")) if csi else _migrated(spec),
        in_tree=csi is None,
        is_host_path=spec.has("hostPath") and ties_to_node(spec.obj("hostPath")),
    )


def parse_volume_claim(raw: object) -> VolumeClaim:
    """A v1 PersistentVolumeClaim. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "PersistentVolumeClaim")
    spec, metadata = root.obj("spec"), root.obj("metadata")
    annotations = metadata.obj("annotations")
    controllers = (
        owner.text("uid") for owner in metadata.each("ownerReferences") if owner.flag("controller")
    )
    return VolumeClaim(
        read_meta(root),
        spec.text("volumeName"),
        shape=_shape(root, spec.obj("resources").obj("requests")),
        selector=read_label_selector(spec.obj("selector")) if spec.has("selector") else None,
        phase=sys.intern(root.obj("status").text("phase")),
        bind_completed=annotations.has("pv.kubernetes.io/bind-completed"),
        selected_node=annotations.text("volume.kubernetes.io/selected-node"),
        controller_uid=next(controllers, ""),
    )


def _shape(root: Reader, amounts: Reader) -> Shape:
    spec, annotations = root.obj("spec"), root.obj("metadata").obj("annotations")
    return Shape(
        sys.intern(
            annotations.text("volume.beta.kubernetes.io/storage-class", spec.text("storageClassName"))
        ),
        _bytes(amounts, "storage"),
        tuple(map(sys.intern, spec.texts("accessModes"))),
        spec.text("volumeMode") == "Block",
        spec.text("volumeAttributesClassName"),
    )


def _bytes(reader: Reader, field: str, default: int = 0) -> int:
    return reader.quantity(field).value if reader.has(field) else default


def parse_storage_class(raw: object) -> StorageClass:
    root = Reader.document_of(raw, "StorageClass")
    provisioner, mode = root.text("provisioner"), root.text("volumeBindingMode", "Immediate")
    if mode not in ("Immediate", "WaitForFirstConsumer"):
        raise root.fail("volumeBindingMode", f"is {mode!r}, not Immediate or WaitForFirstConsumer")
    terms = root.many("allowedTopologies", _topology)
    return StorageClass(
        read_meta(root),
        "" if provisioner == "kubernetes.io/no-provisioner" else provisioner,
        next((driver for *_, plugin, driver in _MIGRATED if plugin == provisioner), provisioner),
        mode != "Immediate",
        NodeSelector(terms) if terms else None,
    )


def _topology(term: Reader) -> Term:
    labels = term.each("matchLabelExpressions")
    return Term(tuple(Requirement(label.text("key"), "In", label.texts("values")) for label in labels), ())


def parse_csi_node(raw: object) -> CSINode:
    root = Reader.document_of(raw, "CSINode")
    limits = {}
    for driver in root.obj("spec").each("drivers"):
        allocatable = driver.obj("allocatable")
        limits[driver.text("name")] = allocatable.integer("count") if allocatable.has("count") else None
    return CSINode(read_meta(root), limits)


def parse_csi_driver(raw: object) -> CSIDriver:
    root = Reader.document_of(raw, "CSIDriver")
    spec = root.obj("spec")
    return CSIDriver(
        read_meta(root), spec.flag("storageCapacity"), spec.flag("preventPodSchedulingIfMissing")
    )


def parse_storage_capacity(raw: object) -> StorageCapacity:
    root = Reader.document_of(raw, "CSIStorageCapacity")
    nodes: NodeSelector | None = NodeSelector(())
    if root.has("nodeTopology"):
        labels = read_label_selector(root.obj("nodeTopology")).requirements
        nodes = NodeSelector((Term(labels, ()),)) if labels else None
    free = _bytes(root, "capacity")
    largest = _bytes(root, "maximumVolumeSize", free)
    return StorageCapacity(read_meta(root), root.text("storageClassName"), nodes, free, largest)


def parse_attachment(raw: object) -> Attachment:
    root = Reader.document_of(raw, "VolumeAttachment")
    spec = root.obj("spec")
    node, driver = sys.intern(spec.text("nodeName")), sys.intern(spec.text("attacher"))
    return Attachment(read_meta(root), node, driver, spec.obj("source").text("persistentVolumeName"))
