"""Plays histories side by side on one control plane, and reports what the judge has found."""

import asyncio
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from functools import partial
from math import inf

from harness.builders import placeholders
from harness.real_controllers.bounds.judge import refusals
from harness.real_controllers.labels import judge as label_judge
from harness.real_controllers.labels import steps as label_steps
from harness.real_controllers.labels.player import LabelPlayer
from harness.real_controllers.lanes import side_by_side
from harness.real_controllers.moves import first_moves, moves_of, repacking, replaced_first
from harness.real_controllers.operator import QUICK, Operator
from harness.real_controllers.record import app_of, node_of, runs, uid_of
from harness.real_controllers.safe_moves import repacking as with_traits
from harness.real_controllers.sick import judge as sick_judge
from harness.real_controllers.sick import steps as sick_steps
from harness.real_controllers.sick.operators import Operators
from harness.real_controllers.sick.player import SickPlayer
from harness.real_controllers.steps import SICK, WITH_LABELS, WITH_TRAITS, namespace_of
from harness.real_controllers.timeline import timeline
from harness.real_controllers.together.player import TogetherPlayer
from harness.real_controllers.together.steps import draw
from harness.real_controllers.webhook_states import state_of


@dataclass
class Outcome:
    """``served`` counts the waiters that ran on a node from which pods had moved for them.

    ``joined`` counts the pods that got a device with a label that they were given while they waited.
    """

    moves: int = 0
    served: int = 0
    evictions: int = 0
    joined: int = 0
    inputs: Counter = field(default_factory=Counter)
    excuses: Counter = field(default_factory=Counter)
    bounds: Counter = field(default_factory=Counter)
    recoveries: Counter = field(default_factory=Counter)
    faults: list = field(default_factory=list)

    def __str__(self):
        lines = [
            f"inputs: {dict(self.inputs.most_common())}",
            f"histories that met a bound: {dict(self.bounds)}",
            f"histories with a recovery: {dict(self.recoveries)}",
        ]
        lines += [f"{self.evictions} evictions by priority, {self.joined} pods served after a new label"]
        lines += [f"{self.moves} moves, {self.served} waiters served, {self.excuses.total()} excuses"]
        return "\n".join(lines + [f"{number:5} {name}" for name, number in sorted(self.excuses.items())])


def play(cluster, kubeconfig, seeds, at_once, verbose=False):
    """Print each history that fails, or with ``verbose`` each one. Returns the `Outcome`.

    An operator has one set of flags. So the histories are grouped by their flags, and the groups take turns.
    Sick histories have groups of their own, because their operator serves their schedulers.
    """
    outcome = Outcome()
    placeholders.allow(cluster)
    by_flags = defaultdict(list)
    for seed in seeds:
        drawing, player = _kind(seed)
        history = drawing(seed)
        by_flags[history.features.flags, player].append(history)
    for (flags, player), histories in by_flags.items():
        if player is SickPlayer:
            names = [namespace_of(history.seed) for history in histories]
            operator = Operators(cluster, kubeconfig, (*QUICK, *flags), names)
        else:
            operator = Operator(cluster, kubeconfig, (*QUICK, *flags))
        with operator:
            report = partial(_report, outcome, verbose, operator.faults)
            asyncio.run(side_by_side(cluster, operator, histories, player, report, at_once=at_once))
        outcome.faults += operator.faults
    return outcome


def _kind(seed):
    """Return the function that draws a seed, and its player."""
    if seed >= WITH_TRAITS:
        return with_traits.draw, with_traits.RepackingPlayer
    if seed >= WITH_LABELS:
        return label_steps.draw, LabelPlayer
    return (sick_steps.draw, SickPlayer) if seed >= SICK else (draw, TogetherPlayer)


def _report(outcome, verbose, operator_faults, history, record):
    moves, faults = repacking(moves_of(record)), []
    outcome.evictions += len(moves_of(record)) - len(moves)
    outcome.moves += len(moves) + len(replaced_first(record))
    outcome.served += len(_served(record, moves))
    outcome.inputs.update(one.action for one in record.inputs)
    outcome.bounds.update(refusals(record))
    outcome.joined += label_judge.joined_after_relabelling(record)
    outcome.recoveries.update(sick_judge.recoveries(record))
    for promise, breach in _breaches(history, record):
        line = f"seed {history.seed}: {promise}: {breach.text}"
        if breach.excuse:
            outcome.excuses[f"{promise}: {breach.excuse.name}"] += 1
            print(f"excused: {line}; {breach.excuse.name}: {breach.excuse.cause.text}")
        else:
            faults.append(line)
    outcome.faults += faults
    # An exception often names a pod, with its namespace in quotes.
    if faults or verbose or any(repr(namespace_of(history.seed)) in fault for fault in operator_faults):
        print(f"=== seed {history.seed}: devices of {history.slots} slots, {history.features}")
        print(f"the pod webhook is {state_of(history.seed)}", *faults, "steps:", sep="\n")
        for step in history.steps:
            print(f"  {'in a move' if step.in_move else f'after {step.pause} beats'}: {step}")
        print("beat version", *timeline(record), f"=== end of seed {history.seed}", sep="\n")


def _breaches(history, record):
    if (player := _kind(history.seed)[1]) is SickPlayer:
        return sick_judge.breaches(record)
    safety = sick_judge.bound_pods_have_their_allocations
    return player.breaches(record) + [(safety.__name__, one) for one in safety(record)]


def _served(record, moves):
    """Return the UIDs of the pods that waited while pods moved off a node, and then ran on that node."""
    hopes = [(move.plan.waiter, move.plan.node) for move in first_moves(moves)]
    for version, old in replaced_first(record):
        waiting = (pod for pod in record.before("Pod", version) if not node_of(pod))
        hopes += [(pod, node_of(old)) for pod in waiting if app_of(pod) != app_of(old)]
    return {uid_of(pod) for pod, node in hopes if _has_run_on(record, pod, node)}


def _has_run_on(record, pod, node):
    return record.first(pod, lambda one: runs(one) and node_of(one) == node) < inf
