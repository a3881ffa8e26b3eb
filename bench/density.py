"""How many pods run in tight clusters, as a share of those that run with pure packing.

    python -m bench density [--nodes 50] [--seeds 2]

Each node has two devices with 4, 8 or 16 slots, and there are three zones. Deployments of 2 to 30 replicas,
each with its own value, need all devices if they are packed. They are in five namespaces. Pure packing is
`--clean-reserve=1`. The pods are placed as by `simulate`.

at once:  all Deployments are pending from the start.
in turn:  each comes when the one before is placed.
scaling:  in turn, and then 60 times one of them gets a new size, five minutes apart. A ReplicaSet first
          removes pods that wait, then those on its fullest nodes. The mean of the last 30 steps counts.

The shares are means over the seeds and sizes, with the range. No figure depends on the machine.
"""

import argparse
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import count, product
from random import Random
from statistics import mean
from typing import Any, NamedTuple

from harness.builders import objects
from harness.builders.apps import template, workload

from sharing_affinity.api import parse_pod
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.engine import Applied, Options, Placed, PodKey
from sharing_affinity.nodes.domains import ZONE
from sharing_affinity.simulator import controller_manager, offline, repacking
from sharing_affinity.simulator.files.documents import Document

SLOTS, NAMESPACES, STEPS = (4, 8, 16), 5, 60
PACKING = "--clean-reserve=1"
SETTINGS: dict[str, dict[str, Any]] = {
    PACKING: {"clean_reserve": 1.0},
    "--spread-devices=2": {"spread_devices": 2},
    "default": {},
    "--repack=true": {"repack": True},
    "--spread-devices=0": {"spread_devices": 0},
}
TARGETS = {("default", "at once"): 0.95, ("default", "in turn"): 0.75, ("--repack=true", "scaling"): 0.95}


class Result(NamedTuple):
    pods: float
    zoned: float
    """The share of the running Deployments that are in several zones."""
    moves: int


class Cluster:
    def __init__(self, nodes: int, slots: int, services: int, options: Options) -> None:
        self._zones = {f"node-{n:03}": f"zone-{n % 3}" for n in range(nodes)}
        self._simulation = offline.build(map(Document, self._objects(slots, services)), options)
        self._pods: dict[int, list[PodKey]] = {service: [] for service in range(services)}
        self._serial = count()

    def _objects(self, slots: int, services: int) -> Iterator[dict[str, Any]]:
        yield objects.device_class()
        for name, zone in self._zones.items():
            devices = [objects.device(device, str(slots)) for device in ("eth1", "eth2")]
            yield objects.node(name, {ZONE: zone})
            yield from (objects.metadata_slice(pool=name), objects.device_slice(devices, pool=name))
        for service in range(services):
            raw = template(f"s{service}", objects.claim("any", f"s{service}")["spec"])
            yield {**raw, "metadata": objects.meta(f"s{service}", _namespace(service))}

    def _node(self, key: PodKey) -> str:
        decision = self._simulation.decisions.get(key)
        return decision.node if isinstance(decision, Placed) else ""

    def scale(self, service: int, replicas: int) -> None:
        simulation, pods = self._simulation, self._pods[service]
        app = f"s{service}"
        controller = workload("ReplicaSet", app, app, {"containers": [{"name": "main"}]}, replicas=replicas)
        controller["metadata"] = objects.meta(app, _namespace(service), app)
        simulation.engine.observe(Applied(controller), simulation.now)
        crowds = Counter(map(self._node, pods))
        pods.sort(key=lambda key: (not self._node(key), crowds[self._node(key)]))
        while len(pods) > replicas:
            controller_manager.delete(simulation, simulation.every_pod[pods.pop()])
        while len(pods) < replicas:
            simulation.now += 0.1
            made, name = controller["spec"]["template"], f"{app}-{next(self._serial):05}"
            raw = objects.pod(
                name, namespace=_namespace(service), created=format_time(simulation.now), **made["spec"]
            )
            owner = {
                "apiVersion": "apps/v1",
                "kind": "ReplicaSet",
                "name": app,
                "uid": app,
                "controller": True,
            }
            raw["metadata"] |= {**made["metadata"], "ownerReferences": [owner]}
            pod = controller_manager.admit(simulation, parse_pod(raw), {})
            simulation.engine.take("Pod", pod, simulation.now)
            pods.append(pod.key)

    def run(self) -> Result:
        """Let five minutes pass."""
        offline.settle(self._simulation)
        repacking.play(self._simulation, offline.settle)
        self._simulation.now += 300
        nodes = [found for pods in self._pods.values() if (found := [*filter(None, map(self._node, pods))])]
        zoned = mean(len({self._zones[node] for node in some}) > 1 for some in nodes)
        return Result(sum(map(len, nodes)), zoned, len(self._simulation.moves))


def _namespace(service: int) -> str:
    return f"team-{service % NAMESPACES}"


def play(nodes: int, slots: int, seed: int, options: Options) -> dict[str, Result]:
    random = Random(f"{slots}/{seed}")
    sizes: list[int] = []
    while sum(-(-size // slots) for size in sizes) < 2 * nodes:
        sizes.append(random.randint(2, 30))
    together, apart = (Cluster(nodes, slots, len(sizes), options) for _ in range(2))
    for service, size in enumerate(sizes):
        together.scale(service, size)
        apart.scale(service, size)
        in_turn = apart.run()
    steps = []
    for _ in range(STEPS):
        apart.scale(random.randrange(len(sizes)), random.randint(2, 30))
        steps.append(apart.run())
    scaling = steps[-1]._replace(pods=mean(step.pods for step in steps[STEPS // 2 :]))
    return {"at once": together.run(), "in turn": in_turn, "scaling": scaling}


def main(argv: Sequence[str]) -> int:
    """Print the table. Returns 1 if a target is missed."""
    parser = argparse.ArgumentParser(
        prog="python -m bench density", description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("--nodes", type=int, default=50)
    parser.add_argument("--seeds", type=int, default=2)
    args = parser.parse_args(argv)
    clusters, packed, missed = list(product(SLOTS, range(args.seeds))), [], []
    print(f"{'':20}{'':9}{'pods':>6}{'range':>12}{'in 2 zones':>12}{'moves':>7}")
    for setting, given in SETTINGS.items():
        runs = [play(args.nodes, *cluster, Options(fence_settle=0.0, **given)) for cluster in clusters]
        packed = runs if setting == PACKING else packed
        for way in runs[0]:
            shares = [run[way].pods / pure[way].pods for run, pure in zip(runs, packed, strict=True)]
            zoned, moves = mean(run[way].zoned for run in runs), mean(run[way].moves for run in runs)
            spread = f"{min(shares):.0%}-{max(shares):.0%}"
            print(f"{setting:20}{way:9}{mean(shares):6.0%}{spread:>12}{zoned:12.0%}{moves:7.0f}", flush=True)
            if mean(shares) < TARGETS.get((setting, way), 0):
                missed.append(f"{setting}, {way}")
    print("missed: " + "; ".join(missed) if missed else "all targets met")
    return 1 if missed else 0
