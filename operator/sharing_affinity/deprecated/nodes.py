"""Importing this gives `sharing_affinity.nodes.Usage` its methods of c90b21c."""

from collections.abc import Iterable, Iterator

from sharing_affinity.api import Pod
from sharing_affinity.deprecated.forwarding import add_member, warn
from sharing_affinity.nodes import Usage

_repelling_others = Usage.repelling


def _placed(self: Usage, namespaces: Iterable[str] | None = None) -> Iterator[tuple[Pod, str]]:
    wanted = None if namespaces is None else set(namespaces)
    for key, node in self.placements().items():
        if wanted is None or key[0] in wanted:
            yield self.load(node).pods[key], node


def _repelling(self: Usage, pod: Pod | None = None) -> Iterator[object]:
    if pod is not None:
        return _repelling_others(self, pod)
    warn("Usage.repelling()", "repelling(pod)")
    return ((other, node) for other, node in _placed(self) if other.pod_anti_affinity)


add_member(Usage, "placed", _placed, "around or placements")
Usage.repelling = _repelling  # type: ignore[method-assign,assignment]
