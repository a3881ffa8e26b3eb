"""Measures the GPU time that pods get on time-sliced GPUs, and how many pods wait.

Pods are those of the 2023 trace with at most one GPU, at their real times. Each takes one of four shares, and
asks for the part of a GPU that it has in the trace. A GPU gives at most all its time, and a waiting pod gets
none. Crowding does not make a pod run longer. Pods are bare, except in the rows of movable pods.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from random import Random
from statistics import fmean
from typing import Final, Literal, NamedTuple

from bench import _figure as figure
from bench._trace import moving_judge, references, timed_judge, timelines
from bench._trace.judge import Policy
from bench._trace.neighbours import BEST_EFFORT
from bench._trace.product import Deployments, Product
from bench._trace.timelines import Job, Timeline
from bench._trace.workload import WHOLE, Case, DataError, Node, Pod, Workload, pod_file, with_settings
from sharing_affinity.engine import Options

_SHARES: Final = 4
_TEAMS: Final = 12
_WHOLE_GPU, _WHOLE_NODE = 0.1, 0.005
"""The parts of the pods that need a whole GPU, and all GPUs of a node, in the rows with large pods."""


class Cluster(NamedTuple):
    nodes: int
    gpus: int
    """On each node."""
    load: float
    """The mean number of shares that pods ask for on each GPU."""

    def __str__(self) -> str:
        return (
            f"{self.nodes} nodes with {self.gpus} GPU{'s' * (self.gpus > 1)}, {self.load:g} pods for each GPU"
        )


class Row(NamedTuple):
    """A policy, and the pods that it gets."""

    policy: Literal["kube-scheduler", "device plugin", "Pack", "Spread"]
    pods: Literal["no key", "two tiers", "twelve teams", "large pods"] = "no key"
    movable: bool = False
    """Whether each pod is the replica of a Deployment of its own, which the operator may move."""
    max_extra_devices: str = ""

    def __str__(self) -> str:
        name = self.policy if self.policy in ("Pack", "Spread") else f"{self.policy} (a model)"
        name = name if self.pods == "no key" else f"{name}, {self.pods}"
        name = f"{name}, {self.max_extra_devices} extra" if self.max_extra_devices else name
        return f"{name}, movable" if self.movable else name


class Outcome(NamedTuple):
    """All figures are in percent."""

    served: float
    """Of the GPU time that pods ask for."""
    half_busy: float
    """The same if each pod asks for half as much."""
    waited: float
    moves: float
    """For 100 pods."""


CLUSTERS: Final = {
    "8x1-light": Cluster(8, 1, 0.6),
    "2x4-light": Cluster(2, 4, 0.6),
    "8x8-light": Cluster(8, 8, 0.6),
    "8x8-medium": Cluster(8, 8, 1.5),
    "8x8-heavy": Cluster(8, 8, 3),
}
PLUGIN: Final = Row("device plugin")
SPREAD: Final = Row("Spread")
MOVABLE: Final = Row("Spread", movable=True)
TIERS: Final = Row("Spread", "two tiers")
HALF_EXTRA: Final = TIERS._replace(max_extra_devices="50%")
DRAWN: Final = (Row("kube-scheduler"), PLUGIN, Row("Pack", "two tiers"), SPREAD, TIERS, HALF_EXTRA)
"""The rows of the figure."""
ROWS: Final = (
    *DRAWN,
    Row("Spread", "twelve teams"),
    Row("device plugin", "large pods"),
    Row("Pack", "large pods"),
    Row("Spread", "large pods"),
)
MOVING: Final = {
    "8x8-medium": (MOVABLE, TIERS, TIERS._replace(movable=True)),
    "8x8-heavy": (MOVABLE, Row("Spread", "twelve teams"), Row("Spread", "twelve teams", movable=True)),
}
"""The rows of the experiment `moving`, by cluster."""
LEAST_SERVED: Final = {"8x8-light": {TIERS: 70, HALF_EXTRA: 97}, "8x8-medium": {TIERS: 50, HALF_EXTRA: 65}}
"""The targets for the GPU time of pods that cannot move, by cluster."""


def read_jobs(data: Path) -> list[Job]:
    if not (jobs := [job for job in timelines.read_jobs(data, "default") if job.pod.gpus == 1]):
        raise DataError(pod_file(data, "default"), "no pod with one GPU ran for an hour")
    return jobs


def draw(listed: Sequence[Job], cluster: Cluster, row: Row, seed: int) -> tuple[Timeline, list[int]]:
    """Return the pods of a row, and the time that each asks for on each of its GPUs, in parts of `WHOLE`."""
    random, sizes = Random(seed), Random(f"sizes {seed}")

    def sized(pod: Pod) -> Pod:
        size = sizes.random() if row.pods == "large pods" else 1
        tier = pod.setting if pod.setting == BEST_EFFORT else "other"
        gpus = cluster.gpus if size < _WHOLE_NODE else 1
        share = WHOLE if size < _WHOLE_NODE + _WHOLE_GPU else WHOLE // _SHARES
        return Pod(pod.cpu // _SHARES, pod.memory // _SHARES, gpus, share, tier)

    missing = cluster.load * cluster.nodes * cluster.gpus * WHOLE / _SHARES * timelines.WINDOW
    drawn: list[tuple[Job, Pod]] = []
    for job, seconds in timelines.windows(list(listed), random):
        drawn.append((job, pod := sized(job.pod)))
        if (missing := missing - seconds * pod.size) <= 0:
            break
    drawn.sort(key=lambda one: one[0].arrival)
    jobs, pods = [job for job, _ in drawn], [pod for _, pod in drawn]
    times = [job.pod.share for job in jobs]
    if row.pods != "two tiers":
        pods = with_settings(pods, _TEAMS if row.pods == "twelve teams" else 1, random)
    nodes = [Node(16_000 * cluster.gpus, 96 * 1024 * cluster.gpus, cluster.gpus)] * cluster.nodes
    jobs = [job._replace(pod=pod) for job, pod in zip(jobs, pods, strict=True)]
    return Timeline(nodes, jobs, seed, timelines.WINDOW), times


def _stays(timeline: Timeline, row: Row, options: Options) -> dict[int, list[timed_judge.Stay]]:
    has_key = row.pods in ("two tiers", "twelve teams")
    case = Case(
        label="required" if has_key else "absent",
        spreads=row.policy == "Spread",
        max_extra_devices=row.max_extra_devices,
    )
    workload = Workload(timeline.nodes, [job.pod for job in timeline.jobs], case)
    if row.movable:
        return moving_judge.stays(timeline, Deployments(workload, replace(options, move_pods=True)))
    policy: Policy
    if row.policy in ("Pack", "Spread"):
        policy = Product(workload, options)
    else:
        policy = references.reference(row.policy, workload)
    return {number: [stay] for number, stay in timed_judge.stays(timeline, policy).items()}


def play(timeline: Timeline, times: Sequence[int], row: Row, options: Options) -> Outcome:
    stays = _stays(timeline, row, options)
    moves = sum(len(of_pod) - 1 for of_pod in stays.values())
    waited = sum(n not in stays or stays[n][0].began > job.arrival for n, job in enumerate(timeline.jobs))
    busy, half_busy = (served(timeline, stays, [time * part for time in times]) for part in (1, 0.5))
    return Outcome(busy, half_busy, 100 * waited / len(times), 100 * moves / len(times))


def served(
    timeline: Timeline, stays: Mapping[int, Sequence[timed_judge.Stay]], times: Sequence[float]
) -> float:
    """Return the percentage that pods get of the GPU time that they ask for, also while they wait."""
    asked = 0.0
    changes: list[tuple[tuple[int, int], float, float]] = []
    for number, (job, time) in enumerate(zip(timeline.jobs, times, strict=True)):
        ended = timeline.end
        if of_pod := stays.get(number):
            ended = min(ended, of_pod[0].began + job.seconds)
            for stay, left in zip(of_pod, [*(later.began for later in of_pod[1:]), ended], strict=True):
                for gpu in ((stay.place.node, index) for index in stay.place.gpus):
                    changes += (gpu, stay.began, time), (gpu, left, -time)
        asked += (ended - job.arrival) * time * job.pod.gpus
    given, since, load = 0.0, 0.0, 0.0
    for _, when, change in sorted(changes):  # the load is 0 again between two GPUs
        given += (when - since) * min(load, WHOLE)
        since, load = when, load + change
    return 100 * given / asked


def compare(
    title: str,
    listed: Sequence[Job],
    cluster: Cluster,
    rows: Sequence[Row],
    seeds: Sequence[int],
    options: Options,
) -> dict[Row, Outcome]:
    """Print the table of a cluster, and return the means."""
    print(f"{title}, {cluster}: seeds {' '.join(map(str, seeds))}")
    print(f"  {'':38}GPU time served  if half as busy  pods waiting  moves for 100 pods", flush=True)
    means = {}
    for row in rows:
        runs = [play(*draw(listed, cluster, row, seed), row, options) for seed in seeds]
        one = means[row] = Outcome(*map(fmean, zip(*runs, strict=True)))
        shares = f"{one.served:13.1f} %{one.half_busy:15.1f} %{one.waited:12.1f} %"
        print(f"  {row!s:38}{shares}{one.moves:20.2f}", flush=True)
    return means


def svg(means: Mapping[Cluster, Mapping[Row, Outcome]]) -> str:
    panels = {
        str(cluster): {
            str(row): (found[row].served, f"{found[row].served:.0f} % ({found[row].half_busy:.0f} %)")
            for row in DRAWN
        }
        for cluster, found in means.items()
    }
    title = "GPU time that busy pods get (and pods that are half as busy); higher is better"
    return figure.bars(title, panels, str(SPREAD), scale=100)
