"""Runs `rebalance`, the first time with the trouble of the situation, and shows the result to the judge."""

import asyncio
import json
import signal
from collections import Counter
from math import inf

from harness.builders import apps
from harness.cli import forks
from harness.control_plane.operator import command
from harness.real_controllers.adoption import judge
from harness.real_controllers.adoption.situations import SIGNALS, is_constrained
from harness.real_controllers.adoption.workloads import Workloads
from harness.real_controllers.record import app_of, condition, runs
from harness.real_controllers.safe_moves.judge import Span
from harness.real_controllers.steps import Step

_LIMITS = {"limited": 2}
_FLAGS = {"never ready": ["--timeout=3s"], "never recovers": ["--timeout=3s"], "limited": ["--max-moves=2"]}
_ASK_FOR_A_DRAIN = ("no clean device", "all replicas would be on one node")


class Rebalancing(Workloads):
    _has_run = False

    async def rebalance(self, counts: Counter, log: list[str]) -> bool:
        """Returns whether the page advises a drain. Without Jobs, ``counts`` gets a lower bound too."""
        trouble, is_first, self._has_run = self._history.trouble, not self._has_run, True
        deployments = [name for name, app in self._apps.items() if app.kind == "Deployment"]
        if is_first and trouble == "autoscaler":
            await self._autoscale(deployments)
        elif is_first and trouble:
            counts[trouble] += await self._judged(
                self._in_trouble(trouble, deployments), counts, _LIMITS.get(trouble, inf)
            )
        least, foreseen = judge.outside_largest_tier(self._record), await self._answer("--dry-run")
        log.append(f"{judge.tiers(self._record)}\ndry run: {foreseen}")
        leaders = len(self._clock.operator_starts)
        done = await self._judged(self._answer(), counts)
        has_new_leader = len(self._clock.operator_starts) > leaders
        log.append(f"rebalance: {done}")
        judge.run_is_finished(self._record, done, again=await self._answer("--dry-run"))
        judge.dry_run_was_right(self._record, foreseen, done, has_new_leader=has_new_leader)
        counts.update({"moves": len(done["moves"]), "runs": 1})
        if all(app.kind != "Job" for app in self._apps.values()):
            counts.update(
                least=least * is_first, separating=sum(move["reason"] == "Mixed" for move in done["moves"])
            )
        return any(reason in pod["reason"] for pod in done["stays"] for reason in _ASK_FOR_A_DRAIN)

    async def _judged(self, work, counts: Counter, most_moves: float = inf):
        began, sizes = await self._clock.version(), {name: self._size(name) for name in self._apps}
        rolled = {name: len(revisions) for name, revisions in self._revisions.items()}
        result = await work
        await self._clock.wait(2)
        await self.until_at_rest()
        flags = self._history.flags
        span = Span(
            self._record,
            began,
            await self._clock.version(),
            deletes_empty_dirs="--delete-emptydir-data" in flags,
            allows_downtime="--allow-downtime" in flags,
            most_moves=most_moves,
        )
        judge.moves_are_safe(span)
        counts["evicted first"] += len(span.evicted_first())
        for name, app in self._apps.items():
            bounds = app.spec.get("strategy", {}).get("rollingUpdate", {})
            needs_downtime = app.kind == "StatefulSet" or bounds.get("maxSurge") == 0 or is_constrained(app)
            down = int(needs_downtime and span.allows_downtime)
            if len(self._revisions[name]) > rolled[name]:
                down += bounds.get("maxUnavailable", sizes[name] // 4)
            judge.replicas_stay_available(self._record, name, sizes[name] - down, int(began))
        return result

    async def _in_trouble(self, trouble: str, deployments: list[str]) -> bool:
        """Returns whether a move was open for the trouble."""
        if trouble == "two runs":
            answers = await asyncio.gather(self._answer(), self._answer())
            if failed := [one for answer in answers for one in answer["failed"]]:
                raise judge.BrokenPromiseError(f"two runs have disturbed each other: {failed}")
            return any(answer["moves"] for answer in answers)
        never_ready = {"never ready": deployments, "never recovers": self._apps}.get(trouble, ())
        broken = {(self._namespace, name) for name in never_ready}
        self._kubelets.broken |= broken
        flags = _FLAGS.get(trouble, ())
        process = forks.start([*self._words(*flags), f"--kubeconfig={self._cluster.kubeconfig}"])
        output = asyncio.create_task(asyncio.to_thread(process.stdout.read))
        while not (released := judge.released(self._record)) and not output.done():  # noqa: ASYNC110
            await asyncio.sleep(0.02)
        if released and trouble == "killed":
            process.kill()
        elif released and trouble in SIGNALS:
            process.send_signal(signal.Signals[trouble])
        elif released and trouble == "failover":
            await self._do(Step("restart", "kill"))
        elif released and trouble in ("rollout", "deletion"):
            await self._do(Step("roll_image" if trouble == "rollout" else "delete", app_of(released[0])))
        text, code = await output, await asyncio.to_thread(process.wait, 60)
        process.stdout.close()
        self._kubelets.broken -= broken
        for pod in self._record.before("Pod"):
            if broken and runs(pod) and not condition(pod, "Ready"):
                await self._kubelets.report(pod, node_answers=True)
        if "Traceback" in text or code not in (0, 1, -9, 130):
            raise judge.BrokenPromiseError(f"rebalance ended with {code}: {text}")
        if released and trouble == "killed":
            await self._answer("--max-moves=0")  # only finishes what is open
        return bool(released) or "evicted pod" in text

    async def _autoscale(self, deployments: list[str]) -> None:
        """Without metrics, a HorizontalPodAutoscaler still sets `replicas` back into its bounds."""
        path = self._path("autoscaling/v2", "horizontalpodautoscalers")
        for name in deployments:
            await self._send("POST", path, apps.autoscaler("Deployment", name, *[self._size(name)] * 2))
        self._autoscaled = set(deployments)

    def _words(self, *flags: str) -> list[str]:
        return [
            "rebalance",
            "--driver",
            self._nics.driver,
            "-n",
            self._namespace,
            *self._history.flags,
            *flags,
        ]

    async def _answer(self, *flags: str) -> dict:
        return json.loads(await self._command(*self._words(*flags), "-o", "json", codes=(0, 1)))

    async def _command(self, *arguments: str, codes: tuple[int, ...] = (0,)) -> str:
        done = await asyncio.to_thread(command, self._cluster.kubeconfig, *arguments)
        if done.returncode not in codes or not done.stdout:
            raise judge.BrokenPromiseError(f"`{' '.join(arguments)}` failed: {done.stderr}")
        return done.stdout
