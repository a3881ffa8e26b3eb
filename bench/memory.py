"""The memory of the operator in a large cluster: its peak from the start to the end of the first audit.

The objects (`_population`) are written into the etcd of a control plane of its own, which is many times
faster than two requests for each. The operator reads them from the real API server. At full size, the control
plane needs about 8 GiB.

Target: 400 MiB with 100,000 pods and 20,000 claims. Exit code 1 when it is missed.
"""

import argparse
import base64
import itertools
import json
import os
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import urllib3
from harness.control_plane.operator import Json, Process, eventually, install

from bench._population import population
from bench._runs import checkout, code_of, cpu_seconds, mebibytes, show
from e2e import local, state
from e2e.cluster import Cluster
from sharing_affinity.kube.kinds import CLAIMS

TARGET = 400
PATIENCE = 1800
FOLDERS = {
    "DeviceClass": "deviceclasses",
    "Namespace": "namespaces",
    "Node": "minions",
    "Pod": "pods",
    "ResourceClaim": "resourceclaims",
    "ResourceSlice": "resourceslices",
    "SharingAffinitySlice": "sharingaffinity.dev/sharingaffinityslices",
}
"""Where the API server keeps each kind in etcd."""


def main(argv: Sequence[str]) -> int:
    """Run it; 1 when the target is missed."""
    parser = argparse.ArgumentParser(
        prog="python -m bench memory", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument("--pods", type=int, default=100_000)
    parser.add_argument("--claims", type=int, default=20_000)
    parser.add_argument("--other", type=checkout, metavar="CHECKOUT", help="measure its operator as well")
    args = parser.parse_args(argv)
    if args.nodes < 1 or not 0 <= args.claims <= args.pods:
        parser.error("give at least one node, and a pod for each claim")
    cluster = local.up(local.Options(name=f"bench-{os.getpid()}", nodes=0))
    try:
        kubeconfig = install(cluster)
        # Both would keep all pods too, and the garbage collector would delete them: their owners do not
        # exist.
        cluster.stop("scheduler")
        cluster.stop("controller-manager")
        cluster.kill("apiserver")
        store(cluster, population(args.nodes, args.pods, args.claims))
        cluster.start("apiserver")
        print(f"{count(cluster, '/api/v1/pods')} pods, {count(cluster, CLAIMS.path)} claims", flush=True)
        figures = measure(kubeconfig, None)
        show("operator", figures)
        if args.other:
            show("other", measure(kubeconfig, args.other))
    finally:
        cluster.down()
    print(f"peak {figures['peak MiB']:.0f} MiB (target {TARGET})")
    return int(figures["peak MiB"] > TARGET)


def store(cluster: Cluster, objects: Iterator[Json]) -> None:
    """Write objects into etcd, through its JSON gateway."""
    flags = dict(
        part.split("=", 1) for part in state.load(cluster.folder).commands["apiserver"] if "=" in part
    )
    with urllib3.PoolManager(
        ca_certs=flags["--etcd-cafile"], cert_file=flags["--etcd-certfile"], key_file=flags["--etcd-keyfile"]
    ) as etcd:
        while puts := [_put(raw) for raw in itertools.islice(objects, 100)]:
            answer = etcd.request(
                "POST", f"{flags['--etcd-servers']}/v3/kv/txn", json={"success": puts}, timeout=120
            )
            if answer.status != 200:
                raise RuntimeError(f"etcd refused the objects: {answer.data.decode()}")


def _put(raw: Json) -> Json:
    meta = raw["metadata"]
    key = "/".join(filter(None, ("/registry", FOLDERS[raw["kind"]], meta.get("namespace"), meta["name"])))
    entry = {"key": key, "value": json.dumps(raw, separators=(",", ":"))}
    return {"requestPut": {name: base64.b64encode(text.encode()).decode() for name, text in entry.items()}}


def count(cluster: Cluster, path: str) -> int:
    """Count the objects that the API server serves."""
    page = cluster.request("GET", f"{path}?limit=1")
    return len(page["items"]) + int(page["metadata"].get("remainingItemCount", 0))


def measure(kubeconfig: Path, other: Path | None) -> dict[str, float]:
    flags = ("--log-level", "info", "--audit-interval", "30s", "--strict-audit")
    operator, began = Process(kubeconfig, *flags, wrapper=code_of(other)), time.monotonic()
    try:
        eventually("the operator to allocate", lambda: operator.said('"allocating"'), PATIENCE, operator)
        figures = {
            "start s": time.monotonic() - began,
            "start CPU s": cpu_seconds(operator.process.pid),
            "start peak MiB": mebibytes(operator, "VmHWM"),
        }
        before = operator.metric("audits_total")

        def audited() -> bool:
            time.sleep(1)
            return operator.metric("audits_total") > before

        eventually("an audit", audited, PATIENCE, operator)
        return figures | {"MiB": mebibytes(operator), "peak MiB": mebibytes(operator, "VmHWM")}
    finally:
        operator.stop()
