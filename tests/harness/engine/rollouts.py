"""An engine with workloads. Each test takes the steps of their controllers itself."""

from harness.builders import objects as o
from harness.builders.apps import workload
from harness.builders.rollout_dumps import rolling
from harness.engine.preempting import Preempting
from sharing_affinity.api.names import DELETE_BY_DEVICE_ANNOTATION
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.engine.features.rollouts.stalls import Stalls

BY_DEVICE = {DELETE_BY_DEVICE_ANNOTATION: "true"}
OUTRANKED = "; keep the old pods running: a pending pod of higher priority could take their devices"


def nodes(*names, devices=("eth1",), slots="4"):
    return [
        raw
        for name in names
        for raw in (
            o.node(name),
            o.metadata_slice(pool=name),
            o.device_slice([o.device(one, slots) for one in devices], pool=name),
        )
    ]


def remedies(world, pod="web-new"):
    """Wait for the verdict, on which the operator and `explain` have to agree. Returns its remedies."""
    world.wait(6)
    stall = world.answers[pod].stall
    assert world.engine.explain(("default", pod), world.now).stall == stall
    return stall and stall.advice.split(", or ")


def down(remedy, replicas):
    return f"{remedy} (up to {replicas} replica(s) down)"


def unavailable(number):
    return down(f"set maxUnavailable to {number}", number)


def recreate(replicas):
    return down("use the strategy Recreate", replicas)


def annotate(*deployments):
    names = " and ".join(f"Deployment {name}" for name in deployments)
    first = f"annotate the pods of {names} with {DELETE_BY_DEVICE_ANNOTATION}=true"
    return f"{first}; once they have a deletion cost, "


class WithWorkloads:
    """For a `Preempting` world. A pod's subnet is also its revision."""

    def declare(self, kind, name="web", **spec):
        self.show({**workload(kind, name, "nic", **spec), "metadata": o.meta(name, "default")})
        self.kind = kind

    def replica(self, name, subnet, priority=0, *, node="", annotations=None, revision="", **spec):
        """Start a pod of the workload that its name begins with. Returns its devices."""
        app, revision = name.partition("-")[0], revision or subnet
        owner, labels = f"{self.kind}/{app}", {"controller-revision-hash": revision}
        if self.kind == "Deployment":
            owner, labels = f"ReplicaSet/{app}-{revision}", {"pod-template-hash": revision}
        if node:
            term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
            required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
            spec["affinity"] = {"nodeAffinity": required}
        devices = self.start(name, subnet, priority, owner=owner, labels=labels, **spec)
        if annotations:
            self.change(("default", name), "metadata", annotations=annotations)
        return devices

    def fill(self, subnet, **pods_by_node):
        """Start the pods web-0, web-1 and so on."""
        places = [node for node, count in pods_by_node.items() for _ in range(count)]
        for number, node in enumerate(places):
            assert self.replica(f"web-{number}", subnet, node=node)

    def terminate(self, name, grace=30):
        self.change(("default", name), "metadata", deletionTimestamp=format_time(self.now + grace))
        self.run()


class Rolling(WithWorkloads, Preempting):
    def __init__(self, *raws, mode="off", **options):
        super().__init__(mode, *(raws or nodes("n1")), scoring=True, **options)


def release(names, node_names=("n1",), each=2, slots="16", **new):
    """Each Deployment has pods on each node, and a waiting pod with the subnet b, or that in ``new``."""
    world = Rolling(*nodes(*node_names, slots=slots))
    for name in names:
        world.declare("Deployment", name, replicas=each * len(node_names), strategy=rolling(1, 0))
        for number, node in enumerate(node_names * each):
            assert world.replica(f"{name}-{number}", "a", node=node)
    for name in names:
        assert not world.replica(f"{name}-new", new.get(name, "b"))
    return world


def unjudged(monkeypatch, names):
    """A `release` whose workloads have all been refused, and none has been judged."""
    with monkeypatch.context() as patch:
        patch.setattr(Stalls, "review", lambda *_: None)
        return release(names)


def full(count=1, *, each=4, mode="off", **spec):
    """A Deployment has pods on all devices, and a new pod waits."""
    names = [f"n{number}" for number in range(count)]
    world = Rolling(*nodes(*names), mode=mode)
    world.declare("Deployment", **{"replicas": count * each, "strategy": rolling(1, 0), **spec})
    world.fill("a", **dict.fromkeys(names, each))
    assert not world.replica("web-new", "b")
    return world
