"""The experiment `labels`: a pod label says whether a pod is best-effort, and the claims have no setting."""

from collections.abc import Sequence
from dataclasses import replace
from statistics import fmean
from typing import Final, NamedTuple

from bench._trace import neighbours, product, references
from bench._trace.judge import judge, replay
from bench._trace.neighbours import Neighbours
from bench._trace.workload import LabelKey, Workload
from sharing_affinity.engine import Options

MODEL, PREFERRED, REQUIRED = "kube-scheduler", "preferred label", "required label"
POLICIES: Final[dict[str, LabelKey | None]] = {
    MODEL: None,
    "no key": "absent",
    PREFERRED: "preferred",
    REQUIRED: "required",
}


class Outcome(NamedTuple):
    allocated: float
    half: Neighbours
    full: Neighbours


def play(drawn: Workload, key: LabelKey | None, options: Options) -> Outcome:
    """Replay pods whose settings are QoS classes. Without a ``key``, the model of kube-scheduler does."""
    tiers, alike = neighbours.in_tiers(drawn), neighbours.in_tiers(drawn, neighbours.BEST_EFFORT)
    if key is None:
        places = replay(alike, references.reference(MODEL, alike))
    else:
        places = replay(tiers, product.Product(replace(tiers, case=tiers.case._replace(label=key)), options))
    allocated = judge(tiers if key == "required" else alike, places).allocated
    return Outcome(allocated, neighbours.count(tiers, places, 50), neighbours.count(tiers, places))


def compare(workloads: Sequence[Workload], options: Options) -> dict[str, Outcome]:
    """Print the table. Returns the sums of the mixed GPUs, and the means of the other figures."""
    print(f"  {'':25}{'beside a best-effort pod':>40}{'mixed GPUs, all seeds':>26}")
    print(f"  {'':16}allocated{'range':>14}" + f"{'half load':>13}{'full':>13}" * 2)
    found = {}
    for name, key in POLICIES.items():
        shares, *counts = zip(*(play(one, key, options) for one in workloads), strict=True)
        half, full = (
            Neighbours(sum(n.mixed for n in all_), fmean(n.affected for n in all_)) for all_ in counts
        )
        found[name] = Outcome(fmean(shares), half, full)
        spread = f"{min(shares):.2f}-{max(shares):.2f}"
        print(
            f"  {name:16}{fmean(shares):7.2f} %{spread:>14}{half.affected:11.1f} %{full.affected:11.1f} %"
            f"{half.mixed:13}{full.mixed:13}",
            flush=True,
        )
    return found
