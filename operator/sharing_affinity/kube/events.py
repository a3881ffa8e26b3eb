"""The request that creates a Kubernetes Event."""

from dataclasses import dataclass
from typing import Any, Final

from sharing_affinity.api.apps.controllers import VERSIONS
from sharing_affinity.kube.kinds import EVENTS, FEEDS

NOTE_LIMIT: Final = 1000
_VERSIONS: Final = {kind.kind: kind.group_version for kind in FEEDS} | VERSIONS


@dataclass(frozen=True, slots=True)
class About:
    """The object of an Event."""

    kind: str
    namespace: str
    name: str
    uid: str


def fit(text: str, limit: int) -> str:
    """Shorten a text to ``limit`` bytes, which is what the API server counts in an Event."""
    data, ellipsis = text.encode(errors="replace"), "…".encode()
    if len(data) > limit:
        data = data[: limit - len(ellipsis)] + ellipsis
    return data.decode(errors="ignore")


def creation(about: About, namespace: str, suffix: str, fields: dict[str, Any]) -> tuple[str, dict[str, Any]]:
    """Return the path and body of the POST. ``suffix`` makes the name unique."""
    body = {
        "metadata": {"name": f"{about.name[:200].rstrip('.-')}.{suffix[:13]}", "namespace": namespace},
        "regarding": {
            "apiVersion": _VERSIONS.get(about.kind, "v1"),
            "kind": about.kind,
            "namespace": about.namespace,
            "name": about.name,
            "uid": about.uid,
        },
        **fields,
    }
    return EVENTS.item(namespace, "")[:-1], body
