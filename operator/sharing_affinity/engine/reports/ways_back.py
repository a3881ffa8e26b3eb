"""Lists the workloads that may return to each device of a pool, for its SharingAffinityPool to store."""

from collections import defaultdict

from sharing_affinity.affinity.pools import Pool
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref, is_released, workload_of
from sharing_affinity.api.stored.way_back import MAX_PODS, WayBack
from sharing_affinity.engine.state.cluster_state import ClusterState

type _Entry = tuple[Ref, str, tuple[tuple[str, str], ...]]


def ways_back(state: ClusterState, pool: Pool) -> dict[str, tuple[WayBack, ...]]:
    """Return the entries by the name of their device.

    All pods are listed while any device has inherited values, because each may then have only one place.
    So are the pods that have left a device, while their workload lacks a pod.
    """
    if not (pool.label_keys or pool.by_namespace):
        return {}
    uids: dict[str, dict[_Entry, set[str]]] = defaultdict(lambda: defaultdict(set))

    def add(device: str, workload: Ref | None, pod: Pod) -> None:
        labels = ((name, pod.labels.get(name, "")) for name in sorted(set(pool.label_keys.values())))
        owner = workload or Ref("", pod.meta.namespace, "")
        uids[device][owner, pod.node_name or pool.node_name, tuple(labels)].add(pod.meta.uid)

    for workload, departure in state.departures.in_pool(pool.id):
        if not state.departures.is_awaited(workload):
            continue
        add(departure.device[2], workload, departure.pod)
        for neighbour in departure.neighbours:
            add(departure.device[2], None, neighbour)
    if state.ledger.has_inherited_values():
        for device in pool.listed:
            for pod in state.holders_of((*pool.id, device.name)):
                add(device.name, None if is_released(pod) else workload_of(pod), pod)
    return {
        device: tuple(WayBack(*entry, min(len(pods), MAX_PODS)) for entry, pods in sorted(found.items()))
        for device, found in uids.items()
    }
