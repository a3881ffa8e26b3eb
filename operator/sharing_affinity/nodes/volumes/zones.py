"""VolumeZone: the zone and region labels of a volume have to match those of the node."""

from __future__ import annotations

from typing import Final

from sharing_affinity.api import Node, Volume

#: Each label with its present name.
_LABELS: Final = {
    f"{prefix}.kubernetes.io/{name}": f"topology.kubernetes.io/{name}"
    for prefix in ("topology", "failure-domain.beta")
    for name in ("zone", "region")
}


def in_other_zone(volume: Volume, node: Node) -> bool:
    """Compare the labels. A node without any of them is in every zone, and a malformed label is ignored."""
    for label, value in volume.labels:
        if label in _LABELS and all(zones := value.split("__")):
            here = node.labels.get(label, node.labels.get(_LABELS[label]))
            if here not in zones:
                return any(name in node.labels for name in _LABELS)
    return False
