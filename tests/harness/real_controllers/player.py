"""Carries out the steps of one history, in a namespace with its own nodes, drivers and classes.

An action that does not apply to its target returns `SKIPPED`. It is no input then, so it excuses nothing.
Only the player changes the specs of workloads and nodes, so it records them from the server's answers.
"""

import asyncio
from dataclasses import replace
from itertools import count
from math import inf

from e2e import local
from e2e.api import STRATEGIC_PATCH
from harness.builders import apps
from harness.control_plane.adopted import DRIVERS
from harness.control_plane.operator import MERGE, Site
from harness.real_controllers import manifests
from harness.real_controllers.judge import EVICTIONS_END, breaches
from harness.real_controllers.moves import is_released, moves_of, plans_of
from harness.real_controllers.record import (
    Input,
    app_of,
    condition,
    cpu_of,
    ends,
    name_of,
    node_of,
    runs,
    uid_of,
)
from harness.real_controllers.steps import BROKEN, HOME, NODE_CPU, OTHERS, SMALL, VICTIM, WAITER, namespace_of
from harness.week.feed import insist
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.evictions import eviction

_PLANNING = 12
"""The beats in which a rest expects moves for a pending pod. The operator first reads the workloads."""
SKIPPED = "skipped"
NEIGHBOUR = "-neighbour"
"""Ends the name of a second namespace of a history."""
PATIENCE = 400
"""Beats after the last step or move in which a pod may still start. They outlast all deadlines of a plan."""
LINGER = 60
"""Beats that a step waits at most for its moment. No promise depends on that."""


class Player:
    breaches = staticmethod(breaches)

    def __init__(self, history, record, cluster, client, clock, kubelets, operator, namespace=""):
        self._history, self._record, self._cluster, self._client = history, record, cluster, client
        self._clock, self._kubelets, self._operator = clock, kubelets, operator
        self._namespace = namespace or namespace_of(history.seed)
        self._apps, self._revisions, self._nodes, self._numbers = {}, {}, {}, count(1)
        self._templates = self._path("resource.k8s.io/v1", "resourceclaimtemplates")
        self._budgets = self._path("policy/v1", "poddisruptionbudgets")

    async def set_up(self):
        await asyncio.to_thread(self._prepare)
        await self._send("POST", self._templates, apps.template(manifests.GPU, self._gpus.claim_spec(None)))

    async def play(self):
        await self.set_up()
        for step in self._history.steps:
            move = await self._moment(step)
            for target in self._targets(step.target, move):
                await self._do(replace(step, target=target))

    async def until_decided(self):
        """Wait until all plans have ended, and no promise waits for a pod."""
        record, steps_ended = self._record, self._clock.beats[-1]

        def last_event():
            latest = max([steps_ended, *(move.version for move in moves_of(record))])
            return min(latest, record.shifted(steps_ended, EVICTIONS_END))

        while record.shifted(last_event(), PATIENCE) == inf:
            planning = any(plan.ended == inf for plan in plans_of(record))
            if not planning and not any(one.may_heal and not one.excuse for _, one in self.breaches(record)):
                return
            await self._clock.wait(4)

    async def read_events(self):
        for event in await asyncio.to_thread(self._nics.events):
            self._record.see("Event", event)

    async def clear(self):
        for name in list(self._apps):
            await self.delete(name)
        await self._send("DELETE", self._budgets)
        await asyncio.to_thread(self._close_sites)

    def _close_sites(self):
        self._nics.close()
        self._gpus.close()

    def _prepare(self):
        self._cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": self._namespace}})
        local.wait_usable(self._cluster, self._namespace)
        self._make_sites()

    def _make_sites(self):
        self._nics = Site(self._cluster, self._namespace)
        self._gpus = Site(self._cluster, f"{self._namespace}gpu")

    async def _moment(self, step):
        """Wait until a step is due. Returns the move into which it falls."""

        def move():
            moves = reversed(moves_of(self._record)) if step.in_move else ()
            return next((one for one in moves if one.plan and one.plan.ended == inf), None)

        await self._clock.wait(step.pause, move)
        return move()

    def _targets(self, target, move):
        if target not in (VICTIM, WAITER, HOME, OTHERS):
            return [target]
        if not move:
            return []
        if target in (VICTIM, WAITER):
            return [app_of(move.victim if target == VICTIM else move.plan.waiter)]
        return [name for name, node in self._nodes.items() if (node == move.plan.node) == (target == HOME)]

    async def _do(self, step):
        if step.target in self._revisions and step.target not in self._apps:
            return  # deleted
        began, drained = await self._clock.version(), set(self._record.drained)
        arguments = [one for one in (step.target, step.value) if one]
        if await getattr(self, step.action)(*arguments) == SKIPPED:
            return
        hit = {app_of(self._record.lives("Pod")[uid][0].body) for uid in self._record.drained - drained}
        hit |= {step.target} & self._revisions.keys()
        if step.action in ("limit", "limit_to_use", "accept"):
            hit = {app_of(pod) for pod in self._record.before("Pod")}
        nodes = {node for name, node in self._nodes.items() if name == step.target}
        self._record.inputs.append(
            Input(step.action, str(step), began, await self._clock.version(), hit, nodes)
        )

    # --- waiting ---

    async def until_available(self, name):
        def ready():
            return sum(bool(condition(pod, "Ready")) for pod in self._pods(name)) >= self._apps[name].replicas

        await self._clock.wait(LINGER, ready)
        await asyncio.sleep(self._apps[name].spec.get("minReadySeconds", 0))
        return SKIPPED

    async def rest(self):
        await self._clock.wait(
            _PLANNING, lambda: self._is_moving() or all(map(node_of, self._record.before("Pod")))
        )
        await self._clock.wait(LINGER, lambda: not self._is_moving())
        return SKIPPED

    def _is_moving(self):
        has_plan = any(plan.ended == inf for plan in plans_of(self._record))
        return has_plan or any(map(is_released, self._record.before("Pod")))

    # --- nodes and the operator ---

    async def add_node(self, name):
        def add():
            labels = {manifests.HISTORY: self._namespace, **self._history.node_labels.get(name, {})}
            slots = self._history.slots
            node = self._nics.node(name, labels=labels, allocatable={"cpu": NODE_CPU})
            self._gpus.publish(
                node, [f"gpu{n}" for n in range(slots)], slots=1, fenced=False, extractors=None
            )
            self._publish(node)
            return node

        self._nodes[name] = await asyncio.to_thread(add)
        await self.uncordon(name)

    def _publish(self, node):
        self._nics.publish(node, ["eth1"], slots=self._history.slots)

    async def cordon(self, name, unschedulable=True):
        body = {"spec": {"unschedulable": unschedulable}}
        self._record.see("Node", await self._send("PATCH", f"/api/v1/nodes/{self._nodes[name]}", body))

    async def uncordon(self, name):
        await self.cordon(name, unschedulable=False)

    async def drain(self, name):
        """Try each eviction once. As with kubectl, the pods of DaemonSets stay."""
        await self.cordon(name)
        pods = [pod for one, app in self._apps.items() if app.kind != "DaemonSet" for pod in self._pods(one)]
        for pod in (pod for pod in pods if node_of(pod) == self._nodes[name]):
            path, body = eviction(self._namespace, name_of(pod), uid_of(pod))
            try:
                await self._client.request("POST", path, body=body)
                self._record.drained.add(uid_of(pod))
            except ApiError as error:
                if error.status not in (404, 409, 429):
                    raise

    async def restart(self, how, seconds=0):
        async with self._operator.stopped(kill=how == "kill"):
            await asyncio.sleep(seconds)
            began = await self._clock.version()
        self._clock.operator_starts.append((began, await self._clock.version()))

    async def _bound(self, **spec):
        if not self._record.lives("SharingAffinityDriver"):
            await asyncio.to_thread(self._nics.declare)
        stored = await self._send("PATCH", f"{DRIVERS}/{self._nics.driver}", {"spec": spec})
        self._record.see(stored["kind"], stored)

    # --- workloads ---

    async def start(self, name, app):
        self._apps[name] = app
        self._revisions[name] = [("v0", await self._new_template(name, app.subnet))]
        if app.budget:
            self._record.budgets.add(name)
            await self._send("POST", self._budgets, manifests.budget(name, 1))
        self._record.see(app.kind, await self._send("POST", self._collection(name), self._manifest(name)))

    async def delete(self, name):
        last = self._record.workload(name)
        metadata = last["metadata"] | {"resourceVersion": await self._clock.version()}
        await self._send("DELETE", f"{self._collection(name)}/{name}", {"propagationPolicy": "Background"})
        self._record.see(self._apps.pop(name).kind, last | {"metadata": metadata}, there=False)

    async def roll_image(self, name, prefix="v"):
        return await self._roll(name, f"{prefix}{next(self._numbers)}", self._template(name))

    async def break_image(self, name):
        return await self.roll_image(name, BROKEN)

    async def roll_setting(self, name, subnet):
        return await self._roll(name, self._revisions[name][-1][0], await self._new_template(name, subnet))

    async def upgrade(self, name, subnet):
        """Roll to a renamed template and delete the old one, as Helm does."""
        old = self._template(name)
        await self.roll_setting(name, subnet)
        await self._send("DELETE", f"{self._templates}/{old}")

    async def undo(self, name):
        revisions = self._revisions[name]
        return await self._roll(name, *revisions[-2]) if len(revisions) > 1 else SKIPPED

    async def pause(self, name):
        """Pause, or resume."""
        field = {"Deployment": "paused", "Job": "suspend"}.get(self._apps[name].kind)
        return await self._change(name, field, lambda paused: not paused)

    async def scale_down(self, name, by):
        return await self.scale_up(name, -by)

    async def scale_up(self, name, by):
        field = manifests.SIZE.get(self._apps[name].kind)
        return await self._change(name, field, lambda size: max(0, size + by))

    async def prune(self, name):
        return await self._send("DELETE", f"{self._templates}/{self._template(name)}") or SKIPPED

    async def recreate(self, name, subnet):
        await self.prune(name)
        await self._create_template(name, self._template(name), subnet)

    async def forbid(self, name):
        """Let the budget allow no eviction."""
        body = manifests.budget(name, 0)
        self._record.budgets.add(name)
        if not await self._send("POST", self._budgets, body):
            await self._send("PATCH", f"{self._budgets}/{name}", body)

    # --- pods ---

    async def resize(self, name, which):
        pods = list(filter(runs, self._pods(name)))[: 1 if which == "one" else None]
        for pod in pods:
            resources = {"requests": {"cpu": "500m" if cpu_of(pod) == SMALL else SMALL}}
            body = {"spec": {"containers": [{"name": "main", "resources": resources}]}}
            path = self._nics.path("pod", name_of(pod), "resize")
            await insist(self._client, "PATCH", path, body, content_type=STRATEGIC_PATCH)
        return None if pods else SKIPPED

    async def fail(self, name, which):
        pods = self._pods(name)
        return await self._kubelets.fail(pods[0 if which == "oldest" else -1]) if pods else SKIPPED

    async def finish(self, name):
        """End one pod. That of a Job succeeds, and any other is deleted."""
        if not (pod := next(filter(runs, self._pods(name)), None)):
            return SKIPPED
        if self._apps[name].kind == "Job":
            return await self._kubelets.finish(pod)
        return await self._send("DELETE", self._nics.path("pod", name_of(pod)))

    # --- requests ---

    def _pods(self, name):
        return [pod for pod in self._record.pods(name) if not ends(pod)]

    def _template(self, name):
        return self._revisions[name][-1][1]

    def _manifest(self, name):
        made = manifests.workload(
            name, self._apps[name], namespace_of(self._history.seed), *self._revisions[name][-1]
        )
        made["spec"]["template"]["spec"] |= self._history.pod
        return made

    def _path(self, version, plural):
        return f"/apis/{version}/namespaces/{self._namespace}/{plural}"

    def _collection(self, name):
        return self._path(self._manifest(name)["apiVersion"], f"{self._apps[name].kind.lower()}s")

    async def _new_template(self, name, subnet):
        template = f"{name}-t{next(self._numbers)}"
        await self._create_template(name, template, subnet)
        return template

    async def _create_template(self, name, template, subnet):
        spec = manifests.claim_spec(self._nics, subnet, self._apps[name].part)
        await self._send("POST", self._templates, apps.template(template, spec))

    async def _roll(self, name, image, template):
        if self._apps[name].kind == "Job":
            return SKIPPED
        self._revisions[name].append((image, template))
        return await self._change(name, "template", lambda _: self._manifest(name)["spec"]["template"])

    async def _change(self, name, field, change):
        if not field:
            return SKIPPED
        body = {"spec": {field: change(self._record.workload(name)["spec"].get(field))}}
        stored = await self._send("PATCH", f"{self._collection(name)}/{name}", body)
        return self._record.see(stored["kind"], stored)

    async def _send(self, method, path, body=None):
        options = {"content_type": MERGE} if method == "PATCH" else {}
        return await insist(self._client, method, path, body, **options)
