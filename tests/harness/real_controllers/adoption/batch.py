"""Plays situations in waves on one control plane. No operator runs until the clusters of a wave are full."""

import asyncio
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from e2e.cluster import Cluster
from harness.control_plane.background import in_background
from harness.real_controllers.adoption import judge
from harness.real_controllers.adoption.administrator import Administrator, Trial
from harness.real_controllers.adoption.situations import Situation, draw
from harness.real_controllers.clock import Clock
from harness.real_controllers.kubelets import SlowKubelets
from harness.real_controllers.lanes import _WATCHED
from harness.real_controllers.operator import SHIPPED
from harness.real_controllers.record import Record
from harness.real_controllers.sick.operators import Operators
from harness.real_controllers.steps import namespace_of
from harness.real_controllers.timeline import timeline
from harness.week.feed import Change, follow
from sharing_affinity.engine import Options
from sharing_affinity.kube.client import Client
from sharing_affinity.kubeconfig.login import Login


@dataclass
class Outcome:
    counts: Counter = field(default_factory=Counter)
    faults: list[str] = field(default_factory=list)


class LateOperators(Operators):
    """A leader and a standby with the shipped fence. They start only with `install`."""

    def __init__(self, cluster: Cluster, kubeconfig: Path) -> None:
        super().__init__(cluster, kubeconfig, SHIPPED, [])
        self._flags += (f"--fence-settle={Options().fence_settle}", f"--cool-down={Options().cool_down}")
        self._process = None

    def __enter__(self) -> LateOperators:
        return self

    def __exit__(self, *_: object) -> None:
        if self._process:
            super().__exit__()

    async def install(self) -> None:
        async with self._lock:
            if not self._process:
                await asyncio.to_thread(self._start)

    async def answer(self) -> None:
        if self._process:
            await super().answer()

    async def mixed_devices(self, driver: str) -> int:
        async with self._lock:
            return int(await asyncio.to_thread(self._process.metric, "devices_with_mixed_pods", driver))


def play(cluster: Cluster, kubeconfig: Path, seeds: Sequence[int], at_once: int) -> Outcome:
    """Print the figures of each history, and all of one that fails."""
    outcome = Outcome()
    for first in range(0, len(seeds), at_once):
        with LateOperators(cluster, kubeconfig) as operator:
            asyncio.run(_wave(cluster, operator, seeds[first : first + at_once], outcome))
        outcome.faults += operator.faults
    return outcome


async def _wave(cluster: Cluster, operator: LateOperators, seeds: Sequence[int], outcome: Outcome) -> None:
    """`lanes` cannot do this: it first waits for the pod webhook, which the operator serves."""
    async with Client(Login(str(cluster.kubeconfig))) as client:
        clock, filled = Clock(client, operator), asyncio.Barrier(len(seeds))
        kubelets, records = SlowKubelets(client, clock), {namespace_of(s): Record(clock.beats) for s in seeds}

        def see(kind: str, changes: Sequence[Change]) -> None:
            for body, there in changes:
                body["metadata"].pop("managedFields", None)
                if record := records.get(body["metadata"]["namespace"]):
                    record.see(kind, body, there)
                if kind == "Pod":
                    kubelets.see(body, there)

        async def lane(situation: Situation) -> None:
            record = records[namespace_of(situation.seed)]
            player = Administrator(situation, record, cluster, client, clock, kubelets, operator)
            await player.play()
            await player.until_at_rest()
            await filled.wait()
            await operator.install()
            _report(outcome, situation, record, await player.follow_the_page())
            await player.clear()

        watches = [follow(client, path, partial(see, kind)) for kind, path in _WATCHED.items()]
        async with in_background(*watches, clock.run(), kubelets.raise_errors()):
            await clock.wait(1)
            await asyncio.gather(*(lane(draw(seed)) for seed in seeds))
        print(f"{len(clock.beats)} beats in {clock.times[-1] - clock.times[0]:.0f} seconds")


def _report(outcome: Outcome, situation: Situation, record: Record, trial: Trial) -> None:
    failovers = sum(one.action == "restart" for one in record.inputs)
    trial.counts.update(failovers=failovers, renamed=int(situation.renames))
    outcome.counts += trial.counts
    print(f"{situation}: {dict(+trial.counts)}")
    if trial.fault:
        outcome.faults.append(f"seed {situation.seed}: {trial.fault}")
        print(f"=== {outcome.faults[-1]}", *trial.log, judge.tiers(record), *timeline(record), sep="\n")
