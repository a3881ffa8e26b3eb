"""Builds the cluster of a situation, and changes its workload as an owner would.

The owner asks `simulate`, applies the change, and watches. If the rollout stops, the owner asks `explain`,
and carries out one of the operator's remedies.
"""

import asyncio
import json
import random
import tempfile
from itertools import cycle, islice
from math import inf
from pathlib import Path

from harness import apps
from harness.operator import command
from harness.real_controllers import manifests, progress
from harness.real_controllers.player import PATIENCE, SKIPPED, Player
from harness.real_controllers.record import devices_of, name_of
from harness.real_controllers.rollouts import judge
from harness.real_controllers.rollouts.situations import IMAGE, NEW, SETTING, WEB, rolling
from harness.real_controllers.steps import NODE_CPU, Step

_LONGEST = 6 * PATIENCE
"""Beats after which pods that keep changing are judged as they are."""
_DUMPED = (
    "nodes,priorityclasses,deviceclasses,resourceslices,sharingaffinityslices,pods,resourceclaims,"
    "resourceclaimtemplates,deployments,replicasets,statefulsets,daemonsets,controllerrevisions,"
    "sharingaffinitydrivers"
)


class RolloutPlayer(Player):
    """A rollout has stopped when nothing has changed for ``rest`` beats. Trials go to ``record.trials``."""

    def __init__(self, *arguments, rest):
        super().__init__(*arguments)
        self._rest, self._devices = rest, {}

    async def until_decided(self):
        for change in self._history.changes:
            await self.until_settled()
            trial = await self._begin(change)
            await self._watch(trial)
            await self._remedy(trial)
            trial.ended = self._now()
            self._record.trials.append(trial)
            if not progress.is_complete(self._record, WEB):
                return

    async def _begin(self, change):
        (image, template), templates = self._revisions[WEB][-1], []
        if change == SETTING:
            template = f"{WEB}-t{next(self._numbers)}"
            templates = [apps.template(template, self._nics.claim_spec(NEW))]
        elif change == IMAGE:
            image = f"v{next(self._numbers)}"
        else:
            image, template = self._revisions[WEB][-2]
        changed = manifests.workload(WEB, self._apps[WEB], self._namespace, image, template)
        if "replicas" in changed["spec"]:
            changed["spec"]["replicas"] = self._record.workload(WEB)["spec"]["replicas"]
        forecast = await asyncio.to_thread(self._simulate, [*templates, changed])
        for body in templates:
            await self._send("POST", self._templates, body)
        await self._do(Step("roll", WEB, (image, template)))
        return judge.Trial(self._history, forecast, self._record.inputs[-1].began)

    def _simulate(self, objects):
        with tempfile.TemporaryDirectory() as folder:
            changed, dump = Path(folder, "changed.yaml"), Path(folder, "dump.json")
            changed.write_text("\n---\n".join(map(json.dumps, objects)))
            source = ("--cluster", "--lease=", "-f")
            if self._history.from_dump:
                dump.write_text(self._cluster.kubectl("get", _DUMPED, "-n", self._namespace, "-o", "json"))
                source = ("-f", dump)
            done = command(self._cluster.kubeconfig, "simulate", "-n", self._namespace, *source, changed)
        assert done.returncode == 0, done.stderr
        return done.stderr.replace(f"{folder}/", "").strip()

    async def _watch(self, trial):
        """Wait until the rollout has finished, or has stopped and no promise waits for more."""

        async def decided():
            if judge.finished(self._record, trial):
                return True
            if progress.is_moving(self._record, WEB):
                return False
            if self._is_still(trial.began, min(self._rest, judge.TOLD_WITHIN)):
                await self._explain(trial)
            if not self._is_still(trial.began, self._rest):
                return False
            await self.read_events()
            healing = any(one.may_heal for _, one in judge.breaches(self._record, trial))
            return not healing and self._is_still(trial.began, self._rest)

        await self._until(decided)
        trial.decided = self._now()

    async def _explain(self, trial):
        """Ask about one pending pod, once for each state in which the pods rest."""
        if trial.explained < (stopped := judge.last_change(self._record)):
            arguments = ("explain", "-n", self._namespace, "--lease=", "pod")
            pods, workload = progress.pending_pods(self._record, WEB), self._record.workload(WEB)
            told = [pod for pod in pods if progress.names_rollout(progress.refusal_of(pod), workload)]
            for pod in (told or pods)[:1]:
                done = await asyncio.to_thread(command, self._cluster.kubeconfig, *arguments, name_of(pod))
                trial.explanation, trial.explained = done.stdout + done.stderr, stopped

    async def _remedy(self, trial):
        if steps := judge.offered(self._record, trial):
            wanted = [step for step in steps if step.action == self._history.remedy]
            trial.remedy = random.Random(f"remedy {self._history.seed}").choice(wanted or steps)
            await self._do(trial.remedy)

            async def complete():
                return progress.is_complete(self._record, WEB)

            await self._until(complete)

    # --- waiting ---

    async def until_settled(self):
        async def settled():
            return not judge.unsettled(self._record)

        await self._until(settled)
        return SKIPPED

    async def _until(self, done):
        """Wait for a condition as long as pods change. The judge reports a condition that never holds."""
        began = self._clock.beats[-1]
        while not (await done() or self._is_still(began, PATIENCE)):
            if self._record.shifted(began, _LONGEST) < inf:
                return
            await self._clock.wait(2)

    def _is_still(self, since, beats):
        last = judge.last_change(
            self._record, state=lambda pod: progress.without_nodes(progress.refusal_of(pod))
        )
        return self._record.shifted(max(since, last), beats) < inf

    def _now(self):
        """Return the resourceVersion after all that the record has."""
        seen = (life[-1].version for life in self._record.lives("Pod").values())
        return max([self._record.inputs[-1].ended, *seen]) + 1

    # --- steps ---

    async def add_node(self, name, devices=None):
        options = {"labels": {manifests.HISTORY: self._namespace}, "allocatable": {"cpu": NODE_CPU}}
        self._nodes[name] = await asyncio.to_thread(self._nics.node, name, **options)
        await self._plug(self._nodes[name], devices or self._history.devices)
        await self.uncordon(name)

    async def roll(self, name, revision):
        await self._roll(name, *revision)

    async def set_max_unavailable(self, name, number):
        await self._set_strategy(name, {"rollingUpdate": {"maxUnavailable": number}})

    async def use_recreate(self, name):
        await self._set_strategy(name, {"type": "Recreate", "rollingUpdate": None})

    async def stop_surging(self, name):
        await self._set_strategy(name, rolling(0, 1))

    async def delete_old_pods(self, name, _):
        """Delete them one after the other without waiting, as kubectl does."""
        for pod in sorted(progress.old_pods(self._record, name), key=name_of):
            await self._send("DELETE", self._nics.path("pod", name_of(pod)))

    async def add_devices(self, _, number):
        each = self._history.devices
        for added in range(0, number, each):
            await self.add_node(f"n{len(self._nodes)}", min(each, number - added))

    async def add_devices_on(self, _, where):
        number, nodes = where
        for node in islice(cycle(nodes), number):
            await self._plug(node, 1)

    async def limit(self):
        """Let the namespace lock no further device."""
        await self.raise_limit(WEB, len(set().union(*map(devices_of, self._record.before("ResourceClaim")))))

    async def raise_limit(self, _, limit):
        await self._bound(lockLimits={"default": limit})

    async def do_all(self, _, steps):
        for step in steps:
            await self._do(step)

    async def _set_strategy(self, name, strategy):
        await self._change(name, progress.strategy_field(self._record.workload(name)), lambda _: strategy)

    async def _plug(self, node, devices):
        self._devices[node] = self._devices.get(node, 0) + devices
        names = [f"eth{number}" for number in range(self._devices[node])]
        await asyncio.to_thread(self._nics.publish, node, names, slots=self._history.slots)
