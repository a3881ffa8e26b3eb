"""How well the operator does on Alibaba's GPU traces, beside published policies and kube-scheduler.

    python -m bench trace [EXPERIMENT ...] --data DIR [--seeds 101 102] [--every 8] [--only CASE ...]

DIR has the files of data/csv in https://github.com/hkust-adsl/kubernetes-scheduler-simulator, which belong to
Weng et al., "Beware of Fragmentation", USENIX ATC 2023. FGD is the best policy of that paper.

Shuffled pods arrive until they ask for 130 % of the GPUs. A refused pod does not come back. All policies get
the same input, and each answer is checked. Figures are means over the seeds. Refusals are those of pods with
8 GPUs, up to a load of 90 %.

cases:      three lists of GPU pods, and three ways to assign settings to pods; a quarter of the nodes.
paper:      the paper's experiment: all nodes, and each policy also places the pods without GPUs.
departures: random pods leave to hold the load at 85 %; a quarter of the nodes.
replicas:   equal pods belong to one ReplicaSet; a quarter of the nodes, in three zones.
largest:    the largest nodes are the first by name; a quarter of the nodes.
mixed:      a model of kube-scheduler places the pods without GPUs; all nodes.
models:     a third of the pods selects GPU models; a quarter of the nodes.
labels:     a pod label keeps best-effort pods and others on different GPUs; a quarter of the nodes.
calls:      function calls for a decision on all nodes, against an eighth of them; first seed.
cost:       CPU and peak memory of `simulate` on all nodes, in turns with --other; first seed.
live:       a tenth of the nodes on a real control plane, with and without the operator; first seed.

In two more experiments, pods come and go at the times of a trace, and wait until they fit. A GPU takes time
to load a setting. The operator runs without and with `keepsSetting`.

waiting:    the hours that pods wait at a load of 88 %; a quarter of the nodes.
warm:       loads, and the time until a pod can work, on two traces with real settings. DIR needs two files of
            https://github.com/alibaba/clusterdata: cluster-trace-v2026-GenAI/lora_request_trace.csv (Lin et
            al., SoCC 2025) and cluster-trace-gpu-v2025/disaggregated_DLRM_trace.csv (Yang et al., NSDI 2025).

crowding:   the GPU time that pods get on time-sliced GPUs, with `allocationPolicy` Pack and Spread, beside
            models of kube-scheduler and of NVIDIA's device plugin. Pods come and go at their real times.
moving:     the same with a Deployment for each pod, and with moves on, so that Spread takes GPUs back.

By default all run, except `crowding`, `live`, `moving`, `waiting` and `warm`, and `cost` only with --other.
Exit code: 0 if all targets are met, 1 if one is missed, 2 for bad data or a wrong answer.
"""

import argparse
import math
import shlex
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from statistics import fmean, median
from typing import Final, NamedTuple

from bench import _figure as figure
from bench._runs import checkout
from bench._trace import crowding, labels, live, product, references, timelines, warm
from bench._trace.judge import ReplayError, Result, judge, replay
from bench._trace.workload import Case, DataError, Workload, draw, read_nodes, read_pods
from e2e.errors import ClusterError
from sharing_affinity.simulator.files.documents import InputError

CASES: Final = {
    "cases": {
        "default": Case(),
        "qos": Case(settings="qos"),
        "zipf20-pools": Case(settings=20, order="smallest"),
        "zipf200": Case(settings=200),
        "gpushare100": Case("gpushare100"),
        "multigpu50": Case("multigpu50"),
    },
    "paper": {"default": Case(cpu_pods="claiming")},
    "departures": {"default": Case(departures=True)},
    "replicas": {"default": Case(replicas=True)},
    "largest": {"default": Case(order="largest"), "multigpu50": Case("multigpu50", order="largest")},
    "mixed": {"default": Case(cpu_pods="bound")},
    "models": {"gpuspec33": Case("gpuspec33", models=True)},
    "labels": {"qos": Case(settings="qos")},
    "calls": {"default": Case()},
    "cost": {"default": Case()},
    "live": {"default": Case()},
    "waiting": {"zipf8": Case(settings=8), "zipf64": Case(settings=64)},
    "warm": dict.fromkeys(warm.TITLES, Case(pod_list="")),
    "crowding": dict.fromkeys(crowding.CLUSTERS, Case(pod_list="")),
    "moving": dict.fromkeys(crowding.MOVING, Case(pod_list="")),
}
TIMED: Final = ("waiting", "warm")
_OF_GPU_TIME: Final = ("crowding", "moving")
_ON_A_QUARTER: Final = ("cases", "departures", "replicas", "largest", "models", "labels", *TIMED)
EVERY: Final = dict.fromkeys(_ON_A_QUARTER, 4) | {"live": 10}
PUBLISHED: Final = {
    "default": {"best fit": 93.08, "FGD": 95.39},
    "gpushare100": {"best fit": 85.01, "FGD": 86.90},
    "multigpu50": {"best fit": 95.74, "FGD": 97.18},
}
"""The allocated share at a load of 130 %: means of the ten seeds in the paper's artifact."""
OURS: Final = "operator"


class Target(NamedTuple):
    what: str
    found: float
    least: float | None = None
    most: float | None = None

    @property
    def met(self) -> bool:
        found = round(self.found, 9)
        too_low = self.least is not None and found < round(self.least, 9)
        return not too_low and (self.most is None or found <= round(self.most, 9))

    def __str__(self) -> str:
        limits = (("at least", self.least), ("at most", self.most))
        wanted = " and ".join(f"{words} {limit:.2f}" for words, limit in limits if limit is not None)
        return f"  {'met' if self.met else 'MISSED':7}{self.what}: {self.found:.2f}, target {wanted}"


def targets(experiment: str, case: Case, results: Mapping[str, Result]) -> Iterator[Target]:
    """Yield the targets of one case."""
    ours, fgd = results[OURS], results["FGD"]
    if experiment == "paper":
        published = PUBLISHED.get(case.pod_list, {})
        yield Target("allocated", ours.allocated, least=published.get("FGD", fgd.allocated))
        for name, share in published.items():
            yield Target(f"{name} as published", results[name].allocated, share - 0.5, share + 0.5)
    elif experiment == "mixed":
        yield Target("allocated", ours.allocated, least=94.0 if case.pod_list == "default" else fgd.allocated)
    elif experiment == "models":
        yield Target("pods refused", ours.all_refused, most=1.05 * fgd.all_refused)
        yield Target("GPUs on nodes in use at half load", ours.gpus_at_half, most=1.15 * fgd.gpus_at_half)
    else:
        if experiment == "cases":
            yield Target("allocated", ours.allocated, least=fgd.allocated)
        yield Target("8-GPU pods refused", ours.refused, most=fgd.refused + 0.05 * ours.large)
        if experiment in ("cases", "replicas"):
            yield Target("nodes at half load", ours.nodes_at_half, most=1.15 * fgd.nodes_at_half)


def label_targets(found: Mapping[str, labels.Outcome]) -> Iterator[Target]:
    required, model = found[labels.REQUIRED], found[labels.MODEL]
    yield Target("required label, mixed GPUs", required.full.mixed, most=0)
    yield Target("required label, allocated", required.allocated, least=model.allocated - 0.5)
    yield Target("preferred label, mixed GPUs at half load", found[labels.PREFERRED].half.mixed, most=0)


def mean_of(results: Sequence[Result]) -> Result:
    *figures, curves, gpus, all_refused = zip(*results, strict=True)
    allocated, first_refusal, nodes, refused, large = map(fmean, figures)
    curve = [fmean(one[min(load, len(one) - 1)] for one in curves) for load in range(max(map(len, curves)))]
    return Result(allocated, first_refusal, nodes, refused, large, curve, fmean(gpus), fmean(all_refused))


def show(runs: Mapping[str, Sequence[Result]]) -> dict[str, Result]:
    """Print the table of a case, and return the means."""
    means = {name: mean_of(results) for name, results in runs.items()}
    columns = "first refusal  nodes at half load  their GPUs  pods refused  8-GPU pods refused"
    print(f"  {'':15}allocated{'range':>14}  {columns}")
    for name, one in means.items():
        shares = [result.allocated for result in runs[name]]
        spread, refused = f"{min(shares):.2f}-{max(shares):.2f}", f"{one.refused:.1f} of {one.large:.1f}"
        print(
            f"  {name:15}{one.allocated:7.2f} %{spread:>14}{one.first_refusal:13.0f} %"
            f"{one.nodes_at_half:20.1f}{one.gpus_at_half:12.1f}{one.all_refused:14.1f}{refused:>20}"
        )
    return means


class Bench:
    """Runs experiments. Each prints its figures, and yields its targets."""

    def __init__(self, args: argparse.Namespace, folder: Path) -> None:
        self._args, self._folder, self._figure = args, folder, args.figure
        self._options = product.options_of(args.flags)

    def run(self, experiment: str, cases: Mapping[str, Case]) -> Iterator[tuple[str, Target]]:
        args, leads = self._args, []
        every = args.every or EVERY.get(experiment, 1)
        if experiment in _OF_GPU_TIME:
            yield from (self._crowding if experiment == "crowding" else self._moving)(cases)
            return
        if experiment in TIMED:
            yield from (self._warm if experiment == "warm" else self._waiting)(cases, every)
            return
        single = {"calls": self._calls, "cost": self._cost, "live": self._live}.get(experiment)
        for name, case in cases.items():
            seeds = args.seeds[:1] if single else args.seeds
            workloads = [draw(args.data, case, seed, every) for seed in seeds]
            title = f"{experiment}, {name}"
            size = f"{len(workloads[0].nodes)} nodes, {fmean(len(one.pods) for one in workloads):.0f} pods"
            print(f"{title}: {size}, seeds {' '.join(map(str, seeds))}", flush=True)
            if single:
                found = single(workloads[0])
            elif experiment == "labels":
                found = label_targets(labels.compare(workloads, self._options))
            else:
                means = self._compare(workloads)
                leads.append(means[OURS].allocated - means["FGD"].allocated)
                found = targets(experiment, case, means)
            yield from ((title, target) for target in found)
        if experiment == "cases" and cases == CASES["cases"]:
            print("cases, mean of all six:")
            yield experiment, Target("points more than FGD", fmean(leads), least=0.4)

    def _compare(self, workloads: Sequence[Workload]) -> dict[str, Result]:
        runs = {OURS: [judge(one, replay(one, product.Product(one, self._options))) for one in workloads]}
        for name in references.names_for(workloads[0]):
            wasteful = name in references.WASTEFUL
            runs[name] = [
                judge(one, replay(one, references.reference(name, one)), may_refuse=wasteful)
                for one in workloads
            ]
        means = show(runs)
        if self._figure:
            title = f"{len(workloads[0].nodes):,} nodes of Alibaba's trace (lower is better)"
            self._figure.write_text(figure.svg(title, {name: one.curve for name, one in means.items()}))
            self._figure = None
        return means

    def _warm(self, cases: Mapping[str, Case], every: int) -> Iterator[tuple[str, Target]]:
        args, means, ratios = self._args, {}, []
        for name in cases:
            drawn = [warm.draw(args.data, name, seed, every) for seed in args.seeds]
            title = f"warm, {name}"
            found = means[name] = warm.compare(title, drawn, warm.POLICIES, self._options, args.load_seconds)
            if name == "images-shared":
                warm.show_gpus_needed(drawn, self._options, args.load_seconds)
            ratios.append(max(1, found[warm.KEEPING].loads) / max(1, found[warm.SIMPLE].loads))
            yield title, Target("loads, as a multiple of the simple rule's", ratios[-1], most=1.1)
        if cases == CASES["warm"]:
            print("warm, mean of all three:")
            yield "warm", Target("loads, as a multiple of the simple rule's", fmean(ratios), most=1.0)
        if self._figure:
            self._figure.write_text(warm.svg(means))
            self._figure = None

    def _waiting(self, cases: Mapping[str, Case], every: int) -> Iterator[tuple[str, Target]]:
        args, policies = self._args, (warm.PLAIN, warm.KEEPING)
        for name, case in cases.items():
            drawn = [timelines.overlaid(args.data, case, seed, every) for seed in args.seeds]
            title = f"waiting, {name}"
            found = warm.compare(title, drawn, policies, self._options, args.load_seconds)
            yield title, Target("hours waited", found[warm.KEEPING].hours, most=1.1 * found[warm.PLAIN].hours)

    def _crowding(self, cases: Mapping[str, Case]) -> Iterator[tuple[str, Target]]:
        listed, means = crowding.read_jobs(self._args.data), {}
        for name in cases:
            cluster, title = crowding.CLUSTERS[name], f"crowding, {name}"
            found = means[cluster] = crowding.compare(
                "crowding", listed, cluster, crowding.ROWS, self._args.seeds, self._options
            )
            plugin, ours = (found[row].served for row in (crowding.PLUGIN, crowding.SPREAD))
            yield title, Target("GPU time without a key", ours, least=plugin - 1)
            for row, least in crowding.LEAST_SERVED.get(name, {}).items():
                yield title, Target(f"GPU time of {row}", found[row].served, least=least)
            large = (row._replace(pods="large pods") for row in (crowding.PLUGIN, crowding.SPREAD))
            plugin, ours = (found[row].waited for row in large)
            yield title, Target("pods waiting, with large pods", ours, most=plugin)
        if self._figure:
            self._figure.write_text(crowding.svg(means))
            self._figure = None

    def _moving(self, cases: Mapping[str, Case]) -> Iterator[tuple[str, Target]]:
        listed = crowding.read_jobs(self._args.data)
        for name in cases:
            cluster, rows, title = crowding.CLUSTERS[name], crowding.MOVING[name], f"moving, {name}"
            found = crowding.compare("moving", listed, cluster, rows, self._args.seeds, self._options)
            keyless, _, ours = found.values()
            if name == "8x8-medium":
                yield title, Target("GPU time", ours.served, least=keyless.served - 1)
                yield title, Target("moves for 100 pods", ours.moves, most=1)
            else:
                yield title, Target("pods waiting", ours.waited, most=0)
                yield title, Target("moves for 100 pods", ours.moves, most=6)

    def _calls(self, large: Workload) -> Iterator[Target]:
        args = self._args
        small = draw(args.data, large.case, args.seeds[0], 8 * (args.every or 1))
        few, many = (product.count_calls(workload, self._options) for workload in (small, large))
        for workload, calls in ((small, few), (large, many)):
            each = f"{calls['all']:.0f} calls for a decision, {calls['has_room']:.1f} of has_room"
            print(f"  {len(workload.nodes):5} nodes: {each}")
        yield Target("ratio of all calls", many["all"] / few["all"], most=1.5)
        # A ratio of less than one call says nothing.
        yield Target("ratio of has_room", many["has_room"] / max(1, few["has_room"]), most=1.5)

    def _cost(self, workload: Workload) -> Iterator[Target]:
        sides = {"other": ((), self._args.other), "this": (self._args.flags, product.ROOT)}
        for flags, root in sides.values():  # compiles the bytecode
            product.simulate(replace(workload, pods=workload.pods[:10]), flags, self._folder, root)
        runs: dict[str, list[product.Run]] = {side: [] for side in sides}
        for pair in range(self._args.pairs):
            for side in sorted(sides, reverse=bool(pair % 2)):
                flags, root = sides[side]
                runs[side].append(run := product.simulate(workload, flags, self._folder, root))
                used = f"{run.seconds:.1f} CPU seconds, {run.mebibytes:.0f} MiB"
                print(
                    f"  {side:6}{used}, {judge(workload, run.places).allocated:.2f} % allocated", flush=True
                )
        pairs = list(zip(runs["this"], runs["other"], strict=True))
        yield Target("ratio of CPU", median(a.seconds / b.seconds for a, b in pairs), most=1.1)
        yield Target("ratio of memory", median(a.mebibytes / b.mebibytes for a, b in pairs), most=1.1)

    def _live(self, workload: Workload) -> Iterator[Target]:
        flags = self._args.flags
        places = {
            "simulate": product.simulate(workload, flags, self._folder).places,
            OURS: live.play(workload, flags),
            "kube-scheduler": live.play(workload, None),
            "its model": replay(workload, references.reference("kube-scheduler", workload)),
        }
        means = show({name: [judge(workload, found)] for name, found in places.items()})
        expected = means["simulate"].allocated
        yield Target("allocated", means[OURS].allocated, expected - 1, expected + 1)


def select(args: argparse.Namespace) -> dict[str, dict[str, Case]]:
    """Return the cases of each experiment that the arguments select."""
    usual = [
        name
        for name in CASES
        if name not in ("live", *_OF_GPU_TIME, *TIMED) and (name != "cost" or args.other)
    ]
    selected = {}
    for experiment in args.experiments or usual:
        cases = {name: case for name, case in CASES[experiment].items() if name in (args.only or [name])}
        if args.lists:
            cases = {
                pods if name == "default" else f"{name} of {pods}": case._replace(pod_list=pods)
                for pods in args.lists
                for name, case in cases.items()
                if case.pod_list == "default"
            }
        if cases:
            selected[experiment] = cases
    return selected


def positive(text: str) -> int:
    if not text.isdecimal() or not int(text):
        raise argparse.ArgumentTypeError(f"must be a whole number above 0, not {text!r}")
    return int(text)


def seconds(text: str) -> float:
    if not 0 <= float(text) < math.inf:
        raise argparse.ArgumentTypeError(f"must be 0 or more seconds, not {text!r}")
    return float(text)


def parse(argv: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench trace",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("experiments", nargs="*", metavar="EXPERIMENT")
    add("--data", type=Path, metavar="DIR", help="read the trace from this folder")
    add("--seeds", type=int, nargs="+", default=range(101, 106), metavar="SEED", help="default: 101 to 105")
    add("--every", type=positive, metavar="N", help="take every n-th node; 1 is the whole cluster")
    names = list(dict.fromkeys(name for cases in CASES.values() for name in cases))
    add("--only", nargs="+", choices=names, metavar="CASE", help="run only these: %(choices)s")
    add("--lists", nargs="+", metavar="NAME", help="replace the default list by DIR/openb_pod_list_NAME.csv")
    add(
        "--flags", type=shlex.split, default=[], help='set options of the operator: --flags="--packing=false"'
    )
    add("--other", type=checkout, metavar="FOLDER", help="compare the cost with this checkout")
    add("--pairs", type=positive, default=3, help="measure the cost this often (default: 3)")
    add(
        "--load-seconds",
        type=seconds,
        default=timelines.LOAD_SECONDS,
        help="time of a load (default: %(default)s)",
    )
    add("--figure", type=Path, metavar="FILE.svg", help="draw the first case, or all of crowding or warm")
    args = parser.parse_args(argv)
    if args.data is None:
        source = [timelines.BOTH_SOURCES] if args.experiments == ["warm"] else []
        parser.error(str(DataError("--data", "no folder is given", *source)))
    if unknown := [name for name in args.experiments if name not in CASES]:
        parser.error(f"unknown experiment {unknown[0]!r}; choose from {', '.join(CASES)}")
    if "cost" in args.experiments and not args.other:
        parser.error("the experiment cost needs --other")
    if not (selected := select(args)):
        parser.error("these experiments have no such case")
    if args.figure and not selected.keys() - {"calls", "cost", "labels", "live", "moving", "waiting"}:
        parser.error("calls, cost, labels, live, moving and waiting have no figure")
    if args.figure and not args.figure.parent.is_dir():
        parser.error(f"--figure: the folder {args.figure.parent} does not exist")
    return args


def check_data(data: Path, selected: Mapping[str, Mapping[str, Case]]) -> None:
    for experiment, cases in selected.items():
        for name, case in cases.items():
            if experiment == "warm":
                warm.draw(data, name, 0, 1)
                continue
            if experiment in _OF_GPU_TIME:
                crowding.read_jobs(data)
                continue
            read_nodes(data, models=case.models)
            (timelines.read_jobs if experiment == "waiting" else read_pods)(data, case.pod_list)


def main(argv: Sequence[str]) -> int:
    """Print the tables. Returns 1 if a target is missed, and 2 without a result."""
    args, missed = parse(argv), []
    selected = select(args)
    try:
        # A bad file ends the run before its first long experiment.
        check_data(args.data, selected)
        with tempfile.TemporaryDirectory() as folder:
            bench = Bench(args, Path(folder))
            for experiment, cases in selected.items():
                for title, target in bench.run(experiment, cases):
                    print(target, flush=True)
                    if not target.met:
                        missed.append(f"{title}: {target.what}")
    except (DataError, ReplayError, InputError, ClusterError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    print("missed: " + "; ".join(missed) if missed else "all targets met")
    return 1 if missed else 0
