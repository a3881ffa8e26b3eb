"""Lets a :mod:`simulation` assume that some nodes and devices are uncordoned.

The simulated pods tolerate all cordons. The simulation keeps them off the cordons that remain.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import NamedTuple

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Claim, Pod, RequestSpec
from sharing_affinity.api.core.nodes import PodToleration
from sharing_affinity.api.dra.cordons import CORDON
from sharing_affinity.api.dra.taints import Toleration
from sharing_affinity.engine.handle import Handle
from sharing_affinity.nodes.fit import UNSCHEDULABLE_TAINT


class Uncordoned(NamedTuple):
    nodes: set[str]
    devices: set[DeviceId]

    def left(self, state: Handle, pod: Pod, node: str, devices: Iterable[DeviceId]) -> Uncordoned:
        """Return the cordoned nodes and devices that would still keep a pod off a place.

        It checks ``node``, ``devices`` and their nodes, and leaves out those that this object has uncordoned.
        """
        names, cordoned = {node}, set[DeviceId]()
        for device in devices:
            pool = state.pools[device[:2]]
            names.add(pool.node_name)
            if any(
                taint.key == CORDON.key
                for one in pool.devices
                if one.name == device[2]
                for taint in one.taints
            ):
                cordoned.add(device)
        is_exempt = any(one.tolerates(UNSCHEDULABLE_TAINT) for one in pod.tolerations)
        nodes = {name for name in names if name in state.nodes and state.nodes[name].unschedulable}
        return Uncordoned(set() if is_exempt else nodes - self.nodes, cordoned - self.devices)


def tolerating_cordons(pod: Pod, claims: Sequence[Claim]) -> tuple[Pod, list[Claim]]:
    toleration = PodToleration(UNSCHEDULABLE_TAINT.key, "Exists", "", "")
    return replace(pod, tolerations=(*pod.tolerations, toleration)), [*map(_tolerating, claims)]


def _tolerating(claim: Claim) -> Claim:
    def of(spec: RequestSpec) -> RequestSpec:
        return replace(spec, tolerations=(*spec.tolerations, Toleration(CORDON.key, "Exists", "", "")))

    requests = (
        replace(
            request,
            exactly=request.exactly and of(request.exactly),
            first_available=tuple(replace(sub, spec=of(sub.spec)) for sub in request.first_available),
        )
        for request in claim.requests
    )
    return replace(claim, requests=tuple(requests))
