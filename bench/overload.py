"""How long pods of four priorities wait under overload, and which requests a pod needs in a quiet cluster.

kube-scheduler alone ("stock"), the operator, and the operator with the pod webhook get the same seeded jobs,
each on a new control plane. kube-scheduler and operator have equal request limits. Scenarios:

* quiet, quiet-no-class: single pods, with and without PriorityClasses.
* slow-api: each answer of etcd is 0.4 s late.
* limit: 10 requests per second. full: also too few slots. locks: also four settings, which stock ignores.
* cpu: 600 pods in 12 seconds, with raised limits.

Targets with the webhook: a quiet pod has one attempt, no warning, and 5 writes (4 without a PriorityClass).
Under overload, each priority waits at most 1.25 times as long as with stock, plus 0.5 s. Without the webhook,
all pods together wait at most 1.4 times as long. In `cpu`, the webhook must only not slow priority 1000.
`locks` has no target. Exit code 1 when one is missed.
"""

import argparse
import asyncio
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from bench._overload.player import Result, play
from bench._overload.scenarios import SCENARIOS
from bench._runs import show

SIDES: Final = ("stock", "operator", "webhook")
USUAL: Final = ("quiet", "slow-api", "full")
NOISE: Final = 0.1
"""If a binding request takes more seconds, the machine is short of CPU."""


def main(argv: Sequence[str]) -> int:
    """Run it; 1 when a target is missed."""
    parser = argparse.ArgumentParser(
        prog="python -m bench overload", description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("scenarios", nargs="*", default=USUAL, help=f"default: {' '.join(USUAL)}")
    parser.add_argument("--sides", nargs="+", choices=SIDES, default=SIDES)
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args(argv)
    if unknown := set(args.scenarios) - set(SCENARIOS):
        parser.error(f"no scenario {', '.join(sorted(unknown))}; choose from {', '.join(SCENARIOS)}")
    missed: list[str] = []
    for name in args.scenarios:
        print(f"{name}: mean wait in seconds by priority, and counts for a pod", flush=True)
        results: dict[str, Result] = {}
        for side in args.sides:
            result = results[side] = asyncio.run(play(SCENARIOS[name], side, args.seed))
            show(side, {f"{key}:": wait for key, wait in result.waits.items()})
            if side != "stock" and (stock := results.get("stock")):
                show("  /stock", {f"{key}:": wait / stock.waits[key] for key, wait in result.waits.items()})
            show("", result.counts)
            if result.noise > NOISE:
                print(f"{'':9} short of CPU: a binding request took {result.noise:.2f} s")
        missed += (f"{name}, {what}" for what, value, most in targets(name, results) if value > most)
    print("missed: " + "; ".join(missed) if missed else "all targets of these sides met")
    return 1 if missed else 0


def targets(name: str, results: Mapping[str, Result]) -> Iterator[tuple[str, float, float]]:
    """Yield each target that these sides can show: its name, the measured value, and the highest allowed."""
    scenario, (stock, operator, webhook) = SCENARIOS[name], map(results.get, SIDES)
    for side, result in results.items():
        yield f"unbound pods of {side}", result.counts["unbound"], 0
    if scenario.quiet:
        most = {"attempts": 1, "warnings": 0, "PodScheduled=False": 0, "writes": 4 + any(scenario.priorities)}
        if webhook:
            yield from ((what, webhook.counts[what], limit) for what, limit in most.items())
    elif name == "cpu":
        if webhook and operator:
            yield "1000 with the webhook", webhook.waits["1000"], operator.waits["1000"]
    elif stock and name != "locks":
        if operator:
            yield "all without the webhook", operator.waits["all"], 1.4 * stock.waits["all"]
        for priority, wait in webhook.waits.items() if webhook else ():
            yield f"{priority} with the webhook", wait, 1.25 * stock.waits[priority] + 0.5
