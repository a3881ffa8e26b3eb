"""How the CPU time and memory of commands grow with a cluster.

    python -m bench commands [--devices 1000 10000] [--rounds 2]
    python -m bench commands --dumps [--nodes 100 1000] [--other FOLDER] [--only locks ...] [--served]

Without --dumps, `locks` and `doctor` read a cluster.
Each size gets a control plane. A node has 8 devices, and four pods on two of them; one is mixed.
`locks` runs before the installation. Then the operator adopts the driver, and both commands run. They print
to a terminal of 80 columns, and the least of the rounds counts.

Target: no figure grows by more than the devices do. The start of a command would hide a faster growth. So
"per device" leaves out the figure for one node, and may be at most 1.5. Exit code 1 when a target is missed.

With --dumps, five commands read the dumps of `bench rebalance`, and no control plane starts. `preflight -f`
gets the objects from a stand-in for the API server, and with --served all commands do.

Targets: ten times the nodes take at most 12 times the CPU time and memory. Against --other, the large dump
and a dump of one node take at most 1.1 times the CPU time, which allows for noise.
"""

import argparse
import os
import uuid
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness.builders import objects
from harness.control_plane.operator import install, running

from bench import _command_runs, _dumps
from bench._runs import checkout
from bench.engine import CONTAINERS, DEVICES, claim, device_slice
from e2e import local, recipe
from e2e.cluster import Cluster

TIER = "example.com/tier"
LOCKS = ("locks", "--driver", objects.DRIVER, "-L", TIER)
PER_DEVICE = 1.5
CLAIMS = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"
PODS = "/api/v1/namespaces/default/pods"


def add_node(cluster: Cluster, number: int) -> None:
    cluster.add_node(node := f"gke-production-a100-pool-5f2c91d7-{number:05}")
    pool = {"metadata": {"name": node}, "spec": device_slice(node, fence=False)["spec"]}
    cluster.request("POST", "/apis/resource.k8s.io/v1/resourceslices", pool)
    for index, tier in enumerate(("online", "online", "online", "offline")):
        name = f"{tier}-{number}-{index}"
        held = objects.allocated(claim(name, "A"), f"eth{index // 2}", pool=node, share=str(uuid.uuid4()))
        entry = {"name": "nic", "resourceClaimName": name}
        containers = [{**one, "image": "none"} for one in CONTAINERS]
        spec = {"nodeName": node, "containers": containers, "resourceClaims": [entry]}
        stored = cluster.request("POST", CLAIMS, {"metadata": {"name": name}, "spec": held["spec"]})
        pod = cluster.request(
            "POST", PODS, {"metadata": {"name": name, "labels": {TIER: tier}}, "spec": spec}
        )
        cluster.request(
            "PUT", f"{PODS}/{name}/status", pod | {"status": pod["status"] | {"phase": "Running"}}
        )
        held["status"]["reservedFor"] = [{"resource": "pods", "name": name, "uid": pod["metadata"]["uid"]}]
        cluster.request("PUT", f"{CLAIMS}/{name}/status", stored | {"status": held["status"]})


def measure(cluster: Cluster, argv: Sequence[str], expected: str) -> tuple[float, float]:
    """Return CPU seconds and MiB of one run. ``expected`` shows that the command has seen all devices."""
    return _command_runs.measure([*argv, f"--kubeconfig={cluster.kubeconfig}"], expected)


def figures(nodes: int, rounds: int) -> dict[str, float]:
    cluster, found = local.up(local.Options(name=f"bench-{os.getpid()}-{nodes}", nodes=0)), {}

    def note(title: str, argv: Sequence[str], expected: str) -> None:
        runs = [measure(cluster, argv, expected) for _ in range(rounds)]
        found[f"{title}, CPU s"], found[f"{title}, MiB"] = map(min, zip(*runs, strict=True))

    try:
        local.wait_usable(cluster, "default")
        for component in "scheduler", "controller-manager":  # they would only slow the filling down
            cluster.stop(component)
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(partial(add_node, cluster), range(nodes)))
        sums = f"{2 * nodes} shared, {nodes} mixed."
        note("locks before", LOCKS, sums)
        with running(install(cluster), "--fence-settle=0"):
            driver = objects.affinity_driver([{"name": "tier", "podLabel": TIER}])
            for raw in objects.device_class(), driver:
                cluster.apply(raw | {"metadata": {"name": raw["metadata"]["name"]}})
            cluster.kubectl("wait", "--for=condition=Ready", "sad", "--all", "--timeout=5m", timeout=310)
            note("locks", LOCKS, sums)
            note("doctor", ["doctor"], f"{nodes * DEVICES} devices")
    finally:
        cluster.down()
    return found


def main(argv: Sequence[str]) -> int:
    """Print the table. Returns 1 if a target is missed."""
    parser = argparse.ArgumentParser(
        prog="python -m bench commands", description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("--devices", type=int, nargs=2, default=(1000, 10_000), metavar=("FEW", "MANY"))
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--dumps", action="store_true", help="read dumps instead of a control plane")
    parser.add_argument("--nodes", type=int, nargs=2, default=(100, 1000), metavar=("FEW", "MANY"))
    parser.add_argument("--other", type=checkout, metavar="FOLDER", help="compare with this checkout")
    parser.add_argument("--only", nargs="+", choices=_dumps.COMMANDS, default=_dumps.COMMANDS)
    parser.add_argument("--served", action="store_true", help="list the dumps from a stand-in for a server")
    args = parser.parse_args(argv)
    if args.dumps:
        if not 1 < args.nodes[0] < args.nodes[1] or args.rounds < 1:
            parser.error("needs one round, at least two nodes, and then more")
        return _verdict(_dumps.compare(args))
    if args.other or args.served:
        parser.error("--other and --served need --dumps")
    few, many = (devices // DEVICES for devices in args.devices)
    if not 1 < few < many or args.rounds < 1:
        parser.error(f"needs one round, at least {2 * DEVICES} devices, and then {DEVICES} more")
    os.environ.pop(recipe.OPTIMISED, None)  # no server is measured, so the build for tests is enough
    results, missed = [figures(nodes, args.rounds) for nodes in (1, few, many)], []
    print(f"{'devices':20}{DEVICES:8}{few * DEVICES:8}{many * DEVICES:8}  growth  per device")
    for title in results[0]:
        base, small, large = (result[title] for result in results)
        each = (large - base) / (many - 1) / (max(small - base, 0.01) / (few - 1))
        print(f"{title:20}{base:8.2f}{small:8.2f}{large:8.2f}{large / small:8.2f}{each:12.2f}")
        if large / small > many / few or each > PER_DEVICE:
            missed.append(title)
    return _verdict(missed)


def _verdict(missed: Sequence[str]) -> int:
    print("missed: " + "; ".join(missed) if missed else "all targets met")
    return 1 if missed else 0
