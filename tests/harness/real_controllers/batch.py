"""Plays histories side by side on one control plane, and reports what the judge has found."""

import asyncio
from collections import Counter
from dataclasses import dataclass, field
from functools import partial
from math import inf

from harness.background import in_background
from harness.real_controllers.clock import Clock
from harness.real_controllers.judge import breaches
from harness.real_controllers.kubelets import SlowKubelets
from harness.real_controllers.moves import first_moves, moves_of, plans_of
from harness.real_controllers.operator import Operator
from harness.real_controllers.player import Player, namespace_of
from harness.real_controllers.record import Record, node_of, runs
from harness.real_controllers.steps import draw
from harness.real_controllers.timeline import timeline
from harness.week.feed import follow
from sharing_affinity.runtime.kube.client import Client
from sharing_affinity.runtime.kube.login import Login

PATIENCE = 400
"""Beats after the last step or move in which a pod may still start. They outlast all deadlines of a plan."""
_WATCHED = {"Pod": "/api/v1/pods", "ResourceClaim": "/apis/resource.k8s.io/v1/resourceclaims"}


@dataclass
class Outcome:
    """``served`` counts the waiters that ran on a node from which pods had moved for them."""

    moves: int = 0
    served: int = 0
    inputs: Counter = field(default_factory=Counter)
    excuses: Counter = field(default_factory=Counter)
    faults: list = field(default_factory=list)

    def __str__(self):
        lines = [f"inputs: {dict(self.inputs.most_common())}"]
        lines += [f"{self.moves} moves, {self.served} waiters served, {self.excuses.total()} excuses"]
        return "\n".join(lines + [f"{number:5} {name}" for name, number in sorted(self.excuses.items())])


def play(cluster, kubeconfig, seeds, at_once, verbose=False):
    """Print each history that fails, or with ``verbose`` each one. Returns the `Outcome`."""
    outcome = Outcome()
    with Operator(kubeconfig) as operator:
        asyncio.run(_play(cluster, operator, iter(seeds), at_once, partial(_report, outcome, verbose)))
    outcome.faults += operator.faults
    return outcome


async def _play(cluster, operator, seeds, at_once, report):
    async with Client(Login(str(cluster.kubeconfig))) as client:
        clock, kubelets, records = Clock(client, operator), SlowKubelets(client), {}

        def see(kind, changes):
            for body, there in changes:
                body["metadata"].pop("managedFields", None)
                if record := records.get(body["metadata"]["namespace"]):
                    record.see(kind, body, there)
                if kind == "Pod":
                    kubelets.see(body, there)

        async def lane(number):
            await clock.wait(1 + 3 * number)  # only 8 plans repack at a time
            for history in map(draw, seeds):
                record = records[namespace_of(history.seed)] = Record(clock.beats)
                player = Player(history, record, cluster, client, clock, kubelets, operator)
                await player.play()
                await _until_decided(record, clock)
                del records[namespace_of(history.seed)]
                await player.read_events()
                report(history, record, operator.faults)
                await player.clear()

        watches = [follow(client, path, partial(see, kind)) for kind, path in _WATCHED.items()]
        async with (
            in_background(*watches, clock.run(), kubelets.raise_errors()),
            asyncio.TaskGroup() as lanes,
        ):
            for number in range(at_once):
                lanes.create_task(lane(number))


async def _until_decided(record, clock):
    """Wait until all plans have ended, and no promise waits for a pod."""
    steps_ended = clock.beats[-1]
    while record.shifted(max([steps_ended, *(move.version for move in moves_of(record))]), PATIENCE) == inf:
        planning = any(plan.ended == inf for plan in plans_of(record))
        if not planning and not any(one.may_heal and not one.excuse for _, one in breaches(record)):
            return
        await clock.wait(4)


def _report(outcome, verbose, history, record, operator_faults):
    moves, faults = [move for move in moves_of(record) if move.plan], []
    outcome.moves += len(moves)
    outcome.served += sum(_has_served(record, move.plan) for move in first_moves(moves))
    outcome.inputs.update(one.action for one in record.inputs)
    for promise, breach in breaches(record):
        line = f"seed {history.seed}: {promise}: {breach.text}"
        if breach.excuse:
            outcome.excuses[f"{promise}: {breach.excuse.name}"] += 1
            print(f"excused: {line}; {breach.excuse.name}: {breach.excuse.cause.text}")
        else:
            faults.append(line)
    outcome.faults += faults
    # An exception often names a pod, with its namespace in quotes.
    if faults or verbose or any(repr(namespace_of(history.seed)) in fault for fault in operator_faults):
        print(f"=== seed {history.seed}: devices of {history.slots} slots", *faults, "steps:", sep="\n")
        for step in history.steps:
            print(f"  {'in a move' if step.in_move else f'after {step.pause} beats'}: {step}")
        print("beat version", *timeline(record), f"=== end of seed {history.seed}", sep="\n")


def _has_served(record, plan):
    return record.first(plan.waiter, lambda pod: runs(pod) and node_of(pod) == plan.node) < inf
