"""The metadata that all views have."""

import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from sharing_affinity.api.parsing.frozen import constructor
from sharing_affinity.api.parsing.reader import Reader, once, shared


@dataclass(frozen=True, slots=True)
class ObjectMeta:
    """The identity of an object. ``created`` is the creationTimestamp as text, which can be sorted."""

    namespace: str
    name: str
    uid: str
    resource_version: str
    created: str = ""
    deleting: bool = False
    deletion_time: str = ""
    """The deletionTimestamp. For a pod it is the end of the grace period."""
    key: tuple[str, str] = field(init=False, repr=False, compare=False)
    """Namespace and name. All indexes of an object share this tuple."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "key", (self.namespace, self.name))


_new_meta: Final = constructor(ObjectMeta)


def _labels(metadata: Reader) -> Mapping[str, str]:
    return {shared(str(key)): shared(value) for key, value in metadata.text_map("labels").items()}


read_labels: Final = once(_labels, only={"labels": None})


def read_meta(root: Reader) -> ObjectMeta:
    meta = root.obj("metadata")
    return _new_meta(
        namespace=sys.intern(meta.text("namespace")),
        name=meta.text("name", None),
        uid=meta.text("uid"),
        resource_version=meta.text("resourceVersion"),
        created=shared(meta.text("creationTimestamp")),
        deleting=meta.has("deletionTimestamp"),
        deletion_time=meta.text("deletionTimestamp"),
    )
