"""Builds the cluster of a situation, asks `capacity`, and runs its commands in their order."""

import asyncio
import json
import random
from dataclasses import dataclass, field

from harness.control_plane.operator import command
from harness.real_controllers import manifests
from harness.real_controllers.drains.situations import PATIENT, RETRIED, WAITER
from harness.real_controllers.moves import is_evicted
from harness.real_controllers.player import LINGER, PATIENCE, SKIPPED, Player
from harness.real_controllers.record import app_of, runs, uid_of

_LONG_AGO = 3600
"""Seconds by which the end of a container is dated back, so that its Job has no back-off."""


@dataclass
class Trial:
    """The commands that ran, the Jobs afterwards, and the Job of each evicted pod that had one."""

    drains: list = field(default_factory=list)
    jobs: list = field(default_factory=list)
    evicted: list = field(default_factory=list)
    faults: list = field(default_factory=list)


class DrainPlayer(Player):
    async def until_decided(self):
        self._record.trials.append(trial := Trial())
        await self._clock.wait(PATIENCE, lambda: all(map(self._has_claims, self._apps)))
        served = [name for name in self._apps if not name.startswith(WAITER)]
        asked = await self._command("capacity", "--lease=", "--driver", self._nics.driver, "-o", "json")
        assert asked.returncode == 0, asked.stderr
        for drain in json.loads(asked.stdout)["drivers"][0]["drains"]:
            done = await self._command(
                *drain["command"].split()[1:], "--lease=", "--settle=0", "--timeout=200s"
            )
            trial.drains.append(drain["command"])
            if done.returncode:
                trial.faults.append(f"`{drain['command']}` failed: {done.stderr}")
            if self._history.seed >= PATIENT:
                await self._clock.wait(LINGER, lambda: all(map(self._is_whole, served)))
        jobs = [name for name, app in self._apps.items() if app.kind == "Job"]
        await self._clock.wait(1)
        # The controller of Jobs writes its verdict before it lets the pod go.
        await self._clock.wait(2 * PATIENCE, lambda: not self._ending(jobs))
        trial.faults += [f"a pod of {app_of(pod)} was never counted" for pod in self._ending(jobs)]
        trial.jobs = [await self._send("GET", f"{self._collection(name)}/{name}") for name in jobs]
        last = (life[-1].body for life in self._record.lives("Pod").values())
        trial.evicted = [app_of(pod) for pod in last if is_evicted(pod) and app_of(pod) in jobs]

    async def until_whole(self, name):
        await self._clock.wait(PATIENCE, lambda: self._is_whole(name))
        assert self._is_whole(name), f"{name} of seed {self._history.seed} lacks a pod"
        return SKIPPED

    async def crash(self, name):
        """Let a pod use up a retry."""
        pod = self._pods(name)[0]
        await self._kubelets.exit(pod, RETRIED, _LONG_AGO)
        await self._clock.wait(PATIENCE, lambda: uid_of(pod) not in map(uid_of, self._pods(name)))

    def _is_whole(self, name):
        wanted = self._record.workload(name)["spec"][manifests.SIZE[self._apps[name].kind]]
        return sum(map(runs, self._pods(name))) == wanted

    def _has_claims(self, name):
        return any(pod["status"].get("resourceClaimStatuses") for pod in self._pods(name))

    def _ending(self, jobs):
        pods = (pod for name in jobs for pod in self._record.pods(name))
        return [pod for pod in pods if "deletionTimestamp" in pod["metadata"]]

    async def _command(self, *arguments):
        return await asyncio.to_thread(command, self._cluster.kubeconfig, *arguments)

    def _manifest(self, name):
        made, app = super()._manifest(name), self._apps[name]
        if app.kind == "Job":
            pick, template = random.Random(f"{self._history.seed} {name}"), made["spec"]["template"]
            made["spec"] |= app.spec
            ago = 0 if self._history.seed >= PATIENT else _LONG_AGO
            template["metadata"]["annotations"][manifests.EXITS] = f"{pick.choice((137, 143))} {ago}"
            if not app.spec.keys() & {"podFailurePolicy", "backoffLimitPerIndex"}:
                template["spec"]["restartPolicy"] = pick.choice(("Never", "OnFailure"))
        return made
