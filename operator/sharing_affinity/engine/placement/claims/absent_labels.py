"""Lets a workload replace its pods after a key without a default was added for a label that they lack.

A pod without the label usually waits. If its workload runs without the label, or just did, the pod gets the
value `ABSENT` instead. Otherwise the new key would cost that workload a replica at its next restart.
"""

from collections.abc import Iterator

from sharing_affinity.affinity.locks import DeviceId
from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Ref, workload_of
from sharing_affinity.api.dra.pod_labels import Labels
from sharing_affinity.api.extractors import LabelExtractor, with_absent
from sharing_affinity.engine.state.cluster_state import ClusterState


def labels_for(state: ClusterState, pod: Pod, driver: str) -> Labels:
    """Return the labels from which the keys of a driver get their values for a pending pod.

    A label is `ABSENT` if its key has no default, and the pod lacks it like an earlier pod of its workload.
    """
    declared = state.pool_cache.drivers.get(driver)
    if declared is None or not state.pool_cache.key_labels:
        return pod.labels
    keys = (one for one in declared.required if isinstance(one, LabelExtractor))
    lacking = {one.label for one in keys if not one.value(pod.labels)}
    if not lacking or (workload := workload_of(pod)) is None:
        return pod.labels
    earlier = [other for device, other in _earlier_pods(state, workload) if device[0] == driver]
    return with_absent(pod.labels, {name for name in lacking for one in earlier if not one.labels.get(name)})


def _earlier_pods(state: ClusterState, workload: Ref) -> Iterator[tuple[DeviceId, Pod]]:
    """Yield the pods of a workload that are on a device with inherited values, or have just left one."""
    for device in state.ledger.with_inherited_values():
        yield from ((device, pod) for pod in state.holders_of(device) if workload_of(pod) == workload)
    yield from ((one.device, one.pod) for one in state.departures.of(workload))
