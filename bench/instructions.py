"""Instructions for a pod with a claim, and for an event of another pod, counted by callgrind.

    python -m bench instructions [--other FOLDER] [--bounds LIMIT] [--single] [--replicas 10]
                                 [--priorities] [--keeps-setting] [--whole] [--nodes 100]
                                 [--label] [--spread] [--other-nodes NODES] [--python PYTHON] [--keep FOLDER]

The events are played: there is no API server, no HTTP and no reporting. Counted are decoding, the memory of
the watch, and the engine. Unlike CPU time, the count does not depend on the load of the machine.

There are 100 nodes, and 20 of them have 8 shared NICs. A pod with a claim has seven events and one decision.
Any other pod has eight events, from its creation to its deletion. All pods have real size, and belong to
six workloads of each sort that the operator has not seen before. Last, the pods with claims start and end:
these three events are counted apart.

The target against `--other` is 1.02, for a pod and for an event. Exit code 1 when a target is missed.

With `--priorities`, the cluster has a PriorityClass. So each claim gets a guard, and has one more event.

With `--bounds`, the driver has accepted values and this lock limit. It is compared with the same events
without bounds, in this checkout or the other. The target is 1.1, also for the decisions alone.

With `--keeps-setting`, a pod has used each NIC before. Three workloads need a setting that NICs still have,
and three need a new one. It is compared with the same events without `keepsSetting`, in this checkout or the
other. The target is 1.1 for a pod. With `--whole`, a pod takes a whole NIC, so no pod joins a lock.

With `--label`, a SharingAffinityDriver declares the keys, and pods have one of three values of a label. It is
compared with the same events without a key for that label, in this checkout or the other. The target is 1.05.

With `--spread`, the driver has `allocationPolicy: Spread`. It is compared with the same events without that
field, in this checkout or the other. The target is 1.15 for a pod.

With `--other-nodes`, only the number of nodes differs between the sides. The target is 1.2 for a decision,
and 1.3 with `--spread`.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from harness.builders import objects, real_pods
from harness.engine.lagging import priority_class

from bench._runs import checkout
from bench.engine import DEVICES, SLOTS, VALUES, claim, device_slice, node_name

Json = dict[str, Any]
ROOT = Path(__file__).parents[1]
NODES, WORKLOADS = 100, 6
TARGETS = {"pod with a claim": 1.02, "event of another pod": 1.02}
DECISION, END = "its decision", "its start and end"
WITH_BOUNDS = dict.fromkeys((*TARGETS, DECISION), 1.1)
WITH_LAST_SETTINGS = {"pod with a claim": 1.1}
WITH_LABEL = {"pod with a claim": 1.05}
WITH_SPREAD = {"pod with a claim": 1.15}
TIER = {"name": "tier", "podLabel": "example.com/tier", "default": "none"}
WITH_OTHER_NODES = {DECISION: 1.2}
MARKS = """#include <valgrind/callgrind.h>
void begin(void) { CALLGRIND_START_INSTRUMENTATION; CALLGRIND_ZERO_STATS; }
void end(void) { CALLGRIND_DUMP_STATS; }
"""
"""Python starts without instrumentation, which is many times faster, and calls these around each step."""


class Setup(NamedTuple):
    """The options of one side."""

    nodes: int = NODES
    replicas: int = 10
    limit: int | None = None
    single: bool = False
    priorities: bool = False
    whole: bool = False
    used_before: bool = False
    """Whether a pod has used each NIC before the counted pods come."""
    keeps_setting: bool = False
    labelled: bool = False
    """Whether pods have the label, and a SharingAffinityDriver has the extractors in place of the slices."""
    label_key: bool = False
    spreads: bool = False


class Count(NamedTuple):
    instructions: dict[str, float]
    nodes: list[str]
    """The nodes that the pods got."""
    warm: int
    cold: int


def main(argv: Sequence[str]) -> int:
    """Run it; 1 when a target is missed, 2 when it cannot run."""
    parser = argparse.ArgumentParser(prog="python -m bench instructions", description=__doc__)
    parser.add_argument("--other", type=checkout, metavar="FOLDER", help="compare with this checkout")
    parser.add_argument("--bounds", type=int, metavar="LIMIT", help="compare with and without bounds")
    parser.add_argument("--priorities", action="store_true", help="give the cluster a PriorityClass")
    parser.add_argument("--single", action="store_true", help="use pods that do not spread")
    parser.add_argument("--keeps-setting", action="store_true", help="compare with and without keepsSetting")
    parser.add_argument("--label", action="store_true", help="compare with and without a podLabel key")
    parser.add_argument("--spread", action="store_true", help="compare allocationPolicy Spread with Pack")
    parser.add_argument("--whole", action="store_true", help="let each pod take a whole NIC")
    parser.add_argument("--nodes", type=int, default=NODES, help="every fifth has NICs (default: 100)")
    parser.add_argument("--other-nodes", type=int, metavar="NODES", help="compare with this many nodes")
    parser.add_argument("--replicas", type=int, default=10, choices=range(1, 101), metavar="1..100")
    parser.add_argument("--python", default=sys.executable, help="run both checkouts with this Python")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="keep the files for callgrind_annotate")
    args = parser.parse_args(argv)
    if any(nodes is not None and nodes < NODES for nodes in (args.nodes, args.other_nodes)):
        parser.error(f"give at least {NODES} nodes")
    if args.label and (args.keeps_setting or args.bounds is not None):
        parser.error("--label cannot be combined with --bounds or --keeps-setting")
    if args.spread and (args.label or args.keeps_setting or args.bounds is not None):
        parser.error("--spread cannot be combined with --bounds, --keeps-setting or --label")
    this, that, targets = sides(args)
    if missing := [program for program in ("valgrind", "cc") if not shutil.which(program)]:
        remedy = "On Debian and Ubuntu, run: apt-get install valgrind gcc libc6-dev"
        print(f"cannot count instructions: {' and '.join(missing)} not found. {remedy}", file=sys.stderr)
        return 2
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        try:
            compiler = ["cc", "-shared", "-fPIC", "-xc", "-", "-o", str(folder / "marks.so")]
            subprocess.run(compiler, input=MARKS, text=True, check=True)
            ours = count(ROOT, "this", folder, args.python, this)
            other = args.other or (ROOT if this != that else None)
            theirs = count(other, "other", folder, args.python, that) if other else None
        except subprocess.CalledProcessError as error:
            print(f"cannot count instructions: {error.cmd[0]} failed, see above", file=sys.stderr)
            return 2
        if args.keep:
            shutil.copytree(folder, args.keep, dirs_exist_ok=True)
    return report(ours, theirs, targets)


def sides(args: argparse.Namespace) -> tuple[Setup, Setup, dict[str, float]]:
    """Return the options of this side and of the other, and the targets for their ratios."""
    keeps = args.keeps_setting
    this = Setup(
        args.nodes, args.replicas, args.bounds, args.single, args.priorities, args.whole, keeps, keeps
    )._replace(labelled=args.label, label_key=args.label, spreads=args.spread)
    if args.other_nodes:
        return (
            this,
            this._replace(nodes=args.other_nodes),
            {DECISION: 1.3} if args.spread else WITH_OTHER_NODES,
        )
    if args.spread:
        return this, this._replace(spreads=False), WITH_SPREAD
    if args.label:
        return this, this._replace(label_key=False), WITH_LABEL
    targets = WITH_BOUNDS if args.bounds is not None else WITH_LAST_SETTINGS if keeps else TARGETS
    return this, this._replace(limit=None, keeps_setting=False), targets


def script(setup: Setup) -> Json:
    """List the events. The first steps are not counted: they compile CEL, and warm up the interpreter."""
    counted = range(1, 1 + WORKLOADS)
    return {
        "warm": [
            [*cluster(setup), *[("ADDED", priority_class())] * setup.priorities],
            *(earlier_pods(setup.nodes) if setup.used_before else ()),
            arrivals(0, setup._replace(replicas=10)),
            lives(100, 10),
        ],
        "pod with a claim": [arrivals(workload, setup) for workload in counted],
        "event of another pod": [lives(100 + workload, setup.replicas) for workload in counted],
    }


def cluster(setup: Setup) -> Iterator[tuple[str, Json]]:
    if (limit := setup.limit) is not None:
        yield (
            "ADDED",
            objects.affinity_driver([], lockLimits={"default": limit}, acceptedValues={"subnet": VALUES}),
        )
    if setup.spreads:
        yield "ADDED", objects.affinity_driver([], allocationPolicy="Spread")
    if setup.labelled:
        yield "ADDED", objects.affinity_driver([objects.SUBNET, *[TIER] * setup.label_key])
    yield "ADDED", objects.device_class()
    for index, name in enumerate(map(node_name, range(setup.nodes))):
        yield "ADDED", objects.node(name, allocatable={"cpu": "64", "memory": "256Gi", "pods": "250"})
        if index % 5 == 0:
            metadata = objects.metadata_slice(pool=name)
            if setup.keeps_setting:
                metadata["spec"]["keepsSetting"] = True
            if not setup.labelled:
                yield "ADDED", metadata
            yield "ADDED", device_slice(name)


def earlier_pods(nodes: int) -> list[list[tuple[str, Json]]]:
    """List two steps: a pod runs on each NIC, and then all end. Of the counted workloads, 1, 3 and 5 find
    their setting on a fifth of the NICs each. Workload 0, which is not counted, finds it on one NIC."""
    left = [VALUES[number] for number in (1, 3, 5, 7, 7)]
    made = []
    for number in range(len(range(0, nodes, 5)) * DEVICES):
        name, node = f"earlier-{number}", node_name(number // DEVICES * 5)
        raw = claim(name, left[number % len(left)] if number else VALUES[0])
        raw = objects.allocated(raw, f"eth{number % DEVICES}", pool=node)
        pod = objects.pod(name, nodeName=node, status={"phase": "Running", "startTime": objects.EPOCH})
        raw["status"]["reservedFor"] = [{"resource": "pods", "name": name, "uid": pod["metadata"]["uid"]}]
        made += [pod, raw]
    return [[(change, raw) for raw in made] for change in ("ADDED", "DELETED")]


def arrivals(workload: int, setup: Setup) -> list[tuple[str, Json]]:
    """List the events of new pods with claims, until kube-scheduler has refused them."""
    events = []
    for index in range(setup.replicas):
        pod = real_pods.created(workload, index, claim=True)
        if setup.single:
            del pod["metadata"]["ownerReferences"]
            pod["spec"].pop("affinity", None)
        if setup.labelled:
            # Pods with equal subnets have equal labels, so both sides can choose the same devices.
            pod["metadata"]["labels"][TIER["podLabel"]] = f"tier-{workload % 3}"
        name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        owner = {"apiVersion": "v1", "kind": "Pod", "name": name, "uid": uid, "controller": True}
        raw = claim(f"{name}-nic", VALUES[workload if setup.used_before else workload % 3])
        if setup.whole:
            request = raw["spec"]["devices"]["requests"][0]
            request["exactly"]["capacity"] = {"requests": {objects.SLOTS: str(SLOTS)}}
        raw["metadata"] |= {
            "annotations": {"resource.kubernetes.io/pod-claim-name": "nic"},
            "ownerReferences": [owner],
        }
        events += [("ADDED", real_pods.managed(raw)), ("ADDED", pod), ("MODIFIED", real_pods.refused(pod))]
    return events


def lives(workload: int, replicas: int) -> list[tuple[str, Json]]:
    nodes = (node_name((7 * workload + index) % NODES) for index in range(replicas))
    return [event for index, node in enumerate(nodes) for event in real_pods.life(workload, index, node)]


def count(code: Path, name: str, folder: Path, python: str, setup: Setup) -> Count:
    """Play the script with the code of one checkout."""
    (folder / "script.json").write_text(json.dumps(script(setup)))
    tool = ["valgrind", "-q", "--tool=callgrind", "--instr-atstart=no"]
    player = [python, "-P", "-B", str(ROOT / "bench/_player.py"), str(folder)]
    done = subprocess.run(
        [*tool, f"--callgrind-out-file={folder / name}", *player],
        env={**os.environ, "PYTHONPATH": str(code / "operator"), "PYTHONHASHSEED": "0"},
        stdout=subprocess.PIPE,
        check=True,
    )
    played = json.loads(done.stdout.splitlines()[-1])
    totals = dict.fromkeys((*TARGETS, DECISION, END), 0)
    for number, what in enumerate(played["dumps"], 1):
        totals[what] += int(re.findall(r"^totals: (\d+)", (folder / f"{name}.{number}").read_text(), re.M)[0])
    pods = WORKLOADS * setup.replicas
    if len(played["nodes"]) != pods:
        raise SystemExit(f"{code} placed {len(played['nodes'])} of {pods} pods")
    if setup.keeps_setting and not (played["warm"] and played["cold"]):
        raise SystemExit(f"{code} made {played['warm']} warm and {played['cold']} cold starts; expected both")
    totals["pod with a claim"] += totals[DECISION]
    units = {"pod with a claim": pods, DECISION: pods, END: pods, "event of another pod": 8 * pods}
    means = {what: totals[what] / unit for what, unit in units.items()}
    return Count(means, played["nodes"], played["warm"], played["cold"])


def report(ours: Count, theirs: Count | None, targets: dict[str, float]) -> int:
    missed = False
    for what in ours.instructions:
        line = f"{what:21} {ours.instructions[what] / 1e6:7.3f} million instructions"
        if theirs is not None:
            ratio = ours.instructions[what] / theirs.instructions[what]
            line += f", other {theirs.instructions[what] / 1e6:7.3f}, ratio {ratio:.3f}"
            if what in targets:
                missed |= ratio > targets[what]
                line += f" (target {targets[what]})"
        print(line)
    if ours.warm or ours.cold:
        print(f"{len(ours.nodes)} pods made {ours.warm} warm and {ours.cold} cold starts")
    if theirs is not None:
        print(f"the checkouts chose {'the same' if ours.nodes == theirs.nodes else 'different'} nodes")
    return int(missed)
