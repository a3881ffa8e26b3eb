"""Draws a cluster with running and pending pods, and lets an engine place the pending ones."""

from dataclasses import dataclass, field, replace
from random import Random

from harness.builders import objects as o
from harness.engine.node_groups import POOL, node_group
from harness.engine.worlds import World, devices
from sharing_affinity.engine import Placed

SHARES = 4
DEFAULT = "none"
KEYS = {
    "no key": [],
    "label": [{"name": "tier", "podLabel": "tier", "default": DEFAULT}],
    "config": [o.SUBNET | {"default": DEFAULT}],
    "namespace": [],
}
MARK = {"key": "DeletionCandidateOfClusterAutoscaler", "effect": "PreferNoSchedule"}


@dataclass(frozen=True)
class Gpu:
    """``parts`` are the halves of a card that the device takes."""

    node: str
    name: str
    model: str
    card: int
    parts: str = "ab"

    def overlaps(self, other):
        return other != self and (self.node, self.card) == (other.node, other.card) and self.shares(other)

    def shares(self, other):
        return bool({*self.parts} & {*other.parts})


@dataclass(frozen=True)
class Pod:
    app: str
    number: int
    gpus: int
    shares: int
    value: str
    model: str
    is_job: bool
    priority: int = 0
    cpu: int = 1

    @property
    def name(self):
        return f"{self.app}-{self.number}"

    def accepts(self, gpu):
        return gpu.model == self.model if self.model else gpu.model != "half"


@dataclass
class Cluster:
    """``cpus`` is by node. ``marked`` are the nodes that an autoscaler wants to remove."""

    key: str
    reserve: float
    has_group: bool
    extra_percent: int = 25
    cpus: dict[str, int] = field(default_factory=dict)
    marked: set[str] = field(default_factory=set)
    gpus: list[Gpu] = field(default_factory=list)
    running: dict[Pod, list[Gpu]] = field(default_factory=dict)
    pending: list[Pod] = field(default_factory=list)

    def holders(self, gpu):
        return [pod for pod, held in self.running.items() if gpu in held]

    def is_idle(self, gpu):
        return not any(one == gpu or one.overlaps(gpu) for held in self.running.values() for one in held)

    def has_room(self, gpu, pod):
        if not (holders := self.holders(gpu)):
            return pod.accepts(gpu) and self.is_idle(gpu)
        fits = sum(one.shares for one in holders) + pod.shares <= SHARES
        return pod.accepts(gpu) and fits and (self.key == "no key" or holders[0].value == pod.value)

    def room_on(self, node, pod):
        """List the GPUs of a node that a pod could get, if it fits there."""
        used = sum(one.cpu for one, held in self.running.items() if held[0].node == node)
        found = [gpu for gpu in self.gpus if gpu.node == node and self.has_room(gpu, pod)]
        return found if len(found) >= pod.gpus and used + pod.cpu <= self.cpus[node] else []

    def with_pods(self, running):
        return replace(self, running=running)


def draw(seed):
    random = Random(seed)
    cluster = Cluster(random.choice([*KEYS]), random.choice([0.5, 0.5, 0.5, 0]), random.random() < 0.4)
    models, is_cpu_scarce = random.choice(["A", "A", "AB", "AM", "M"]), random.random() < 0.2
    for node in (f"n{number:02}" for number in range(random.choice([1, 2, 3, random.randint(1, 12)]))):
        model, cards = random.choice(models), random.choice([1, 1, 2, 4, 8])
        cluster.cpus[node] = cards * (3 if is_cpu_scarce else 32)
        if cluster.has_group and random.random() < 0.1:
            cluster.marked.add(node)
        for card in range(cards):
            cluster.gpus.append(Gpu(node, f"gpu-{card}", model, card))
            cluster.gpus += [Gpu(node, f"gpu-{card}-{p}", "half", card, p) for p in "ab" if model == "M"]
    values = random.choice([[DEFAULT], [DEFAULT, "a"], [DEFAULT, "a", "b", "c"]])
    choices = ["", "", *sorted({gpu.model for gpu in cluster.gpus} | {gpu.model for gpu in cluster.gpus})]

    def workload(app, replicas, priority=0):
        sizes = random.choice([1, 1, 1, 2, random.randint(1, 8)]), random.choice([1, 1, 1, 2, 4])
        kind = random.choice(values), random.choice(choices), random.random() < 0.4
        cpu = random.choice([1, 1, 2])
        return [Pod(app, number, *sizes, *kind, priority, cpu) for number in range(replicas)]

    for number in range(random.randint(0, len(cluster.gpus))):
        (pod,) = workload(f"old{number}", 1)
        if room := cluster.room_on(random.choice([*cluster.cpus]), pod):
            cluster.running[pod] = random.sample(room, pod.gpus)
    priorities = random.choice([[0], [0], [0, 10]])
    for number in range(random.randint(1, 4)):
        cluster.pending += workload(f"new{number}", random.randint(1, 5), random.choice(priorities))
    cluster.extra_percent = random.choice([25, 25, 50, 100])
    return cluster


def place(cluster, pending, policy):
    """Return the pods that get GPUs, in the order of the decisions."""
    within = {"shareWithin": "Namespace"} if cluster.key == "namespace" else {}
    extra = f"{cluster.extra_percent}%"
    driver = o.affinity_driver(KEYS[cluster.key], allocationPolicy=policy, maxExtraDevices=extra, **within)
    world = World(driver, o.device_class(), scoring=True, clean_reserve=cluster.reserve)
    world.show(*[node_group()] * cluster.has_group, *(raw for n in cluster.cpus for raw in _node(cluster, n)))
    world.show(*(raw for pod, held in cluster.running.items() for raw in _pod(cluster, pod, held)))
    world.show(*(raw for pod in pending for raw in _pod(cluster, pod)))
    pods, gpus, placed = {pod.name: pod for pod in pending}, {(g.node, g.name): g for g in cluster.gpus}, {}
    for decided in world.engine.run_until_settled(world.now, world.new_uuid):
        if isinstance(decision := decided.decision, Placed):
            placed[pods[decided.pod[1]]] = [gpus[decision.node, name] for name in devices(decision)]
    return placed


def _node(cluster, name):
    listed, counters = [], {}
    for gpu in (gpu for gpu in cluster.gpus if gpu.node == name):
        listed.append(o.device(gpu.name, str(SHARES), attributes={"model": {"string": gpu.model}}))
        if gpu.model in ("M", "half"):
            use = {"counterSet": f"card-{gpu.card}", "counters": {part: {"value": "1"} for part in gpu.parts}}
            listed[-1]["consumesCounters"] = [use]
            counters.setdefault(gpu.card, {"name": use["counterSet"], "counters": use["counters"]})
    taints = [MARK] * (name in cluster.marked)
    yield o.node(name, POOL, allocatable={"cpu": str(cluster.cpus[name])}, taints=taints)
    yield o.device_slice(listed, pool=name, count=1 + bool(counters))
    if counters:
        yield o.device_slice(name=f"{name}-counters", pool=name, count=2, sharedCounters=[*counters.values()])


def _pod(cluster, pod, held=()):
    namespace = pod.value if cluster.key == "namespace" else "default"
    selector = f'== "{pod.model}"' if pod.model else '!= "half"'
    selectors = [o.cel(f'device.attributes["{o.DRIVER}"].model {selector}')]
    request = o.request(slots=str(pod.shares), count=pod.gpus, selectors=selectors)
    subnet = pod.value if cluster.key == "config" and pod.value != DEFAULT else None
    claim = o.claim(pod.name, subnet, requests=[request], namespace=namespace)
    spec = o.cpu(str(pod.cpu)) | {"priority": pod.priority, "preemptionPolicy": "Never"}
    raw = o.pod(pod.name, namespace=namespace, restartPolicy="Never" if pod.is_job else "Always", **spec)
    api, kind = ("batch/v1", "Job") if pod.is_job else ("apps/v1", "ReplicaSet")
    owner = {"apiVersion": api, "kind": kind, "name": pod.app, "uid": pod.app, "controller": True}
    raw["metadata"] |= {"labels": {"app": pod.app, "tier": pod.value}, "ownerReferences": [owner]}
    if held:
        claim = o.allocated(claim, pool=held[0].node, slots=str(pod.shares), requests=["nic"] * len(held))
        for result, gpu in zip(claim["status"]["allocation"]["devices"]["results"], held, strict=True):
            result["device"] = gpu.name
        claim["status"]["reservedFor"] = [
            {"resource": "pods", "name": pod.name, "uid": raw["metadata"]["uid"]}
        ]
        raw["spec"]["nodeName"], raw["status"] = held[0].node, {"phase": "Running"}
    return claim, raw
