"""`simulate --cluster` foresees which pods the real controllers replace, on each version of Kubernetes."""

import asyncio
import json
import tempfile
from dataclasses import dataclass
from pathlib import Path

import pytest
from harness.control_plane.operator import command
from harness.control_plane.priorities import cluster_with_priorities
from harness.real_controllers.lanes import side_by_side
from harness.real_controllers.operator import SHIPPED, Operator
from harness.real_controllers.player import LINGER, PATIENCE, Player
from harness.real_controllers.record import name_of, node_of, owner_of, runs, uid_of
from harness.real_controllers.steps import SMALL, App, History

pytestmark = [pytest.mark.integration, pytest.mark.long]

WEB = "web"
QUIET = 20
"""Beats in which the pods must stay as foreseen."""


@dataclass(frozen=True)
class Case:
    """``pods`` are on the only device of each node, by rising ordinal. ``replaced`` is for 1.36 and 1.37."""

    pods: tuple
    spec: dict
    replaced: tuple
    kind: str = "StatefulSet"
    prelude: str = ""


def members(policy, start=0, **update):
    strategy = {"rollingUpdate": update}
    return {"podManagementPolicy": policy, "ordinals": {"start": start}, "updateStrategy": strategy}


def daemons(surge):
    return {"updateStrategy": {"rollingUpdate": {"maxSurge": surge, "maxUnavailable": 1 - surge}}}


CASES = {
    "ordered pair": Case((2,), members("OrderedReady", maxUnavailable=2), (1, 2)),
    "parallel pair": Case((2,), members("Parallel", maxUnavailable=2), (1, 2)),
    "ordered batch stops": Case((3,), members("OrderedReady", maxUnavailable=2), (1, 2)),
    "parallel batch stops": Case((3,), members("Parallel", maxUnavailable=2), (1, 2)),
    "parallel goes on": Case((2, 2, 2), members("Parallel", maxUnavailable=3), (1, 6)),
    "percentage": Case((2, 2), members("OrderedReady", maxUnavailable="50%", partition=2), (1, 2)),
    "first ordinal": Case((2, 1), members("Parallel", start=5, partition=2), (1, 1)),
    "unready old pod": Case((3,), members("Parallel", maxUnavailable=1), (1, 1), prelude="fail_lowest"),
    "unready below the partition": Case(
        (1, 1), members("Parallel", partition=1), (1, 0), prelude="fail_lowest"
    ),
    "rollback with no new pod": Case((1, 1), daemons(1), (0, 0), "DaemonSet", "roll_back"),
    "rollback with a new pod": Case((1, 1), daemons(0), (0, 0), "DaemonSet", "roll_back"),
}


class Forecaster(Player):
    """Changes the subnet, or after a rollback nothing. The record's trial is the forecast and the result."""

    async def until_decided(self):
        case = list(CASES.values())[self._history.seed]
        await self._build(case)
        if case.prelude:
            await getattr(self, case.prelude)()
        if case.kind == "StatefulSet":
            self._revisions[WEB].append(("v0", await self._new_template(WEB, "b")))
        before = {uid_of(pod) for pod in self._pods(WEB)}
        claims = {name_of(one): owner_of(one) for one in self._record.before("ResourceClaim")}
        manifest = self._manifest(WEB)
        manifest["spec"] |= {"replicas": sum(case.pods)} if case.kind == "StatefulSet" else {}
        answer = await asyncio.to_thread(self._simulate, manifest)
        kept = {claims.get(one["name"]) for one in answer["claims"] if one["namespace"] == self._namespace}
        new = {
            one["name"]: bool(one["node"]) for one in answer["pods"] if one["namespace"] == self._namespace
        }
        forecast = new, before - kept

        def seen():
            pods = {uid_of(pod): pod for pod in self._pods(WEB)}
            made = {name_of(pod): bool(node_of(pod)) for uid, pod in pods.items() if uid not in before}
            return made, before - pods.keys()

        await self._send("PATCH", f"{self._collection(WEB)}/{WEB}", manifest)
        await self._clock.wait(PATIENCE, lambda: seen() == forecast)
        await self._clock.wait(QUIET)
        self._record.trials.append((forecast, seen()))

    async def _build(self, case):
        for number, count in enumerate(case.pods):
            await self.add_node(f"n{number}")
            if not number:
                app = App(case.kind, "a", count, 1, SMALL, False, False, starts=1, ends=0, spec=case.spec)
                await self.start(WEB, app)
            else:
                await self.scale_up(WEB, count)
            await self._until_running(sum(case.pods[: number + 1]))
            await self.cordon(f"n{number}")
        for node in self._nodes:
            await self.uncordon(node)

    async def _until_running(self, count):
        def done():
            return [*map(runs, self._record.pods(WEB))] == [True] * count

        await self._clock.wait(PATIENCE, done)
        assert done()

    async def fail_lowest(self):
        await self._kubelets.fail(min(self._pods(WEB), key=name_of))
        await self._clock.wait(2)

    async def roll_back(self):
        """Go to an image that never becomes ready, and back."""
        first = {uid_of(pod) for pod in self._pods(WEB)}
        await self.break_image(WEB)
        await self._clock.wait(
            PATIENCE, lambda: any(runs(p) and uid_of(p) not in first for p in self._pods(WEB))
        )
        broken = {uid_of(pod) for pod in self._pods(WEB)} - first
        await self.undo(WEB)
        await self._clock.wait(LINGER, lambda: broken.isdisjoint(map(uid_of, self._record.pods(WEB))))
        await self._until_running(len(first))
        assert first & {uid_of(pod) for pod in self._pods(WEB)}

    def _simulate(self, manifest):
        with tempfile.TemporaryDirectory() as folder:
            (file := Path(folder, "web.json")).write_text(json.dumps(manifest))
            arguments = ("--cluster", "--lease=", "-n", self._namespace, "-o", "json", "-f", file)
            done = command(self._cluster.kubeconfig, "simulate", *arguments)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)


@pytest.mark.parametrize(("column", "version"), [(0, "1.36"), (1, "1.37")])
def test_the_controllers_of_a_version_do_what_simulate_says(column, version):
    trials, histories = {}, [History(seed, 4, ()) for seed in range(len(CASES))]

    def report(history, record):
        (trials[list(CASES)[history.seed]],) = record.trials

    with (
        cluster_with_priorities("daemonset", kubernetes=version) as (cluster, kubeconfig),
        Operator(cluster, kubeconfig, SHIPPED) as operator,
    ):
        asyncio.run(side_by_side(cluster, operator, histories, Forecaster, report, at_once=len(CASES)))

    assert {name: trial for name, trial in trials.items() if trial[0] != trial[1]} == {}
    replaced = {name: len(gone) for name, (_, (_, gone)) in trials.items()}
    assert replaced == {name: case.replaced[column] for name, case in CASES.items()}
    assert not operator.faults
