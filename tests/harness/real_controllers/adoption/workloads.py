"""Runs the workloads of a situation on an ordinary driver, and waits until they are at rest."""

import asyncio
import random
from collections.abc import Awaitable

from harness.builders import apps
from harness.real_controllers import manifests
from harness.real_controllers.adoption import judge
from harness.real_controllers.adoption.situations import LABEL, ON_DELETE, RENAMED, UNLABELLED
from harness.real_controllers.player import PATIENCE, SKIPPED, Player
from harness.real_controllers.record import ends, has_finished, image_of, name_of, runs, uid_of
from harness.real_controllers.steps import Step


class Workloads(Player):
    def __init__(self, *arguments: object) -> None:
        super().__init__(*arguments)
        self._labels, self._leaving, self._churn = [LABEL], set(), iter(self._history.churn)
        self._autoscaled = set()
        self._pick, self._may_grow = random.Random(f"pods {self._history.seed}"), True

    async def amid_churn(self, work: Awaitable) -> None:
        await asyncio.gather(work, *map(self._do, next(self._churn, ())))
        await self.until_at_rest()

    async def until_at_rest(self) -> None:
        """Wait until all replicas run. If the pods stop changing before that, the history ends."""
        while not self._is_at_rest():
            running = self._running()
            await self._clock.wait(PATIENCE, self._is_at_rest)
            if not self._is_at_rest() and running == self._running():
                judge.no_replacement_waits(self._record, self._history.shares)
                lacking = [name for name in self._apps if not self._is_whole(name)]
                raise judge.BrokenPromiseError(f"a claim is not released, or replicas are missing: {lacking}")

    def _running(self) -> set[str]:
        return {uid_of(pod) for pod in self._record.before("Pod") if runs(pod)}

    def _is_at_rest(self) -> bool:
        if not all(map(self._is_whole, self._apps)):
            return False
        holding = {uid_of(pod) for pods in judge.holders(self._record).values() for pod in pods}
        return holding == self._running() and len(holding) == judge.used_shares(self._record)

    def _is_whole(self, name: str) -> bool:
        pods = [pod for pod in self._record.pods(name) if not has_finished(pod)]
        stay = all(runs(pod) and not ends(pod) and uid_of(pod) not in self._leaving for pod in pods)
        are_new = all(image_of(pod) == self._revisions[name][-1][0] for pod in pods)
        return len(pods) == self._size(name) and stay and (are_new or self._apps[name].spec == ON_DELETE)

    def _size(self, name: str) -> int:
        return self._record.workload(name)["spec"][manifests.SIZE[self._apps[name].kind]]

    # --- steps ---

    async def delete_pod(self, pod: dict) -> None:
        self._leaving.add(uid_of(pod))
        path = self._nics.path("pod", name_of(pod))
        await self._send("DELETE", path, {"preconditions": {"uid": uid_of(pod)}})

    async def finish(self, name: str) -> str | None:
        if not (pods := list(filter(runs, self._pods(name)))):
            return SKIPPED
        self._leaving.add(uid_of(pod := self._pick.choice(pods)))
        return await (self._kubelets.finish if self._apps[name].kind == "Job" else self.delete_pod)(pod)

    async def rescale(self, name: str) -> str | None:
        """Remove a replica, or bring it back. A required key promises no room for a further replica."""
        if name in self._autoscaled:
            return SKIPPED
        if not self._may_grow or self._apps[name].kind == "Job" or self._apps[name].replicas == 1:
            return SKIPPED
        return await self.scale_up(name, 1 if self._size(name) < self._apps[name].replicas else -1)

    async def add_second_label(self) -> None:
        """Change one workload after the other. A Job is recreated, because its template is immutable."""
        self._labels.append(RENAMED)
        for name, app in list(self._apps.items()):
            if app.subnet == UNLABELLED:
                continue
            for pod in self._pods(name):
                body = {"metadata": {"labels": {RENAMED: app.subnet}}}
                await self._send("PATCH", self._nics.path("pod", name_of(pod)), body)
            if app.kind == "Job":
                self._leaving.update(map(uid_of, self._pods(name)))
                await self.delete(name)
                await self.start(name, app)
            else:
                await self._do(Step("roll_image", name))
            await self.until_at_rest()

    # --- objects ---

    def _publish(self, node: str) -> None:
        devices = [f"gpu{number}" for number in range(self._history.per_node)]
        self._nics.publish(node, devices, slots=self._history.slots, extractors=None, fenced=False)

    async def _create_template(self, name: str, template: str, subnet: str) -> None:
        await self._send("POST", self._templates, apps.template(template, self._nics.claim_spec(None)))

    def _manifest(self, name: str) -> dict:
        made = super()._manifest(name)
        if (tier := self._apps[name].subnet) != UNLABELLED:
            made["spec"]["template"]["metadata"]["labels"] |= dict.fromkeys(self._labels, tier)
        return made
