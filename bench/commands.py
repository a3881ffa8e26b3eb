"""How the CPU time and memory of `locks` and `doctor` grow with the devices of a cluster.

    python -m bench commands [--devices 1000 10000] [--rounds 2]

Each size gets a control plane. A node has 8 devices, and four pods on two of them; one is mixed.
`locks` runs before the installation. Then the operator adopts the driver, and both commands run. They print
to a terminal of 80 columns, and the least of the rounds counts.

Target: no figure grows by more than the devices do. The start of a command would hide a faster growth. So
"per device" leaves out the figure for one node, and may be at most 1.5. Exit code 1 when a target is missed.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import uuid
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness.builders import objects
from harness.control_plane.operator import install, running

from bench.engine import CONTAINERS, DEVICES, claim, device_slice
from e2e import local, recipe
from e2e.cluster import Cluster

TIER = "example.com/tier"
LOCKS = ("locks", "--driver", objects.DRIVER, "-L", TIER)
PER_DEVICE = 1.5
CLAIMS = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"
PODS = "/api/v1/namespaces/default/pods"
# A child's ru_maxrss starts at the memory of its parent, so the child reads its own peak.
PROGRAM = """
import pathlib, sys, time
from sharing_affinity.cli import main
sys.stdout.isatty = lambda: True
code = main()
peak = pathlib.Path("/proc/self/status").read_text().split("VmHWM:")[1].split()[0]
print("measured", code, time.process_time(), int(peak) / 1024)
"""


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
    command = [sys.executable, "-c", PROGRAM, *argv, f"--kubeconfig={cluster.kubeconfig}"]
    done = subprocess.run(command, env=os.environ | {"COLUMNS": "80"}, capture_output=True, text=True)
    words = done.stdout.split()
    if words[-4:-2] not in (["measured", "0"], ["measured", "1"]) or expected not in " ".join(words):
        raise SystemExit(f'{argv[0]} does not say "{expected}":\n{done.stdout[-4000:]}{done.stderr}')
    return float(words[-2]), float(words[-1])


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
    args = parser.parse_args(argv)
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
    print("missed: " + "; ".join(missed) if missed else "all targets met")
    return 1 if missed else 0
