"""Kubelets whose pods take time to start and to end. Some pods never become ready, and some hang.

Slow starts and ends count beats, because they have to outlast durations of the operator. The usual ones count
seconds, as grace periods do, and so they go on while no operator runs.
"""

import asyncio
import time
from contextlib import suppress

from e2e.api import STRATEGIC_PATCH
from harness.real_controllers.manifests import ENDS, EXITS, INITS, STARTS, WARMS
from harness.real_controllers.pace import beats_in
from harness.real_controllers.record import (
    has_finished,
    image_of,
    name_of,
    namespace_of,
    node_of,
    owner_of,
    uid_of,
)
from harness.real_controllers.steps import BROKEN
from harness.week.feed import insist
from harness.week.kubelets import Kubelets

_LONG_AGO = 3600
"""Seconds by which the start of an init container is dated back. That is far more than `--grace`."""


class SlowKubelets(Kubelets):
    def __init__(self, client, clock):
        super().__init__(client)
        self._clock, self._initialized_at = clock, {}
        self.broken = set()
        """Namespaces and workloads whose new pods never become ready."""
        self._failing, self._slow, self._hanging, self._warm_at = set(), {}, {}, {}

    def slow_down(self, pod, seconds):
        """Let one pod take longer to end than the others of its workload."""
        self._slow[uid_of(pod)] = seconds

    def hang(self, pod):
        """Let a pod not end until `release`."""
        self._hanging.setdefault(uid_of(pod), asyncio.Event())

    def release(self, pod):
        if hanging := self._hanging.pop(uid_of(pod), None):
            hanging.set()

    async def report(self, pod, node_answers):
        """Report the readiness of a running pod whose node was lost, or has returned."""
        await self._report(pod, "Running", ready=node_answers and not self._fails(pod))

    async def fail(self, pod):
        """Let the readiness probe of a pod fail from now on."""
        self._failing.add(uid_of(pod))
        if pod["status"]["phase"] == "Running":
            await self._report(pod, "Running", ready=False)

    async def finish(self, pod):
        await self._report(pod, "Succeeded")

    async def exit(self, pod, code, ago):
        """Report that the container of a pod has failed some seconds ago."""
        state = {"terminated": {"exitCode": code, "finishedAt": _stamp(ago)}}
        await self._patch(pod, {"phase": "Failed", "containerStatuses": [{"name": "main", "state": state}]})

    async def _patch(self, pod, status):
        path = f"/api/v1/namespaces/{namespace_of(pod)}/pods/{name_of(pod)}/status"
        await insist(self._client, "PATCH", path, {"status": status}, content_type=STRATEGIC_PATCH)

    async def _initialize(self, pod, beats):
        """Run the init container, while the phase stays Pending. Later pods find its download on the node."""
        began, key = _stamp(_LONG_AGO), (node_of(pod), owner_of(pod))
        done_at = self._initialized_at.setdefault(key, len(self._clock.beats) + beats)
        conditions = {"PodScheduled": "True", "PodReadyToStartContainers": "True", "Initialized": "False"}
        running = {
            "startTime": began,
            "conditions": [
                {"type": kind, "status": value, "lastTransitionTime": began}
                for kind, value in conditions.items()
            ],
            "initContainerStatuses": [{"name": "init", "state": {"running": {"startedAt": began}}}],
        }
        await self._patch(pod, running)
        await self._clock.wait(done_at - len(self._clock.beats))
        done = {
            "conditions": [{"type": "Initialized", "status": "True", "lastTransitionTime": _stamp(0)}],
            "initContainerStatuses": [
                {"name": "init", "state": {"terminated": {"exitCode": 0, "finishedAt": _stamp(0)}}}
            ],
        }
        await self._patch(pod, done)

    async def _run(self, pod, node):
        await asyncio.sleep(_seconds(pod, STARTS))
        while not await self._prepared(pod, node):  # noqa: ASYNC110 - the server's state
            await asyncio.sleep(1)
        await self._there(node)
        if beats := beats_in(_seconds(pod, INITS)):
            await self._initialize(pod, beats)
        if beats := beats_in(_seconds(pod, WARMS)):
            warm_at = self._warm_at.setdefault((node, owner_of(pod)), len(self._clock.beats) + beats)
            await self._clock.wait(warm_at - beats // 2 - len(self._clock.beats))
            await self._report(pod, "Running", ready=False)
            await self._clock.wait(warm_at - len(self._clock.beats))
        await self._report(pod, "Running", ready=not self._fails(pod))

    def _fails(self, pod):
        is_broken = (namespace_of(pod), pod["metadata"].get("labels", {}).get("app")) in self.broken
        return is_broken or image_of(pod).startswith(BROKEN) or uid_of(pod) in self._failing

    async def _end(self, pod, node):
        if not has_finished(pod):
            if seconds := self._slow.get(uid_of(pod)):
                with suppress(TimeoutError):
                    async with asyncio.timeout(pod["spec"]["terminationGracePeriodSeconds"]):
                        await self._clock.wait(beats_in(seconds))
            else:
                await asyncio.sleep(_seconds(pod, ENDS))
            if hanging := self._hanging.get(uid_of(pod)):
                await hanging.wait()
            await self._there(node)
            if exits := pod["metadata"].get("annotations", {}).get(EXITS):
                await self.exit(pod, *map(int, exits.split()))
            else:
                await self.finish(pod)
        await super()._end(pod, node)


def _stamp(ago):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - ago))


def _seconds(pod, annotation):
    """Return the time that an annotation gives. Placeholder pods have none."""
    return float(pod["metadata"].get("annotations", {}).get(annotation, 0))
