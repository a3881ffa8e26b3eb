"""Completes the storage objects of files, as the API server and the ephemeral volume controller would.

Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/controller/volume/ephemeral/controller.go
"""

from collections.abc import Collection, Iterator

from sharing_affinity.api import parse_volume_claim
from sharing_affinity.api.parsing import unseen
from sharing_affinity.api.parsing.errors import BadObject
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.simulator.files.documents import Document, located

_CLAIM = "PersistentVolumeClaim"


def implied(documents: Collection[Document], is_cluster: bool = False) -> Iterator[JSON]:
    """Yield the objects to observe after the documents, which have namespaces and UIDs. Raises `InputError`.

    Files without a StorageClass do not describe the storage of a cluster, so what they leave out is unknown.
    """
    kinds = {document.raw["kind"] for document in documents}
    if "StorageClass" not in kinds and not is_cluster:
        yield from (unseen.marker(kind) for kind in ("StorageClass", "PersistentVolume") if kind not in kinds)
    if "CSINode" not in kinds and not is_cluster:
        yield unseen.marker("CSINode")
    claims: list[JSON] = []
    defaults: list[tuple[str, str]] = []
    for document in documents:
        if document.raw["kind"] == "Pod":
            claims += located(document, _ephemeral_claims)
        elif document.raw["kind"] == "StorageClass":
            defaults += located(document, _default_class)
    # A claim of the files wins over a generated one.
    claims += [document.raw for document in documents if document.raw["kind"] == _CLAIM]
    for claim in {(one["metadata"]["namespace"], one["metadata"]["name"]): one for one in claims}.values():
        spec = claim.get("spec") or {}
        if defaults and spec.get("storageClassName") is None and not spec.get("volumeName"):
            _, newest = max(sorted(defaults), key=lambda default: default[0])
            spec = {**spec, "storageClassName": newest}
        yield {**claim, "spec": spec}


def _default_class(raw: JSON) -> list[tuple[str, str]]:
    metadata = Reader.document_of(raw, "StorageClass").obj("metadata")
    default = metadata.obj("annotations").text("storageclass.kubernetes.io/is-default-class") == "true"
    return [(metadata.text("creationTimestamp"), metadata.text("name"))] if default else []


def _ephemeral_claims(pod: JSON) -> list[JSON]:
    owner, claims = pod["metadata"], []
    for volume in Reader.document_of(pod, "Pod").obj("spec").each("volumes"):
        if not volume.has("ephemeral"):
            continue
        template = volume.obj("ephemeral").obj("volumeClaimTemplate")
        metadata = {
            "namespace": owner["namespace"],
            "name": f"{owner['name']}-{volume.text('name')}",
            "annotations": template.obj("metadata").text_map("annotations"),
            "ownerReferences": [{"kind": "Pod", "uid": owner["uid"], "controller": True}],
        }
        claims.append({"kind": _CLAIM, "metadata": metadata, "spec": template.obj("spec").data})
        try:
            parse_volume_claim(claims[-1])
        except BadObject as error:
            raise template.fail(error.path, error.problem) from None
    return claims
