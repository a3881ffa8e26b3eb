"""Compares policies on traces with times: loads, waits, and the GPUs that they need."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from statistics import fmean
from typing import Final

from bench import _figure as figure
from bench._trace import timelines, warm_rules
from bench._trace.judge import Policy
from bench._trace.product import Product
from bench._trace.timed_judge import Outcome, replay
from bench._trace.timelines import Timeline
from bench._trace.workload import WHOLE, Case, Workload
from sharing_affinity.engine import Options

TITLES: Final = {
    "images-whole": "Image generation on 24 whole GPUs",
    "images-shared": "Image generation on 12 shared GPUs",
    "services": "Services on whole GPUs",
}
SCHEDULER: Final = "kube-scheduler (a model)"
PLAIN: Final = "operator"
KEEPING: Final = "operator with keepsSetting"
SIMPLE: Final = "simple rule"
FORESEEING: Final = "knowing the future"
POLICIES: Final = (SCHEDULER, PLAIN, KEEPING, SIMPLE, FORESEEING)
_MAY_WAIT: Final = 0.01


def draw(data: Path, name: str, seed: int, every: int) -> Timeline:
    if name == "services":
        return timelines.services(data, seed, every)
    share, gpus = (WHOLE, 24) if name == "images-whole" else (WHOLE // 4, 12)
    return timelines.images(data, seed, share, gpus)


def play(name: str, timeline: Timeline, options: Options, load_seconds: float) -> Outcome:
    policy: Policy
    if name in (PLAIN, KEEPING):
        pods = [job.pod for job in timeline.jobs]
        policy = Product(Workload(timeline.nodes, pods, Case(keeps_setting=name == KEEPING)), options)
    else:
        rules: dict[str, Callable[[Timeline], Policy]] = {
            SCHEDULER: warm_rules.Scheduler,
            SIMPLE: warm_rules.Simple,
            FORESEEING: warm_rules.Foreseeing,
        }
        policy = rules[name](timeline)
    return replay(timeline, policy, load_seconds, blind=name == SCHEDULER)


def compare(
    title: str, drawn: Sequence[Timeline], policies: Iterable[str], options: Options, load_seconds: float
) -> dict[str, Outcome]:
    """Print the table of a case, and return the means."""
    gpus = fmean(sum(node.gpus for node in one.nodes) for one in drawn)
    arrivals = fmean(sum(job.arrival > 0 for job in one.jobs) for one in drawn)
    settings = fmean(len({job.pod.setting for job in one.jobs}) for one in drawn)
    size = f"{gpus:.0f} GPUs, {arrivals:.0f} arrivals, {settings:.0f} settings, {load_seconds:g} s for a load"
    print(f"{title}: {size}, seeds {' '.join(str(one.seed) for one in drawn)}")
    columns = "wrong setting  pods waiting  hours waited  seconds until work: mean     p95"
    print(f"  {'':26}{'loads':>8}{'range':>12}  {columns}", flush=True)
    means = {}
    for name in policies:
        runs = [play(name, timeline, options, load_seconds) for timeline in drawn]
        one = means[name] = Outcome(*map(fmean, zip(*runs, strict=True)))
        spread = f"{min(run.loads for run in runs)}-{max(run.loads for run in runs)}"
        print(
            f"  {name:26}{one.loads:8.1f}{spread:>12}{one.wrong:15.1f}{one.waited:14.1f}{one.hours:14.1f}"
            f"{one.mean:26.1f}{one.p95:8.1f}",
            flush=True,
        )
    return means


def gpus_needed(name: str, timeline: Timeline, options: Options, load_seconds: float, guess: int = 1) -> int:
    """Find the number of GPUs at which the pods that wait for one fall to 1 %, starting at a guess."""

    def suffice(gpus: int) -> bool:
        outcome = play(name, timeline._replace(nodes=timelines.image_nodes(gpus)), options, load_seconds)
        return outcome.waited <= _MAY_WAIT * outcome.pods

    gpus = guess
    while not suffice(gpus):
        gpus += 1
    if gpus == guess:
        while gpus > 1 and suffice(gpus - 1):
            gpus -= 1
    return gpus


def show_gpus_needed(drawn: Sequence[Timeline], options: Options, load_seconds: float) -> None:
    """Print the GPUs that pods need if they share, and if each takes a whole GPU."""
    rows = []
    for shared in drawn:
        whole = shared._replace(jobs=[job._replace(pod=job.pod._replace(share=WHOLE)) for job in shared.jobs])
        exclusive = [gpus_needed(name, whole, options, load_seconds) for name in (SCHEDULER, SIMPLE)]
        guess = gpus_needed(SIMPLE, shared, options, load_seconds)  # saves slow replays of the operator
        rows.append((*exclusive, gpus_needed(KEEPING, shared, options, load_seconds, guess)))
    print("  GPUs needed, so that at most 1 % of the pods wait for one:")
    names = (f"exclusive, {SCHEDULER}", f"exclusive, {SIMPLE}", f"shared, {KEEPING}")
    for name, counts in zip(names, zip(*rows, strict=True), strict=True):
        print(f"    {name:36}{fmean(counts):6.1f}{f'{min(counts)}-{max(counts)}':>8}")


def svg(means: Mapping[str, Mapping[str, Outcome]]) -> str:
    panels = {
        f"{TITLES[case]}, {found[SIMPLE].pods:,.0f} pods": {
            name: (one.loads, f"{one.loads:,.0f} ({one.mean:.1f} s)") for name, one in found.items()
        }
        for case, found in means.items()
    }
    return figure.bars(
        "Loads of a setting (and mean time until a pod can work); lower is better", panels, KEEPING
    )
