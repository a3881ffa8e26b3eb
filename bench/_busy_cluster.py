"""A cluster that uses every feature, as files for `_scale_player`.

Each node has 30 pods of real size, and a tenth of the pods has a claim. Every fifth node has 8 devices of an
adopted driver, and belongs to a node group. All devices are locked, and have room for more holders.
"""

import itertools
import json
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from random import Random
from typing import Any

from harness.builders import objects, real_pods
from harness.engine.node_groups import node_group

from bench._population import SIZES, _give_claim
from bench.engine import DEVICES, VALUES, ZONE, claim, device_slice, node_name
from sharing_affinity.api import fence_of, names
from sharing_affinity.api.sharing.placeholders import GROUP_LABEL, KEEP, ROLE_LABEL, Placeholders

Json = dict[str, Any]
PODS, REPLICAS, TENANTS, PAGE = 30, 15, 10, 500
VERSION = 10**9
"""The resourceVersion of all lists."""
_SINGLE = ("ReplicaSet", "ResourceClaimTemplate", names.DRIVER_KIND, names.NODE_GROUP_KIND)
_INDEX, _NODE = 99999, "@node@"
_dump = json.JSONEncoder(separators=(",", ":")).encode


def write(folder: Path, nodes: int) -> None:
    """Write the pages of each list, the objects that are read one by one, and the later events."""
    waiting: dict[str, list[str]] = defaultdict(list)
    pages: dict[str, int] = defaultdict(int)

    def flush(kind: str, *, more: bool) -> None:
        number, pages[kind] = pages[kind], pages[kind] + 1
        meta = {"resourceVersion": str(VERSION), "continue": str(number + 1) if more else ""}
        items = ",".join(waiting.pop(kind))
        (folder / f"{kind}.{number}").write_text(f'{{"metadata":{_dump(meta)},"items":[{items}]}}')

    for one in itertools.chain(_setting(nodes), _holders(nodes), _others(nodes)):
        kind, text = ("Pod", one) if isinstance(one, str) else (one["kind"], _dump(one))
        if len(waiting[kind]) == PAGE:
            flush(kind, more=True)
        waiting[kind].append(text)
        if not isinstance(one, str) and kind in _SINGLE:
            meta = one["metadata"]
            (folder / f"{kind}.{meta.get('namespace', '')}.{meta['name']}").write_text(text)
    for kind in tuple(waiting):
        flush(kind, more=False)
    for name, events in _events(nodes).items():
        (folder / name).write_text("".join(f"{_dump({'type': t, 'object': raw})}\n" for t, raw in events))


def _object(kind: str, name: str, namespace: str = "", **body: Any) -> Json:
    return {"kind": kind, "metadata": objects.meta(name, namespace), **body}


def _setting(nodes: int) -> Iterator[Json]:
    converting = objects.device_class(extendedResourceName="example.com/nic")
    converting["metadata"]["labels"] = {f"{names.GROUP}/extended-resources": "convert"}
    yield converting
    extractors = objects.metadata_slice()["spec"]["sharingAffinity"]
    spec = {"sharingAffinity": extractors, "shareWithin": "Namespace"}
    driver = _object(names.DRIVER_KIND, objects.DRIVER, spec=spec)
    driver["metadata"]["generation"] = 1
    rule = fence_of(objects.DRIVER, driver["metadata"]["uid"])
    rule["metadata"] = objects.meta(rule["metadata"]["name"]) | rule["metadata"]
    rule["spec"]["taint"]["timeAdded"] = objects.EPOCH
    yield from (driver, rule, node_group(nodeSelector={"pool": "nics"}, maxNodes=nodes // 5 + 10))
    for namespace in (f"team-{number}" for number in range(max(TENANTS, nodes // 10))):
        yield _object("Namespace", namespace)
    for tenant, value in itertools.product(range(TENANTS), VALUES):
        template = {"spec": claim(value, value)["spec"]}
        yield _object("ResourceClaimTemplate", value, f"team-{tenant}", spec=template)
    images = [{"names": [f"registry.example.com/i{n}@sha256:{'5' * 64}"], "sizeBytes": n} for n in range(40)]
    for index, name in enumerate(map(node_name, range(nodes))):
        labels = {ZONE: f"zone-{index % 3}", "pool": "plain" if index % 5 else "nics"}
        labels |= {f"example.com/label-{n}": f"value-{n}" for n in range(20)}
        node = objects.node(name, labels, allocatable={"cpu": "64", "memory": "256Gi", "pods": "250"})
        node["status"]["images"] = images
        yield real_pods.managed(node)
        disks = {"name": "disk.example.com", "nodeID": name, "allocatable": {"count": 25}}
        yield _object("CSINode", name, spec={"drivers": [disks]})
        if index % 5 == 0:
            yield device_slice(name, fence=False)
            pause = {"nodeName": name, "priority": -1, "containers": [{"name": "pause"}]}
            keep = _object("Pod", f"nics-keep-{name}", Placeholders().namespace, spec=pause)
            keep["metadata"]["labels"] = {GROUP_LABEL: "nics", ROLE_LABEL: KEEP}
            yield keep


def _replicas(workload: int, namespace: str, nodes: Iterable[str], *, disks: bool = False) -> Iterator[str]:
    """Yield running pods as text. To fill in a form is many times faster than to build each pod."""
    pod = real_pods.started(real_pods.bound(real_pods.created(workload, _INDEX), _NODE))
    pod["metadata"]["namespace"] = namespace
    if disks:
        source = {"claimName": f"data-{workload}-{_INDEX}"}
        pod["spec"]["volumes"].append({"name": "data", "persistentVolumeClaim": source})
    form = _dump(pod)
    return (form.replace(str(_INDEX), f"{n:05}").replace(_NODE, node) for n, node in enumerate(nodes))


def _spans(nodes: int) -> list[tuple[int, list[str]]]:
    """For each workload with claims, the number of its device, and up to 8 nodes."""
    equipped = [node_name(index) for index in range(0, nodes, 5)]
    return [(device, equipped[at : at + 8]) for device in range(DEVICES) for at in range(0, len(equipped), 8)]


def _holders(nodes: int) -> Iterator[Json]:
    chance = Random(5981)
    for workload, (device, own) in enumerate(_spans(nodes)):
        namespace = f"team-{workload % TENANTS}"
        pods = list(map(json.loads, _replicas(workload, namespace, (own * REPLICAS)[:REPLICAS])))
        for pod in pods:
            yield _give_claim(pod, device, chance)
            yield pod
        meta, spec = pods[0]["metadata"], {k: v for k, v in pods[0]["spec"].items() if k != "nodeName"}
        template = {"metadata": {"labels": meta["labels"]}, "spec": spec}
        owner, counts = meta["ownerReferences"][0], ("replicas", "readyReplicas", "availableReplicas")
        yield {
            "kind": "ReplicaSet",
            "metadata": objects.meta(owner["name"], namespace, owner["uid"], generation=1),
            "spec": {"replicas": REPLICAS, "selector": {"matchLabels": meta["labels"]}, "template": template},
            "status": {"observedGeneration": 1, **dict.fromkeys(counts, REPLICAS)},
        }


def _others(nodes: int) -> Iterator[Json | str]:
    """Each workload has a Service, every fourth a budget, and every tenth a volume for each pod."""
    chance, places = Random(5981), itertools.cycle(map(node_name, range(nodes)))
    left, workloads = PODS * nodes - REPLICAS * len(_spans(nodes)) - nodes // 5, itertools.count(nodes)
    while left > 0:
        workload, where = next(workloads), list(itertools.islice(places, min(left, chance.choice(SIZES))))
        app, namespace = f"application-{workload}", f"team-{chance.randrange(max(TENANTS, nodes // 10))}"
        left, selector = left - len(where), {"app.kubernetes.io/name": app}
        yield from _replicas(workload, namespace, where, disks=workload % 10 == 0)
        yield _object("Service", app, namespace, spec={"selector": selector})
        if workload % 4 == 0:
            spec, status = {"selector": {"matchLabels": selector}}, {"disruptionsAllowed": 1}
            yield _object("PodDisruptionBudget", app, namespace, spec=spec, status=status)
        for index, node in enumerate(where if workload % 10 == 0 else ()):
            yield from _volume(namespace, f"data-{workload}-{index:05}", node)


def _volume(namespace: str, name: str, node: str) -> Iterator[Json]:
    common, bound = {"accessModes": ["ReadWriteOnce"], "storageClassName": "disks"}, {"phase": "Bound"}
    spec: Json = {**common, "resources": {"requests": {"storage": "10Gi"}}, "volumeName": name}
    wanted = _object("PersistentVolumeClaim", name, namespace, spec=spec, status=bound)
    wanted["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
    yield wanted
    spec = {**common, "capacity": {"storage": "10Gi"}, "claimRef": {"namespace": namespace, "name": name}}
    spec["csi"] = {"driver": "disk.example.com", "volumeHandle": name}
    yield _object("PersistentVolume", name, spec=spec, status=bound)
    spec = {"attacher": "disk.example.com", "nodeName": node, "source": {"persistentVolumeName": name}}
    yield _object("VolumeAttachment", name, spec=spec, status={"attached": True})


def _arrival(workload: int, index: int, value: str = VALUES[0], priority: int = 0) -> list[tuple[str, Json]]:
    pod = real_pods.created(90_000 + workload, index, claim=True)
    pod["spec"]["priority"] = priority
    meta = pod["metadata"]
    raw = claim(f"{meta['name']}-nic", value)
    owner = {"apiVersion": "v1", "kind": "Pod", "name": meta["name"], "uid": meta["uid"], "controller": True}
    raw["metadata"] |= {"annotations": {names.POD_CLAIM_ANNOTATION: "nic"}, "ownerReferences": [owner]}
    meta["namespace"] = raw["metadata"]["namespace"] = "team-0"
    return [("ADDED", raw), ("ADDED", real_pods.refused(pod))]


def _events(nodes: int) -> dict[str, list[tuple[str, Json]]]:
    """One pod for 50 nodes waits for a setting that no device has, and half of these may evict."""
    lives = (real_pods.life(80_000 + n // 10, n % 10, node_name(7 * n % nodes)) for n in range(nodes // 25))

    def waiters(workload: int) -> list[tuple[str, Json]]:
        arrivals = (_arrival(workload + n // 5, n, f"rare-{n // 5}", n % 2) for n in range(nodes // 50))
        return [event for arrival in arrivals for event in arrival]

    return {
        "first": _arrival(0, 0),
        "churn": [event for life in lives for event in life],
        "waiters": waiters(100),
        "later-waiters": waiters(100 + nodes // 50),
        "arrivals": [event for n in range(40) for event in _arrival(1 + n // 10, n)],
    }
