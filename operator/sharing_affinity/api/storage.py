"""Views of volumes and their claims."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, NamedTuple

from sharing_affinity.api.meta import ObjectMeta, read_meta
from sharing_affinity.api.reader import Reader
from sharing_affinity.api.selectors import NodeSelector, read_node_selector


class PodStorage(NamedTuple):
    """The volumes of a pod that matter for placement, beside those that name a claim."""

    ephemeral: tuple[str, ...] = ()
    """Names of the generic ephemeral volumes."""


NO_STORAGE: Final = PodStorage()


def read_pod_storage(spec: Reader) -> PodStorage:
    found = PodStorage(tuple(r.text("name") for r in spec.each("volumes") if r.has("ephemeral")))
    return found if any(found) else NO_STORAGE


@dataclass(frozen=True, slots=True)
class Volume:
    """A PersistentVolume and the nodes that can use it."""

    meta: ObjectMeta
    node_affinity: NodeSelector | None


@dataclass(frozen=True, slots=True)
class VolumeClaim:
    """A PersistentVolumeClaim and its volume, if bound."""

    meta: ObjectMeta
    volume: str


def parse_volume(raw: object) -> Volume:
    """A v1 PersistentVolume. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "PersistentVolume")
    required = root.obj("spec").obj("nodeAffinity").maybe("required")
    return Volume(read_meta(root), read_node_selector(required) if required is not None else None)


def parse_volume_claim(raw: object) -> VolumeClaim:
    """A v1 PersistentVolumeClaim. Raises :class:`BadObject`."""
    root = Reader.document_of(raw, "PersistentVolumeClaim")
    return VolumeClaim(read_meta(root), root.obj("spec").text("volumeName"))
