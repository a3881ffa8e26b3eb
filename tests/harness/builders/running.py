"""Dumps of clusters whose GPUs of four shares are in use.

A text has the pods of one GPU, and a letter is a workload. Those in capitals have the tier `online`.
"""

import json
from collections import Counter
from copy import deepcopy

from harness.builders import apps
from harness.builders import objects as o

LABEL = "example.com/tier"
TIER = {"name": "tier", "podLabel": LABEL, "default": "none"}
PREFERRED = TIER | {"preferred": True}
HASH = "5c8d9f7b66"


def name_of(letter):
    return f"{'online' if letter.isupper() else 'offline'}-{letter.lower()}"


def dump(*gpus, per_node=8, policy="Pack", keys=(PREFERRED,), kinds=None, pods=None, specs=None):
    """By workload, ``kinds`` has another kind than Deployment, and ``pods`` and ``specs`` further fields."""
    found = [o.device_class(), o.affinity_driver(keys, allocationPolicy=policy), o.fence_rule()]
    for first in range(0, len(gpus), per_node):
        node, count = f"n{first // per_node}", min(per_node, len(gpus) - first)
        devices = [o.device(f"gpu{number}", "4", fence=False) for number in range(count)]
        found += o.node(node, allocatable={"cpu": "64"}), o.device_slice(devices, pool=node)
    found.append(_stored(apps.template("gpu", o.claim("any")["spec"]), "gpu"))
    makers, numbers = {}, Counter()
    for one, replicas in Counter(one for gpu in gpus for one in gpu).items():
        given = ((of or {}).get(one) for of in (kinds, pods, specs))
        makers[one] = _makers(one, replicas, *given)
        found += makers[one]
    for index, gpu in enumerate(gpus):
        for one in gpu:
            where = f"n{index // per_node}", f"gpu{index % per_node}"
            found += _replica(makers[one][-1], f"{name_of(one)}-{numbers[one]}", *where)
            numbers[one] += 1
    return found


def find(objects, kind, name):
    return next(raw for raw in objects if (raw["kind"], raw["metadata"]["name"]) == (kind, name))


def with_admin_devices(objects, *, with_class=True):
    """Add a device for admin access to each pool, as NVIDIA's driver does, and perhaps a class for it."""
    of_type = f"device.attributes['{o.DRIVER}'].type == '{{}}'".format
    for raw in (raw for raw in objects if raw["kind"] == "ResourceSlice"):
        for device in raw["spec"]["devices"]:
            device["attributes"] = {"type": {"string": "gpu"}}
        raw["spec"]["devices"].append({"name": "admin", "attributes": {"type": {"string": "admin"}}})
    find(objects, "DeviceClass", o.CLASS)["spec"]["selectors"].append(o.cel(of_type("gpu")))
    return [*objects, *[o.device_class("admin", selectors=[o.cel(of_type("admin"))])] * with_class]


def pending(name="late", tier="late", slots="1", count=1, **spec):
    pod = o.pod(name, **spec)
    pod["metadata"]["labels"][LABEL] = tier
    return [pod, o.claim(name, requests=[o.request(slots=slots, count=count)])]


def finish(objects, move):
    """Put the pod on its destination, where it stands for its replacement."""
    name, ((_, pool, device),) = move.pod.meta.name, move.destination.devices
    find(objects, "Pod", name)["spec"]["nodeName"] = move.destination.node
    allocation = find(objects, "ResourceClaim", name)["status"]["allocation"]
    allocation["devices"]["results"][0] |= {"pool": pool, "device": device}
    allocation.pop("nodeSelector", None)


def release(objects, name, node, gpu="gpu0", **fields):
    """Take a pod from its ReplicaSet, as `rebalance` does for a move to a GPU."""
    metadata = find(objects, "Pod", name)["metadata"]
    (replica_set,) = metadata["ownerReferences"]
    siblings = (raw["metadata"] for raw in objects if raw["metadata"].get("ownerReferences") == [replica_set])
    move = {
        "version": 1,
        "replicaSet": replica_set["name"],
        "replicaSetUID": replica_set["uid"],
        "templateHash": metadata["labels"].pop("pod-template-hash"),
        "siblings": " ".join(one["uid"][:8] for one in siblings),
        "node": node,
        "devices": [[o.DRIVER, node, gpu]],
    }
    metadata["labels"]["sharingaffinity.dev/moving"] = "true"
    metadata["annotations"] = {"sharingaffinity.dev/move": json.dumps(move | fields)}
    metadata["ownerReferences"] = find(objects, "ReplicaSet", replica_set["name"])["metadata"][
        "ownerReferences"
    ]


def _stored(raw, name, *owners):
    references = [_reference(owner) for owner in owners]
    return {**deepcopy(raw), "metadata": o.meta(name, "default", ownerReferences=references)}


def _reference(owner):
    named = {field: owner["metadata"][field] for field in ("name", "uid")}
    return {"apiVersion": owner["apiVersion"], "kind": owner["kind"], **named, "controller": True}


def _makers(letter, replicas, kind, pod, spec):
    name, size = name_of(letter), "parallelism" if kind == "Job" else "replicas"
    made = _stored(
        apps.workload(kind or "Deployment", name, "gpu", pod, **{size: replicas}, **spec or {}), name
    )
    made["spec"]["template"]["metadata"]["labels"][LABEL] = name.partition("-")[0]
    if kind:
        return [made]
    replica_set = _stored(made, f"{name}-{HASH}", made) | {"kind": "ReplicaSet"}
    replica_set["spec"].pop("strategy", None)
    for labels in (
        replica_set["spec"]["template"]["metadata"]["labels"],
        replica_set["spec"]["selector"]["matchLabels"],
    ):
        labels["pod-template-hash"] = HASH
    return [made, replica_set]


def _replica(controller, name, node, gpu):
    template = deepcopy(controller["spec"]["template"])
    pod = _stored(
        {"apiVersion": "v1", "kind": "Pod", "spec": template["spec"] | {"nodeName": node}}, name, controller
    )
    pod["metadata"] |= template["metadata"]
    pod["status"] = {
        "phase": "Running",
        "resourceClaimStatuses": [{"name": "nic", "resourceClaimName": name}],
    }
    claim = o.allocated(o.claim(name, uid=f"claim-{name}", ownerReferences=[_reference(pod)]), gpu, pool=node)
    claim["status"]["reservedFor"] = [{"resource": "pods", "name": name, "uid": pod["metadata"]["uid"]}]
    return [pod, claim]
