"""Plays a story on the real engine, with the operator's default options."""

from harness.builders import objects as o
from harness.engine.placements import HOST, prefers_pod, spreads
from harness.engine.worlds import World, devices
from harness.growing_clusters.stories import DEFAULT
from sharing_affinity.engine import Placed

_KEYS = {
    "label": [{"name": "tier", "podLabel": "tier", "default": DEFAULT}],
    "config": [o.SUBNET | {"default": DEFAULT}],
}
_OWNERS = {
    "Deployment": ("apps/v1", "ReplicaSet"),
    "StatefulSet": ("apps/v1", "StatefulSet"),
    "Job": ("batch/v1", "Job"),
}
_LONGEST_BACK_OFF = 10.0


def play(story, policy="Spread"):
    """Return for each step the pods that got a GPU, with that GPU, in the order of the decisions."""
    spec = {"allocationPolicy": policy}
    if story.key == "namespace":
        spec["shareWithin"] = "Namespace"
    if story.limit is not None and policy == "Spread":
        spec["maxExtraDevices"] = story.limit
    driver = o.affinity_driver(_KEYS.get(story.key, []), **spec)
    world = World(driver, o.device_class(), *_nodes(story), scoring=True)
    pods, gpus = {pod.name: pod for pod in story.pods}, {gpu[:2]: gpu for gpu in story.gpus}
    record = []
    for step in story.steps:
        for pod in step.end:
            world.release(pod.name, _namespace(story, pod))
        if step.restarts:
            world = world.restarted()
        world.show(*(raw for pod in step.come for raw in _objects(story, pod)))
        record.append([(pods[one.pod[1]], gpus[one.node, *devices(one)]) for one in _settle(world)])
    return record


def _settle(world):
    """Give each pod its turn. Writes and binds come after the decisions of a burst, as in a busy operator."""
    placed = []
    world.now += _LONGEST_BACK_OFF
    while decided := world.engine.work(world.now, world.new_uuid):
        placed += [one.decision for one in decided if isinstance(one.decision, Placed)]
        world.extract()
    for decision in placed:
        world.write(decision)
        raw = world.objects["Pod", *decision.pod]
        status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        world.show(raw | {"spec": raw["spec"] | {"nodeName": decision.node}, "status": status})
    return placed


def _nodes(story):
    for name in dict.fromkeys(gpu.node for gpu in story.gpus):
        here = [gpu for gpu in story.gpus if gpu.node == name]
        yield o.node(name, {"model": "".join(sorted({gpu.model for gpu in here}))})
        listed = [
            o.device(
                gpu.name, str(story.shares[gpu.model]), attributes={story.attribute: {"string": gpu.model}}
            )
            for gpu in here
        ]
        yield o.device_slice(listed, pool=name)


def _namespace(story, pod):
    return pod.workload.value if story.key == "namespace" else "default"


def _objects(story, pod):
    workload, namespace = pod.workload, _namespace(story, pod)
    request = {"slots": str(workload.shares)} if workload.shares > 1 else {}
    spec = o.cpu("50m") | {"priority": workload.priority}
    if workload.selects == "cel":
        attribute = f'device.attributes["{o.DRIVER}"].{story.attribute}'
        request["selectors"] = [o.cel(f'{attribute} == "{workload.model}"')]
    elif workload.selects == "nodeSelector":
        spec["nodeSelector"] = {"model": workload.model}
    if workload.asks == "constraint":
        spec |= spreads(workload.name, HOST, "ScheduleAnyway")
    elif workload.asks == "anti-affinity":
        spec |= prefers_pod(workload.name, "podAntiAffinity")
    if workload.kind == "Job":
        spec["restartPolicy"] = "Never"
    raw, has_value = o.pod(pod.name, namespace=namespace, **spec), workload.value != DEFAULT
    raw["metadata"]["labels"] = {"app": workload.name} | ({"tier": workload.value} if has_value else {})
    if workload.kind in _OWNERS:
        owner = dict(zip(("apiVersion", "kind"), _OWNERS[workload.kind], strict=True))
        owner |= {"name": workload.name, "uid": workload.name, "controller": True}
        raw["metadata"]["ownerReferences"] = [owner]
    subnet = workload.value if story.key == "config" and has_value else None
    return o.claim(pod.name, subnet, requests=[o.request(**request)], namespace=namespace), raw
