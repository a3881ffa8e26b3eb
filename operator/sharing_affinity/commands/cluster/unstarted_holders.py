"""Finds the pods that hold a device but never started, for ``locks``, ``capacity`` and ``explain``.

Such pods keep their devices locked, and do not end by themselves. `engine/never_started.py` has the
rule for one pod.
"""

from collections.abc import Collection, Iterable, Mapping

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Claim, Pod, parse_claim
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.keys import some
from sharing_affinity.engine import PodKey
from sharing_affinity.engine.never_started import never_started
from sharing_affinity.engine.reports.capacity import DeviceUse
from sharing_affinity.engine.types import NodeVerdict
from sharing_affinity.simulator.simulation import Simulation

type ClaimKey = tuple[str, str]
type Unstarted = Mapping[DeviceId, Mapping[ClaimKey, tuple[PodKey, ...]]]
"""By device, the claims that hold it, with their pods."""

_NEEDS_ALL_GONE = (Cause.LOCKED, Cause.UNKNOWN_LOCK, Cause.IN_USE)


def find(claims: Iterable[Claim], pods: Iterable[Pod], now: float, grace: float) -> Unstarted:
    """Return, by device, the allocated claims whose pods are all bound but never started, each with its pods.

    A pod has ``grace`` seconds to start. ``pods`` need not include running pods.
    """
    users: dict[ClaimKey, dict[str, Pod]] = {}
    for pod in pods:
        if pod.node_name and not pod.finished:
            for entry in pod.claims:
                users.setdefault((pod.meta.namespace, entry.claim), {})[pod.meta.uid] = pod
    found: dict[DeviceId, dict[ClaimKey, tuple[PodKey, ...]]] = {}
    for claim in claims:
        bound = users.get(claim.key)
        if not bound or claim.allocation is None or not bound.keys() >= set(claim.reserved_for):
            continue
        staying = sorted(pod.key for pod in bound.values() if not pod.meta.deleting)
        for device in ((r.driver, r.pool, r.device) for r in claim.allocation.results if not r.admin):
            if staying and all(never_started(claim, pod, device, now, grace) for pod in bound.values()):
                found.setdefault(device, {})[claim.key] = tuple(staying)
    return found


def among(simulation: Simulation, devices: Iterable[DeviceUse]) -> Unstarted:
    """Return, for each of these devices, the claims whose pods all never started."""
    claims, pods = [], []
    for key in {(hold.namespace, hold.claim) for device in devices for hold in device.occupancy.holds}:
        users = [simulation.every_pod[k] for k in simulation.users.get(key, ()) if k in simulation.every_pod]
        if key in simulation.claims and any(pod.node_name and pod.phase == "Pending" for pod in users):
            claims.append(parse_claim(simulation.claims[key]))
            pods += users
    return find(claims, pods, simulation.now, simulation.engine.reports.options.grace)


def hold_alone(found: Unstarted, device: DeviceUse) -> bool:
    """Check whether all claims on the device belong to pods that never started."""
    here = found.get(device.id)
    return here is not None and all((hold.namespace, hold.claim) in here for hold in device.occupancy.holds)


def pods_on(found: Unstarted, devices: Iterable[DeviceId]) -> list[PodKey]:
    return sorted({pod for device in devices for pods in found.get(device, {}).values() for pod in pods})


def in_the_way(
    simulation: Simulation, nodes: Iterable[NodeVerdict], closed: Collection[DeviceId]
) -> Finding | None:
    """Return a finding that names the pods that never started and block a pending pod, or None.

    ``closed`` are the devices that are closed for the pending pod. On other devices, such pods do not count
    if the device would stay locked without them.
    """
    causes = {(d.driver, d.pool, d.device): d.reason.cause for node in nodes for d in node.devices}
    any_counts = {device for device, cause in causes.items() if cause is Cause.NO_CAPACITY}.union(closed)
    wanted = any_counts.union(device for device, cause in causes.items() if cause in _NEEDS_ALL_GONE)
    uses = [use for use in simulation.engine.reports.device_uses({d[:2] for d in wanted}) if use.id in wanted]
    found = among(simulation, uses)
    devices = sorted(u.id for u in uses if u.id in found and (u.id in any_counts or hold_alone(found, u)))
    if not devices:
        return None
    pods = pods_on(found, devices)
    return Cause.HOLDERS_NEVER_STARTED(
        pods=len(pods),
        devices=some(["/".join(device[1:]) for device in devices]),
        values=some(["/".join(pod) for pod in pods]),
    )
