"""Released checks of a node that decisions no longer use."""

from collections.abc import Mapping
from typing import NamedTuple

from sharing_affinity.api import Node, Pod, Volume, VolumeClaim
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.nodes.fit import Demand, shortage
from sharing_affinity.nodes.usage import Load


def volume_reason(
    pod: Pod, node: Node, claims: Mapping[tuple[str, str], VolumeClaim], volumes: Mapping[str, Volume]
) -> Finding | None:
    """Whether the node affinity of a bound volume excludes the node."""
    for name in pod.volumes:
        claim = claims.get((pod.meta.namespace, name))
        volume = volumes.get(claim.volume) if claim is not None and claim.volume else None
        if volume is None or volume.node_affinity is None:
            continue
        if not volume.node_affinity.matches(node.name, node.labels):
            return Cause.VOLUME_AFFINITY()
    return None


class Fit(NamedTuple):
    """Whether a pod fits: ``reason`` is ``None``. ``preempting``: after pods of lower priority are
    evicted."""

    reason: Finding | None = None
    preempting: bool = False


def resource_fit(demand: Demand, node: Node, load: Load) -> Fit:
    """Check resources and host ports, now and without pods of lower priority."""
    pod, amounts, load = demand.pod, sorted(demand.amounts.items()), load.without([demand.pod.key])
    reason = shortage(pod, amounts, node, load)
    if reason is None or not pod.preempts:
        return Fit(reason)
    lower = [key for key, other in load.pods.items() if other.priority < pod.priority]
    return Fit(reason) if shortage(pod, amounts, node, load.without(lower)) else Fit(preempting=True)
