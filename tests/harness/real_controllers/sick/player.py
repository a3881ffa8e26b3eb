"""Plays a history in a sick cluster.

The player marks a lost node and its pods as the node lifecycle controller does. Kubernetes' own controller
then deletes the pods, and they stay Terminating until the node returns.
"""

import time
from collections.abc import Callable
from math import inf
from typing import Any

from e2e.api import STRATEGIC_PATCH
from harness.real_controllers.excuses import RACE
from harness.real_controllers.manifests import SIZE
from harness.real_controllers.pace import beats_in
from harness.real_controllers.player import LINGER, NEIGHBOUR, SKIPPED
from harness.real_controllers.record import (
    UNREACHABLE,
    Input,
    app_of,
    ends,
    lost_since,
    name_of,
    namespace_of,
    node_of,
    runs,
    uid_of,
)
from harness.real_controllers.sick.judge import STUCK_AFTER, stuck_since
from harness.real_controllers.sick.moments import PINNED, SAFE_WAIT, Json, Moment, deadline
from harness.real_controllers.sick.scheduler import Scheduler
from harness.real_controllers.sick.steps import KUBELET
from harness.real_controllers.steps import Step
from harness.real_controllers.together.player import TogetherPlayer
from harness.week.feed import insist
from sharing_affinity.kube.errors import ApiError

_LEAVING = 8
"""Seconds after which the pods of a lost node have been deleted, and their grace period is over."""


class SickPlayer(TogetherPlayer):
    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        namespaces = [self._namespace, self._namespace + NEIGHBOUR]
        self._scheduler = Scheduler(self._cluster, self._client, self._namespace, namespaces)
        self._stuck: list[Json] = []

    async def set_up(self) -> None:
        await self._scheduler.start()
        await super().set_up()

    async def until_decided(self) -> None:
        await super().until_decided()
        await self._clock.wait(RACE)

    async def clear(self) -> None:
        await self._scheduler.stop()
        await super().clear()

    # --- kube-scheduler and the operator ---

    async def fall_behind(self, how: str) -> None:
        await self._scheduler.fall_behind(how)

    async def catch_up(self) -> None:
        await self._scheduler.catch_up()

    async def failover(self, how: str) -> None:
        began = await self._clock.version()
        async with self._operator.stopped(kill=how == "kill"):
            pass
        self._clock.operator_starts.append((began, await self._clock.version()))

    async def restart(self, how: str, seconds: float = 0) -> None:
        await self._operator.lose_standby()
        await super().restart(how, seconds)

    # --- nodes ---

    async def lose(self, name: str) -> str:
        if self._nodes[name] not in self._lost():
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            self._kubelets.away(self._nodes[name])
            effects = ("NoSchedule", "NoExecute")
            await self._mark(
                "lose", name, [{"key": UNREACHABLE, "effect": e, "timeAdded": now} for e in effects]
            )
        return SKIPPED

    async def regain(self, name: str) -> str:
        if self._nodes[name] in self._lost():
            await self._mark("regain", name, [])
            self._kubelets.back(self._nodes[name])
        return SKIPPED

    async def _mark(self, action: str, name: str, taints: list[Json]) -> None:
        node, began = self._nodes[name], await self._clock.version()
        self._record.see(
            "Node", await self._send("PATCH", f"/api/v1/nodes/{node}", {"spec": {"taints": taints}})
        )
        pods = [pod for pod in self._record.before("Pod") if node_of(pod) == node]
        for pod in filter(runs, pods):
            await self._kubelets.report(pod, node_answers=not taints)
        await self._note(action, f"{action} {name}", began, pods, node)

    def _lost(self) -> set[str]:
        return {name_of(node) for node in self._record.before("Node") if lost_since(node)}

    # --- pods ---

    async def stick(self, name: str, how: str) -> str:
        """Let the running pods of a node not end, whoever deletes them."""
        node, began = self._nodes[name], await self._clock.version()
        pods = [
            pod for pod in self._record.before("Pod") if node_of(pod) == node and runs(pod) and not ends(pod)
        ]
        for pod in pods:
            if how == KUBELET:
                self._kubelets.hang(pod)
            else:
                await self._set_finalizer(pod, True)
        self._stuck += pods
        await self._note("stick", f"stick {name} {how}", began, pods, node)
        return SKIPPED

    async def release(self) -> str | None:
        pods, self._stuck = self._stuck, []
        for pod in pods:
            self._kubelets.release(pod)
            await self._set_finalizer(pod, False)
        return None if pods else SKIPPED

    async def _set_finalizer(self, pod: Json, is_set: bool) -> None:
        field = "finalizers" if is_set else "$deleteFromPrimitiveList/finalizers"
        body = {"metadata": {"uid": uid_of(pod), field: ["example.com/stuck"]}}
        path = f"/api/v1/namespaces/{namespace_of(pod)}/pods/{name_of(pod)}"
        try:
            await insist(self._client, "PATCH", path, body, content_type=STRATEGIC_PATCH)
        except ApiError as error:
            # The pod has begun to end meanwhile, or another pod has its name.
            if "no new finalizers" not in str(error) and "metadata.uid" not in str(error):
                raise

    async def _note(self, action: str, text: str, began: int, pods: list[Json], node: str) -> None:
        """Record an input that has hit a node and its pods, of both teams."""
        ended = await self._clock.version()
        self._record.inputs.append(Input(action, text, began, ended, set(map(app_of, pods)), {node}))

    # --- waiting ---

    async def until_allocated(self, name: str) -> str:
        """Wait until a workload has its pods, and none of them waits beside a free place."""

        def rests() -> bool:
            now = Moment(self._record, inf)
            waiters = [pod for pod in now.waiters if app_of(pod) == name]
            claimed = len(waiters) + sum(app_of(one.pod) == name for one in now.holders)
            return claimed >= self._size(name) and not any(map(now.nodes_for, waiters))

        await self._clock.wait(LINGER, rests)
        return SKIPPED

    async def until_served(self, name: str) -> str:
        """Wait until all replicas of a workload have devices on nodes that answer."""

        def is_served(now: Moment) -> bool:
            pods = (one.pod for one in now.holders if one.node not in self._lost())
            return sum(app_of(pod) == name and not ends(pod) for pod in pods) >= self._size(name)

        return await self._until(is_served, SAFE_WAIT + _LEAVING * bool(self._lost()))

    async def until_moved(self, name: str) -> str:
        """Wait until no pod of a workload has lost its device, and waits beside a node without holders."""

        def has_moved(now: Moment) -> bool:
            losers = [pod for pod in now.waiters if app_of(pod) == name and now.last_loss(pod)]
            return not (losers and now.open_nodes - {one.node for one in now.holders})

        return await self._until(has_moved, PINNED)

    async def until_stuck(self) -> str:
        """Wait until all holders that are being deleted are gone, or count as stuck."""

        def are_stuck(now: Moment) -> bool:
            ending = (one.pod for one in now.holders if ends(one.pod))
            return all(stuck_since(self._record, pod, inf, STUCK_AFTER + 2) < inf for pod in ending)

        await self._clock.wait(beats_in(STUCK_AFTER), lambda: are_stuck(Moment(self._record, inf)))
        return await self._until(are_stuck, _LEAVING)

    async def until_quiet(self) -> str:
        """Wait until all holders run, and no pod waits beside a free place."""

        def is_quiet(now: Moment) -> bool:
            waiters = filter(now.has_headroom, now.waiters)
            runs_on = all(runs(one.pod) and not ends(one.pod) for one in now.holders)
            return runs_on and not any(map(now.nodes_for, waiters))

        return await self._until(is_quiet, SAFE_WAIT)

    async def _until(self, test: Callable[[Moment], bool], seconds: float) -> str:
        """Wait for a state. Give up when a promise that is due after some seconds has been broken."""
        record, since = self._record, await self._clock.version()
        while record.shifted(deadline(record, since, seconds), RACE) == inf and not test(Moment(record, inf)):
            await self._clock.wait(1)
        return SKIPPED

    def _size(self, name: str) -> int:
        workload = self._record.workload(name)
        return workload["spec"][SIZE[workload["kind"]]] if workload else 0

    async def _do(self, step: Step) -> None:
        """The second team's player cannot wait for its workloads, so this one does."""
        if step.action in ("until_allocated", "until_served", "until_moved"):
            await getattr(self, step.action)(step.target)
        else:
            await super()._do(step)
