"""Plays situations side by side on one control plane, and reports what the judge has found."""

import asyncio
from collections import defaultdict
from functools import partial

from harness.real_controllers.lanes import side_by_side
from harness.real_controllers.operator import SHIPPED, Operator
from harness.real_controllers.rollouts.figures import Figures
from harness.real_controllers.rollouts.judge import breaches
from harness.real_controllers.rollouts.player import RolloutPlayer
from harness.real_controllers.timeline import timeline

_CLOSING = ("--close-after=3", "--reopen-after=30")
"""Flags with which devices close and open within a history."""


def play(cluster, kubeconfig, situations, at_once, rest, verbose=False):
    """Print each situation that fails, or with ``verbose`` each one. Returns the `Figures`.

    An operator has one mode of preemption, so the situations of each mode take turns.
    """
    figures, by_mode = Figures(), defaultdict(list)
    player, report = partial(RolloutPlayer, rest=rest), partial(_report, figures, verbose)
    for situation in situations:
        by_mode[situation.features.preemption].append(situation)
    for mode, group in by_mode.items():
        flags = () if mode == "off" else (f"--lock-preemption={mode}", *_CLOSING)
        with Operator(cluster, kubeconfig, (*SHIPPED, *flags)) as operator:
            asyncio.run(side_by_side(cluster, operator, group, player, report, at_once=at_once))
        figures.faults += operator.faults
    return figures


def _report(figures, verbose, situation, record):
    faults = []
    for trial in record.trials:
        figures.count(record, trial)
        faults += [
            f"seed {situation.seed}: {promise}: {one.text}" for promise, one in breaches(record, trial)
        ]
    figures.faults += faults
    if faults or verbose:
        print(
            f"=== seed {situation.seed}: devices of {situation.slots} slots,",
            f"preemption {situation.features.preemption},",
            f"new subnets {situation.release}, slow starts {situation.slow},",
            f"init containers {situation.inits}",
        )
        print(*faults, *(f"simulate: {trial.forecast or 'no warning'}" for trial in record.trials), sep="\n")
        print("beat version", *timeline(record), f"=== end of seed {situation.seed}", sep="\n")
