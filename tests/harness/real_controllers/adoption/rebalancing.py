"""Runs `rebalance`, the first time with the trouble of the situation, and shows the result to the judge."""

import asyncio
import json
from collections import Counter

from harness.builders import apps
from harness.cli import forks
from harness.control_plane.operator import command
from harness.real_controllers.adoption import judge
from harness.real_controllers.adoption.workloads import Workloads
from harness.real_controllers.record import app_of
from harness.real_controllers.steps import Step


class Rebalancing(Workloads):
    _has_run = False

    async def rebalance(self, counts: Counter, log: list[str]) -> bool:
        """Returns whether a pod stays for lack of room. Without Jobs, ``counts`` gets a lower bound too."""
        trouble, is_first, self._has_run = self._history.trouble, not self._has_run, True
        deployments = [name for name, app in self._apps.items() if app.kind == "Deployment"]
        if is_first and trouble == "autoscaler":
            await self._autoscale(deployments)
        elif is_first and trouble:
            counts[trouble] += await self._judged(self._in_trouble(trouble, deployments))
        least, foreseen = judge.outside_largest_tier(self._record), await self._answer("--dry-run")
        log.append(f"{judge.tiers(self._record)}\ndry run: {foreseen}")
        done = await self._judged(self._answer())
        log.append(f"rebalance: {done}")
        judge.run_is_finished(self._record, foreseen, done, again=await self._answer("--dry-run"))
        counts.update({"moves": len(done["moves"]), "runs": 1})
        if all(app.kind != "Job" for app in self._apps.values()):
            counts.update(
                least=least * is_first, separating=sum(move["reason"] == "Mixed" for move in done["moves"])
            )
        return any("no clean device" in pod["reason"] for pod in done["stays"])

    async def _judged(self, work):
        began, sizes = await self._clock.version(), {name: self._size(name) for name in self._apps}
        rolled = {name: len(revisions) for name, revisions in self._revisions.items()}
        result = await work
        await self._clock.wait(2)
        await self.until_at_rest()
        for name, app in self._apps.items():
            by_rollout = sizes[name] // 4 if len(self._revisions[name]) > rolled[name] else 0
            down = by_rollout if app.kind == "Deployment" else int(app.kind == "StatefulSet")
            judge.replicas_stay_available(self._record, name, sizes[name] - down, int(began))
        return result

    async def _in_trouble(self, trouble: str, deployments: list[str]) -> bool:
        """Returns whether a move was open for the trouble."""
        flags = ["--timeout=3s"] if trouble == "never ready" else []
        broken = {(self._namespace, name) for name in deployments if flags}
        self._kubelets.broken |= broken
        process = forks.start([*self._words(*flags), f"--kubeconfig={self._cluster.kubeconfig}"])
        output = asyncio.create_task(asyncio.to_thread(process.stdout.read))
        while not (released := judge.released(self._record)) and not output.done():  # noqa: ASYNC110
            await asyncio.sleep(0.02)
        if released and trouble == "killed":
            process.kill()
        elif released and trouble == "failover":
            await self._do(Step("restart", "kill"))
        elif released and trouble in ("rollout", "deletion"):
            await self._do(Step("roll_image" if trouble == "rollout" else "delete", app_of(released[0])))
        text, code = await output, await asyncio.to_thread(process.wait, 60)
        process.stdout.close()
        self._kubelets.broken -= broken
        if "Traceback" in text or code not in (0, 1, -9):
            raise judge.BrokenPromiseError(f"rebalance ended with {code}: {text}")
        if released and trouble == "killed":
            await self._answer("--max-moves=0")  # only finishes what is open
        return bool(released)

    async def _autoscale(self, deployments: list[str]) -> None:
        """Without metrics, a HorizontalPodAutoscaler still sets `replicas` back into its bounds."""
        path = self._path("autoscaling/v2", "horizontalpodautoscalers")
        for name in deployments:
            await self._send("POST", path, apps.autoscaler("Deployment", name, *[self._size(name)] * 2))
        self._autoscaled = set(deployments)

    def _words(self, *flags: str) -> list[str]:
        return ["rebalance", "--driver", self._nics.driver, "-n", self._namespace, "--allow-downtime", *flags]

    async def _answer(self, *flags: str) -> dict:
        return json.loads(await self._command(*self._words(*flags), "-o", "json", codes=(0, 1)))

    async def _command(self, *arguments: str, codes: tuple[int, ...] = (0,)) -> str:
        done = await asyncio.to_thread(command, self._cluster.kubeconfig, *arguments)
        if done.returncode not in codes or not done.stdout:
            raise judge.BrokenPromiseError(f"`{' '.join(arguments)}` failed: {done.stderr}")
        return done.stdout
