"""Builds the cluster of a situation, and changes its workloads as an owner would.

The owner asks `simulate`, applies the change, and watches until everything has come to rest. If a rollout has
stopped, the owner asks `explain`, and carries out one of the operator's remedies.
"""

import asyncio
import json
import random
import tempfile
from itertools import cycle, islice
from math import inf
from pathlib import Path

from harness.builders import apps
from harness.control_plane.background import in_background
from harness.control_plane.operator import command
from harness.real_controllers import manifests, progress
from harness.real_controllers.pace import beats_in
from harness.real_controllers.player import PATIENCE, SKIPPED, Player
from harness.real_controllers.record import app_of, devices_of, initializes, name_of, runs
from harness.real_controllers.rollouts import judge, trials
from harness.real_controllers.rollouts.remedies import given_up_in
from harness.real_controllers.rollouts.situations import BATCH, SETTING, UNDO, WEB, rolling
from harness.real_controllers.steps import BY_DEVICE, NODE_CPU, Step

_LONGEST = 6 * PATIENCE
"""Beats after which pods that keep changing are judged as they are."""
_IMPATIENT = 20
"""Beats without a change after which the owner asks `explain` once, although something is under way."""
_DUMPED = (
    "nodes,priorityclasses,deviceclasses,resourceslices,sharingaffinityslices,pods,resourceclaims,"
    "resourceclaimtemplates,deployments,replicasets,statefulsets,daemonsets,controllerrevisions,jobs,"
    "sharingaffinitydrivers,devicetaintrules"
)


class RolloutPlayer(Player):
    """Rollouts have stopped when nothing has changed for ``rest`` beats. Trials go to ``record.trials``."""

    def __init__(self, *arguments, rest):
        super().__init__(*arguments)
        self._rest, self._devices, self._explained = rest, {}, 0
        # Without a Lease, the commands cannot read the operator's settings.
        self._settings = ("-n", self._namespace, f"--lock-preemption={self._history.features.preemption}")

    async def until_decided(self):
        for change in self._history.changes:
            await self.until_settled()
            trial = await self._begin(change)
            async with in_background(*([self._end_job_pods()] if self._history.job_seconds else [])):
                await self._watch(trial)
                await self._remedy(trial)
            trial.ended = self._now()
            self._record.trials.append(trial)
            if not all(progress.is_complete(self._record, name) for name in trial.names):
                return

    async def _begin(self, change):
        templates, changed = [], []
        for name, subnet in self._history.release.items():
            image, template = self._revisions[name][-1]
            if change == UNDO:
                image, template = self._revisions[name][-2]
            elif change == SETTING and subnet:
                template = f"{name}-t{next(self._numbers)}"
                templates.append(apps.template(template, self._nics.claim_spec(subnet)))
            else:
                image = f"v{next(self._numbers)}"
            self._revisions[name].append((image, template))
            changed.append(self._manifest(name))
            if "replicas" in changed[-1]["spec"]:
                changed[-1]["spec"]["replicas"] = self._record.workload(name)["spec"]["replicas"]
        forecast = await asyncio.to_thread(self._simulate, [*templates, *changed])
        for body in templates:
            await self._send("POST", self._templates, body)
        await self._do(Step("apply"))
        return trials.Trial(self._history, forecast, self._record.inputs[-1].began)

    def _manifest(self, name):
        made = super()._manifest(name)
        if name == BATCH:
            made["spec"] |= self._apps[name].spec
        template, is_new = made["spec"]["template"], len(self._revisions[name]) > 1
        if is_new and name in self._history.slow:
            template["metadata"]["annotations"][manifests.WARMS] = str(self._history.slow[name])
        if is_new and name in self._history.inits:
            template["metadata"]["annotations"][manifests.INITS] = str(self._history.inits[name])
            template["spec"]["initContainers"] = [{"name": "init", "image": "download"}]
        return made

    async def _end_job_pods(self):
        while True:
            await self._clock.wait(beats_in(self._history.job_seconds))
            if pod := next(filter(runs, self._pods(BATCH)), None):
                await self._kubelets.finish(pod)

    def _simulate(self, objects):
        with tempfile.TemporaryDirectory() as folder:
            changed, dump = Path(folder, "changed.yaml"), Path(folder, "dump.json")
            changed.write_text("\n---\n".join(map(json.dumps, objects)))
            source = ("--cluster", "--lease=", "-f")
            if self._history.from_dump:
                dump.write_text(self._cluster.kubectl("get", _DUMPED, "-n", self._namespace, "-o", "json"))
                source = ("-f", dump)
            done = command(self._cluster.kubeconfig, "simulate", *self._settings, *source, changed)
        assert done.returncode == 0, done.stderr
        return done.stderr.replace(f"{folder}/", "").strip()

    async def _watch(self, trial):
        """Wait until the rollouts have finished, or all is at rest and no promise waits for more."""

        async def decided():
            if not trials.stopped(self._record, trial):
                return True
            if trials.is_under_way(self._record):
                if not trial.explanations and self._is_still(trial.began, _IMPATIENT):
                    await self._explain(trial)
                return False
            resting = trials.last_change(self._record)
            if self._explained < resting and self._is_still(trial.began, min(self._rest, judge.TOLD_WITHIN)):
                self._explained = resting
                await self._explain(trial)
            if self._explained < resting or not self._is_still(trial.began, self._rest):
                return False
            await self.read_events()
            healing = any(one.may_heal for _, one in judge.breaches(self._record, trial))
            return not healing and self._is_still(trial.began, self._rest)

        await self._until(decided)
        trial.decided = self._now()

    async def _explain(self, trial):
        """Ask about one pending pod of each workload, or else about one that runs its init container."""
        for name in trial.names:
            pods, workload = progress.pending_pods(self._record, name), self._record.workload(name)
            own = [pod for pod in pods if progress.names_rollout(progress.refusal_of(pod), workload)]
            blaming = [pod for pod in pods if given_up_in(progress.refusal_of(pod))]
            for pod in (own or blaming or pods or list(filter(initializes, self._pods(name))))[:1]:
                done = await self._command("explain", *self._settings, "--lease=", "pod", name_of(pod))
                trial.explanations.append((name, done.stdout + done.stderr))

    async def _remedy(self, trial):
        if not (remedies := trials.offered(self._record, trial)):
            return
        wanted = [remedy for remedy in remedies if remedy.action == self._history.remedy]
        if trials.is_outranked(self._record, trial.decided):
            # The remedies that end pods are those that could lose a device.
            wanted = [remedy for remedy in remedies if remedy.disrupted] or wanted
        trial.remedy = random.Random(f"remedy {self._history.seed}").choice(wanted or remedies)
        if trial.remedy.annotated:
            await self._do(Step("annotate", value=trial.remedy.annotated))
        for step in trial.remedy.steps:
            await self._do(step)
        trial.remedied = self._now()

        async def complete():
            return all(progress.is_complete(self._record, name) for name in trial.promised)

        await self._until(complete)

    async def _command(self, *arguments):
        return await asyncio.to_thread(command, self._cluster.kubeconfig, *arguments)

    # --- waiting ---

    async def until_settled(self):
        async def settled():
            return not trials.unsettled(self._record)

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
        def told(pod):
            return app_of(pod) in self._history.release and progress.without_nodes(progress.refusal_of(pod))

        last = trials.last_change(self._record, state=told)
        return self._record.shifted(max(since, last), beats) < inf

    def _now(self):
        """Return the resourceVersion after all that the record has."""
        seen = (life[-1].version for life in self._record.lives("Pod").values())
        return max([self._record.inputs[-1].ended, *seen]) + 1

    # --- steps ---

    async def add_node(self, name, devices=None):
        await self.add_bare_node(name)
        await self._plug(self._nodes[name], devices or self._history.devices)

    async def add_bare_node(self, name):
        options = {"labels": {manifests.HISTORY: self._namespace}, "allocatable": {"cpu": NODE_CPU}}
        self._nodes[name] = await asyncio.to_thread(self._nics.node, name, **options)
        await self.uncordon(name)

    async def plug(self, name):
        await self._plug(self._nodes[name], 1)

    async def plug_cordoned(self, name):
        await self.plug(name)
        node = self._nodes[name]
        done = await self._command("cordon", "device", f"{node}/eth{self._devices[node] - 1}")
        assert done.returncode == 0, done.stderr

    async def apply(self):
        """Change the workloads one after the other without waiting, as Helm does."""
        for name in self._history.release:
            template = self._manifest(name)["spec"]["template"]
            await self._change(name, "template", lambda _, template=template: template)

    async def annotate(self, names):
        """Annotate the pods of some workloads, and wait until they have a deletion cost."""
        body = {"metadata": {"annotations": {BY_DEVICE: "true"}}}
        for pod in (pod for name in names for pod in self._pods(name)):
            if stored := await self._send("PATCH", self._nics.path("pod", name_of(pod)), body):
                self._record.see("Pod", stored)

        async def priced():
            return not trials.lacking_costs(self._record)

        await self._until(priced)

    async def uncordon_nodes(self, _, nodes):
        for name in (name for name, node in self._nodes.items() if node in nodes):
            await self.uncordon(name)

    async def uncordon_devices(self, _, devices):
        for device in (one for one in devices if one.partition("/")[0] in self._devices):
            done = await self._command("uncordon", "device", device)
            assert done.returncode == 0, done.stderr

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

    async def add_devices(self, name, number):
        """Add nodes like the others. Beside a DaemonSet, whose new pods would take devices, use those."""
        if self._record.before("DaemonSet"):
            await self.add_devices_on(name, (number, sorted(self._record.open_nodes())))
            return
        each = self._history.devices
        for added in range(0, number, each):
            await self.add_node(f"n{len(self._nodes)}", min(each, number - added))

    async def add_nodes(self, _, numbers):
        devices, nodes = numbers
        for number in range(nodes):
            await self.add_node(f"n{len(self._nodes)}", len(range(number, devices, nodes)))

    async def add_devices_on(self, _, where):
        number, nodes = where
        for node in islice(cycle(nodes), number):
            await self._plug(node, 1)

    async def limit(self):
        """Let the namespace lock no further device."""
        await self.raise_limit(WEB, len(set().union(*map(devices_of, self._record.before("ResourceClaim")))))

    async def raise_limit(self, _, limit):
        await self._bound(lockLimits={"default": limit})

    async def _set_strategy(self, name, strategy):
        await self._change(name, progress.strategy_field(self._record.workload(name)), lambda _: strategy)

    async def _plug(self, node, devices):
        self._devices[node] = self._devices.get(node, 0) + devices
        names = [f"eth{number}" for number in range(self._devices[node])]
        await asyncio.to_thread(self._nics.publish, node, names, slots=self._history.slots)
