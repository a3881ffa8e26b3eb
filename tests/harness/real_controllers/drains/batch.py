"""Plays situations side by side on one control plane, and finds the Jobs and indexes that have failed."""

import asyncio
from collections import Counter
from dataclasses import dataclass, field
from functools import partial

from harness.real_controllers.drains.player import DrainPlayer
from harness.real_controllers.drains.situations import draw
from harness.real_controllers.lanes import side_by_side
from harness.real_controllers.operator import SHIPPED, Operator
from harness.real_controllers.record import condition, name_of
from harness.real_controllers.timeline import timeline


@dataclass
class Outcome:
    counts: Counter = field(default_factory=Counter)
    faults: list = field(default_factory=list)


def play(cluster, kubeconfig, seeds, at_once):
    """Print each history that fails. Returns the `Outcome`."""
    outcome = Outcome()
    with Operator(cluster, kubeconfig, SHIPPED) as operator:
        report = partial(_report, outcome)
        asyncio.run(side_by_side(cluster, operator, map(draw, seeds), DrainPlayer, report, at_once=at_once))
    outcome.faults += operator.faults
    return outcome


def _report(outcome, history, record):
    (trial,) = record.trials
    faults = [f"seed {history.seed}: {text}" for text in (*trial.faults, *_losses(trial.jobs))]
    outcome.faults += faults
    outcome.counts.update(
        {
            "drains": len(trial.drains),
            "Jobs": len(trial.jobs),
            "drained Jobs": len(set(trial.evicted)),
            "evicted pods of Jobs": len(trial.evicted),
        }
    )
    if faults:
        print(f"=== seed {history.seed}", *faults, *trial.drains, *timeline(record), sep="\n")


def _losses(jobs):
    for job in jobs:
        if failed := condition(job, "FailureTarget") or condition(job, "Failed"):
            yield f"Job {name_of(job)} has failed: {failed['reason']}"
        elif indexes := job["status"].get("failedIndexes"):
            yield f"Job {name_of(job)} has lost the indexes {indexes}"
