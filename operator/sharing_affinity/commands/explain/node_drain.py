"""Predicts what ``kubectl drain`` would do to the pods of a node. `docs/schemas/explain.schema.json` has the
fields.

The drain is simulated in rounds, after the pending pods that fit are placed:

1. The node is cordoned.
2. Each pod is evicted if its PodDisruptionBudget allows that. Its controller creates a replacement.
3. The replacements get real decisions, and the operator makes its moves for them.
4. A replacement with a node is ready at once, so its budget allows the next eviction.

The pods that remain are blocked. They need room too, so they are evicted before the advice is computed.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/kubectl/pkg/drain/filters.go
"""

from dataclasses import replace
from enum import StrEnum
from math import inf
from typing import Final

from sharing_affinity.api import BadObject, Pod
from sharing_affinity.api.apps.controllers import Ref, controller_of
from sharing_affinity.api.apps.jobs import Evicted
from sharing_affinity.api.core.pods import by_importance
from sharing_affinity.api.core.surroundings import parse_disruption_budget
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.shell_words import word
from sharing_affinity.commands import advice
from sharing_affinity.commands.drain.planning import DrainPlanner
from sharing_affinity.engine import Placed, PodKey, Reason
from sharing_affinity.engine.evaluations import at_once
from sharing_affinity.engine.features.drains import DrainSearch
from sharing_affinity.engine.features.moves.budgets import Allowance
from sharing_affinity.engine.features.node_groups.node_holders import is_overhead
from sharing_affinity.engine.features.rebalancing.scope import Scope
from sharing_affinity.engine.features.room_planner.urgency import by_urgency
from sharing_affinity.process.command_errors import CommandError, suggestion
from sharing_affinity.simulator import controller_manager, offline, repacking
from sharing_affinity.simulator.api_server import budgets
from sharing_affinity.simulator.preemption import pod_fields
from sharing_affinity.simulator.simulation import Simulation

_BUDGET: Final = "PodDisruptionBudget"
_LAST: Final = "9999-01-01T00:00:00Z"
"""The creationTimestamp of a replacement, which is behind all pending pods of its priority in the queue."""
_NO_NODE: Final = "no other node fits the pod"


class PodFate(StrEnum):
    """What the drain means for one pod. The answer lists the pods in this order."""

    PENDING = "Pending"
    BLOCKED = "Blocked"
    DELETED = "Deleted"
    UNKNOWN = "Unknown"
    PLACED = "Placed"


def prediction(simulation: Simulation, node: str) -> JSON:
    """Simulate the drain of a node, and return the answer. The simulation is of no other use afterwards."""
    nodes = simulation.engine.reports.nodes
    if node not in nodes:
        raise CommandError(f'node "{node}" not found{suggestion(node, list(nodes))}')
    return _NodeDrain(simulation, node).run()


class _NodeDrain:
    def __init__(self, simulation: Simulation, node: str) -> None:
        self._simulation, self._node = simulation, node
        self._engine, self._reports = simulation.engine, simulation.engine.reports
        self._replaced: list[PodKey] = []
        self._unknown: set[PodKey] = set()
        """The replacements whose devices kube-scheduler allocates. They count as ready."""
        self._failing: dict[PodKey, str] = {}
        """The pods whose eviction can fail their Job, each with the reason."""

    def run(self) -> JSON:
        simulation = self._simulation
        self._play()
        self._start_pending_pods()
        self._engine.take(
            "Node", replace(self._reports.nodes[self._node], unschedulable=True), simulation.now
        )
        here = (pod for pod in simulation.every_pod.values() if pod.node_name == self._node)
        pods = by_importance(p for p in here if not (p.finished or p.meta.deleting or is_overhead(p)))
        self._failing, obstacle = self._pods_of_failing_jobs(pods), self._obstacle(pods)
        without_downtime = self._without_downtime(pods)
        earlier = [pod for one in advice.shortages(self._reports.refused_groups()) for pod in one.pods]
        earlier_moves = len(simulation.moves)
        blocked = self._evict_in_rounds(pods)

        causes = {pod.key: one.group.finding for one in self._reports.refused_groups() for pod in one.pods}
        rows = []
        for pod in pods:
            if pod.key in blocked:
                rows.append(self._blocked_row(pod))
            elif pod.key in causes and pod.key not in self._unknown:
                rows.append(_row(pod, PodFate.PENDING, _why_pending(causes[pod.key])))
            else:
                rows.append(self._evicted_row(pod))
        rows.sort(key=lambda row: list(PodFate).index(row["outcome"]))
        moves = [pod_fields((one["namespace"], one["name"])) for one in simulation.moves[earlier_moves:]]
        is_fine = not obstacle and all(row["outcome"] in (PodFate.PLACED, PodFate.UNKNOWN) for row in rows)

        for key in sorted(blocked):
            self._evict(simulation.every_pod[key])
        self._play()
        answer = {
            "node": self._node,
            "drainable": is_fine,
            "obstacle": obstacle,
            "evictions": rows,
            "moves": moves,
            "drainNode": None if obstacle else without_downtime,
        }
        return {**answer, **self._advice(), "rivals": self._rivals(earlier)}

    def _obstacle(self, pods: list[Pod]) -> str | None:
        """Return what defeats the drain, wherever the replacements would fit."""
        if pods and self._node in self._reports.down_nodes:
            return "the node is down, so no kubelet ends its pods"
        if self._simulation.outage and any(pod.claims for pod in pods):
            return str(self._simulation.outage)
        return None

    def _without_downtime(self, pods: list[Pod]) -> JSON | None:
        """Return the command ``drain node`` and the pods whose replacements it would start first, if any."""
        self._update_budgets()
        pods = [pod for pod in pods if pod.claims]
        scope = Scope(deletes_empty_dirs=True, must_leave=True)
        planner = DrainPlanner(self._simulation, scope, lambda _: False, self._node)
        moving = [one.move.pod for one in planner.plan(pods, {}).values() if one.move]
        if not moving:
            return None
        flag = " --delete-emptydir-data" * any(pod.replica.local_data.empty_dirs for pod in pods)
        command = f"sharing-affinity drain node {word(self._node)}{flag}"
        return {"command": command, "pods": [pod_fields(pod.key) for pod in moving]}

    def _pods_of_failing_jobs(self, pods: list[Pod]) -> dict[PodKey, str]:
        """Return the pods of the Jobs that cannot take these evictions, each with a message."""
        by_job: dict[Ref, list[Pod]] = {}
        for pod in pods:
            if (job := controller_of(pod)) is not None and job.kind == "Job":
                by_job.setdefault(job, []).append(pod)
        failing: dict[PodKey, str] = {}
        for job, members in by_job.items():
            view, _ = self._engine.workload_objects.controller(job, -inf)
            if view is None or view.retries is None:
                continue
            retries = replace(view.retries, has_deadline=False)  # such a Job does replace its pods
            if risk := retries.risk([Evicted(pod.replica.index_failures) for pod in members]):
                failing |= {pod.key: f"the eviction can fail Job {job.name}: {risk}" for pod in members}
        return failing

    # --- the simulation ---

    def _evict_in_rounds(self, pods: list[Pod]) -> set[PodKey]:
        """Evict pods until the PodDisruptionBudgets allow no more. Returns the pods that remain."""
        while True:
            self._update_budgets()
            evicted: list[Pod] = []
            remaining: list[Pod] = []
            for pod in pods:
                if Allowance(self._engine.handle, evicted).obstacle([pod]) is None:
                    evicted.append(pod)
                else:
                    remaining.append(pod)
            if not evicted:
                return {pod.key for pod in remaining}
            for pod in evicted:
                self._evict(pod)
            self._play()
            pods = remaining

    def _evict(self, pod: Pod) -> None:
        if pod.controller and pod.key not in self._failing:
            repacking.recreate(self._simulation, replace(pod, meta=replace(pod.meta, created=_LAST)))
            self._replaced.append(pod.key)
        else:
            controller_manager.delete(self._simulation, pod)

    def _play(self) -> None:
        """Place the pending pods, and start those that get a node."""
        simulation = self._simulation
        while True:
            offline.play(simulation)
            repacking.start_pods(simulation)
            if not [key for key in self._replaced if self._schedule(simulation.every_pod[key])]:
                return

    def _start_pending_pods(self) -> None:
        """Start the pods without claims of the manifests, because a PodDisruptionBudget may count them."""
        for key in sorted(self._simulation.plain - self._simulation.of_cluster):
            self._schedule(self._simulation.every_pod[key])

    def _schedule(self, pod: Pod) -> bool:
        """Play kube-scheduler for a pod that the operator has not started. Returns whether it got a node."""
        simulation, engine = self._simulation, self._engine
        if pod.node_name:
            return False
        node = simulation.node_of(pod.key)
        if node is None and not pod.claims:
            node = next(iter(engine.reports.ranked_nodes(pod.key)), None)
        if node is None:
            if self._needs_ordinary_devices(pod):
                self._unknown.add(pod.key)
            return False
        simulation.plain.discard(pod.key)
        repacking.start(simulation, pod, node)
        return True

    def _needs_ordinary_devices(self, pod: Pod) -> bool:
        if not pod.claims:
            return bool(pod.requests.keys() & self._reports.extended_resources.keys())
        answer = self._reports.queue.answer(pod.key)
        return answer is not None and answer.reason is Reason.NOT_OURS

    def _update_budgets(self) -> None:
        """Play the disruption controller."""
        pods: dict[str, list[Pod]] = {}
        for pod in self._simulation.every_pod.values():
            if pod.key in self._unknown:
                pod = replace(pod, node_name="unknown", ready=True)
            if not pod.finished:
                pods.setdefault(pod.meta.namespace, []).append(pod)
        for document in self._simulation.objects:
            if document.raw["kind"] != _BUDGET:
                continue
            try:
                raw = budgets.after_evictions(document.raw, pods)
                self._engine.take(_BUDGET, parse_disruption_budget(raw), self._simulation.now)
            except BadObject as error:
                raise CommandError(document.describe(error.path, error.problem)) from None

    # --- the answer ---

    def _blocked_row(self, pod: Pod) -> JSON:
        names = [budget.meta.name for budget in Allowance(self._engine.handle).of(pod)]
        awaits_replacement = len(names) == 1 and self._has_waiting_replacement(pod)
        if len(names) > 1:
            message = f"pod has more than one PodDisruptionBudget: {', '.join(names)}"
        elif awaits_replacement:
            message = f"PodDisruptionBudget {names[0]} waits for a Pending replacement"
        else:
            message = f"PodDisruptionBudget {names[0]} allows no eviction"
        return {
            **_row(pod, PodFate.BLOCKED, message),
            "budgets": names,
            "awaitsReplacement": awaits_replacement,
        }

    def _has_waiting_replacement(self, blocked: Pod) -> bool:
        """Check whether the budget of a blocked pod also selects a replacement without a node."""
        guarding = self._reports.budgets_of
        pending = (self._simulation.every_pod[key] for key in self._waiting())
        return any(guarding(pod) == guarding(blocked) for pod in pending)

    def _waiting(self) -> list[PodKey]:
        pods = self._simulation.every_pod
        return [key for key in self._replaced if not pods[key].node_name and key not in self._unknown]

    def _evicted_row(self, pod: Pod) -> JSON:
        if pod.key in self._failing:
            return _row(pod, PodFate.DELETED, self._failing[pod.key])
        if not pod.controller:
            return _row(pod, PodFate.DELETED, "no controller replaces the pod; kubectl drain needs --force")
        if node := self._simulation.every_pod[pod.key].node_name:
            decision = self._simulation.decisions.get(pod.key)
            if isinstance(decision, Placed) and decision.victims:
                return _row(pod, PodFate.PLACED, "preempts pods of lower priority", node)
            return _row(pod, PodFate.PLACED, "the Job starts the pod's work again" * pod.ends_by_itself, node)
        if pod.key in self._unknown:
            return _row(pod, PodFate.UNKNOWN, "kube-scheduler allocates the pod's devices")
        return _row(pod, PodFate.PENDING, self._simulation.notes.get(pod.key, _NO_NODE))

    def _rivals(self, earlier: list[Pod]) -> list[JSON]:
        """List the pods that waited before the drain, and are ahead of a waiting replacement in the queue."""
        pods = self._simulation.every_pod
        lowest = min((pods[key].priority for key in self._waiting()), default=inf)
        ahead = (pod for pod in earlier if pod.priority >= lowest and not pods[pod.key].node_name)
        return [pod_fields(pod.key) for pod in by_importance(ahead)]

    def _advice(self) -> JSON:
        """Return the drains of devices and the new nodes that would serve the waiting replacements."""
        engine, now = self._engine, self._simulation.now
        waiting = set(self._waiting())
        if not waiting:
            return {"drains": [], "newNodes": []}
        shortages = advice.shortages(self._reports.refused_groups())
        short = by_importance(pod for one in shortages if not one.is_served for pod in one.pods)
        pods = by_urgency(engine.handle, (pod for pod in short if pod.key in waiting))
        drains = DrainSearch(engine.handle, now, repacking=False).run_for(pods).drains
        plan = at_once(engine.node_planner.plan(now))
        # Pods that wait already would take a part of the new nodes of the same kind.
        needed = {new.origin for new in plan.new_nodes if not waiting.isdisjoint(new.pods)}
        nodes = [new for new in plan.new_nodes if new.origin in needed]
        return {
            "drains": list(advice.drains_fields(self._simulation, drains).values()),
            "newNodes": advice.node_kinds(engine, nodes),
        }


def _why_pending(finding: Finding) -> str:
    """Describe the cause of a waiting replacement. The cordon of the drained node is no news."""
    return _NO_NODE if finding.cause is Cause.UNSCHEDULABLE else str(finding)


def _row(pod: Pod, outcome: PodFate, message: str, node: str | None = None) -> JSON:
    return {**pod_fields(pod.key), "outcome": outcome.value, "newNode": node, "message": message}
