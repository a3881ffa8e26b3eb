"""Plays situations side by side on one control plane, and reports what the judge has found."""

import asyncio
from functools import partial

from harness.real_controllers.lanes import side_by_side
from harness.real_controllers.operator import SHIPPED, Operator
from harness.real_controllers.rollouts.figures import Figures
from harness.real_controllers.rollouts.judge import breaches
from harness.real_controllers.rollouts.player import RolloutPlayer
from harness.real_controllers.timeline import timeline


def play(cluster, kubeconfig, situations, at_once, rest, apart=0, verbose=False):
    """Print each situation that fails, or with ``verbose`` each one. Returns the `Figures`."""
    figures = Figures()
    player, report = partial(RolloutPlayer, rest=rest), partial(_report, figures, verbose)
    with Operator(kubeconfig, SHIPPED) as operator:
        asyncio.run(side_by_side(cluster, operator, situations, player, report, at_once=at_once, apart=apart))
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
            f"=== seed {situation.seed}: {situation.devices} device(s) of {situation.slots} slots on a node"
        )
        print(*faults, *(f"simulate: {trial.forecast or 'no warning'}" for trial in record.trials), sep="\n")
        print("beat version", *timeline(record), f"=== end of seed {situation.seed}", sep="\n")
