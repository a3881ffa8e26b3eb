"""What gets in the way of a node group: drains, dead machines, admission, local storage and hopeless pods."""

from dataclasses import dataclass

from harness.builders import objects as o
from harness.builders import volumes as v
from harness.closed_loop.cluster import Cluster
from harness.closed_loop.judge import Scene
from harness.closed_loop.workloads import AGENT, Ask, Want
from sharing_affinity.api.dra.cordons import DeviceName, cordon_of

LOCAL = "local"
"""A StorageClass with a capacity on each node. Each pod whose name begins with this has a volume of it."""
UNREACHABLE = [{"key": "node.kubernetes.io/unreachable", "effect": e} for e in ("NoSchedule", "NoExecute")]


def draw_workload(random, app):
    """Return an `Ask`, and the number of its pods."""
    wants = (Want(random.choice("abcdef")),)
    return random.choice(
        (
            (Ask(app, wants, zone=f"typo-{app}", priority=random.choice((0, 1000))), 1),
            (Ask(app, wants, avoids=AGENT.app), 2),
            (Ask(app, wants, priority=-100), 3),
            (Ask(app, wants, gang=2, volume="data", controller=""), 2),
            (Ask(app, wants, cpu=5, gang=5, controller=""), 5),
            (Ask(f"{LOCAL}-{app}", wants, cpu=3), 3),
            (Ask(app, cpu=7, preempts=False), 2),
        )
    )


@dataclass(frozen=True)
class _Scene(Scene):
    dead: frozenset[str] = frozenset()

    def has_room(self, pod, node, **rules):
        return node not in self.dead and super().has_room(pod, node, **rules)


class Troubled(Cluster):
    """With ``limit_range``, admission raises the memory of each placeholder to a minimum."""

    def __init__(self, *args, autoscaler="Karpenter", limit_range=False, **options):
        self.limit_range = limit_range
        super().__init__(*args, **options)
        self.use(autoscaler)
        self.show(v.storage_class(LOCAL, v.CSI), v.csi_driver(storageCapacity=True))

    def drain(self, node):
        """Do what `drain device` does, for all devices of a node."""
        self.log.append(("drain", node))
        self.drained.add(node)
        for device in self.machine.units:
            cordon = cordon_of(DeviceName(o.DRIVER, node, device), "resource.k8s.io/v1")
            self.show({**cordon, "metadata": o.meta(cordon["metadata"]["name"])})
        for pod in self.scene().holders(node, self.machine.units):
            self.delete(pod)

    def kill(self, node):
        """The machine hangs. Its pods are deleted, and never end."""
        self.log.append(("kill", node))
        self.dead.add(node)
        self.show({**self.objects["Node", "", node], "spec": {"taints": UNREACHABLE}})
        for pod in [pod for pod, ask in self.asks_of.items() if self.node_of(pod) == node and ask != AGENT]:
            self.delete(pod)
            self.ends_at[pod] = float("inf")

    def deploy(self, ask, replicas=1):
        """The model's kube-scheduler does not preempt for a gang, and expendable pods would invite that."""
        return super().deploy(ask._replace(preempts=False) if ask.gang else ask, replicas)

    def admit(self, pod):
        if self.limit_range:
            pod["spec"]["containers"][0]["resources"].setdefault("requests", {})["memory"] = "16Mi"
        return pod

    def scene(self, priority=0):
        return _Scene(**vars(super().scene(priority)), dead=frozenset(self.dead))

    def add_node(self, zone="a"):
        node = super().add_node(zone)
        self.show({**v.capacity(node, 100, LOCAL), "metadata": o.meta(f"{LOCAL}-{node}", "default")})
        return node

    def remove_node(self, name):
        super().remove_node(name)
        self.gone("CSIStorageCapacity", f"{LOCAL}-{name}", "default")

    def show(self, *raws):
        """Give new pods their local volume."""
        for raw in raws:
            name = raw["metadata"]["name"]
            if raw["kind"] == "Pod" and name.startswith(LOCAL) and not raw["spec"]["volumes"]:
                raw["spec"]["volumes"] = v.mounts(name)
                super().show(v.claim(name))
        return super().show(*raws)
