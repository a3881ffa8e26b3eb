"""Pods that hold devices, and the metrics about them."""

from harness.builders import objects as o
from harness.builders.apps import makers_of


def holder(name, subnet, place="node-a/eth1", slots="1", *, controller=True, request=None, **spec):
    """A running pod of a controller, with its own claim on a device."""
    pool, device = place.split("/")
    pod = o.pod(name, status={"phase": "Running"}, nodeName=pool, **spec)
    if controller:
        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": name, "controller": True}
        pod["metadata"]["ownerReferences"] = [owner]
    uid = pod["metadata"]["uid"]
    owner = {"apiVersion": "v1", "kind": "Pod", "name": name, "uid": uid, "controller": True}
    requests = [o.request(slots=slots, **(request or {}))]
    claim = o.claim(name, subnet, requests=requests, ownerReferences=[owner])
    claim = o.allocated(claim, device, pool=pool, slots=slots)
    claim["status"]["reservedFor"] = [{"resource": "pods", "name": name, "uid": uid}]
    return [claim, pod, *(makers_of(pod, claim) if controller else ())]


def samples(metrics, name):
    """The values of a metric by their label values, in the order in which the metric declares its labels."""
    return {
        tuple(sample.labels.values()): sample.value
        for registry in (metrics.registry, metrics.namespace_registry)
        for family in registry.collect()
        for sample in family.samples
        if sample.name == f"sharing_affinity_{name}"
    }
