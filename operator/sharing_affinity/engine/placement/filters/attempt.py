"""One attempt to find a node for a pod: checks nodes, searches their devices, and notes why they fail."""

from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from functools import cached_property
from math import inf
from typing import override

from sharing_affinity.affinity.locks import DeviceId, Ledger
from sharing_affinity.allocator import NodeError, Problem, Solution
from sharing_affinity.allocator.budget import Budget, TrialBudget
from sharing_affinity.api import Node, Pod
from sharing_affinity.api.findings import Cause, Finding
from sharing_affinity.api.kubernetes_version import V1_38
from sharing_affinity.api.limits import comparisons
from sharing_affinity.engine.placement.candidates.devices import (
    affinity_problem,
    has_spare_devices,
    matching_devices,
    ordinary_problem,
)
from sharing_affinity.engine.placement.candidates.headroom import headroom_of
from sharing_affinity.engine.placement.claims.pod_claims import ClaimReader, PodClaims
from sharing_affinity.engine.placement.filters import ordinary
from sharing_affinity.engine.placement.filters.diagnosis import judge_node
from sharing_affinity.engine.queue import debts
from sharing_affinity.engine.reservations.view import Override, View
from sharing_affinity.engine.state.cluster_state import ClusterState
from sharing_affinity.engine.state.what_if import WhatIf
from sharing_affinity.engine.types import NodeVerdict
from sharing_affinity.nodes.node_fit import NodeFit
from sharing_affinity.nodes.population import Population
from sharing_affinity.nodes.preemption import Unit, Victims
from sharing_affinity.nodes.usage import Load

type IsExcluded = Callable[[DeviceId], object]


class Attempt(NodeFit):
    """One attempt to place a pod: filters nodes, searches their devices, and records why nodes fail.

    ``view`` has the reservations to respect, by default all that are active at the time ``now``.
    """

    packs = False
    kept: IsExcluded | None = None
    is_barred: Callable[[Node], bool] | None = None

    def __init__(
        self,
        state: ClusterState,
        reader: ClaimReader,
        pod_claims: PodClaims,
        now: float,
        view: View | None = None,
        is_excluded: IsExcluded | None = None,
        population: Population | None = None,
    ) -> None:
        pod, self.is_excluded = pod_claims.pod, is_excluded
        super().__init__(pod, population or state.population, state.allocations(pod_claims.allocated))
        self.state, self.reader, self.pod_claims, self.now = state, reader, pod_claims, now
        self.view = view or View(state.reservations, pod, now)
        self._has_history = bool(state.node_backoff.of(pod)) or any(
            claim.meta.uid in state.node_backoff.cleared or state.tied_to(claim, pod.key)
            for claim in pod_claims.ours
        )
        self.headroom = headroom_of(state, pod_claims, self.view) if state.lock_limits else None
        self._only_limited = False
        self.search_budget, self._comparisons = (
            Budget(len(state.nodes), pod_claims.progress),
            comparisons(pod),
        )
        self.verdicts: dict[str, NodeVerdict] = {}
        self.retry: list[float] = []
        self.crowded: dict[str, Node] = {}
        """The nodes that failed a filter only because of their current pods, so that preemption may help."""
        self.ordinary: dict[str, Solution] = {}
        """By node, the devices that kube-scheduler would allocate for the pod's other claims."""

    def again(self, population: Population | None = None) -> Attempt:
        """Begin a new attempt for the same pod, with the same restrictions, in the current cluster state.

        ``population`` replaces the nodes and pods that the filters see.
        """
        return self._with(self.view, self.is_excluded, population)

    def excluding(self, is_excluded: IsExcluded) -> Attempt:
        """Begin a new attempt without the ``is_excluded`` devices. Earlier restrictions stay."""
        before = self.is_excluded
        fewer = self._with(self.view, lambda one: is_excluded(one) or (before is not None and before(one)))
        fewer.ordinary = self.ordinary  # callers know only the first attempt
        return fewer

    def only_on(self, devices: Collection[DeviceId]) -> Attempt:
        """Begin a new attempt in which the pod may get only these devices."""
        return self.excluding(lambda device: device not in devices)

    def without_nodes(self, is_barred: Callable[[Node], bool]) -> Attempt:
        """Begin a new attempt that uses no node that is down, and no node for which ``is_barred`` is true."""
        fewer = self.on_live_nodes()
        fewer.is_barred = is_barred
        return fewer

    def packing(self) -> Attempt:
        """Begin a new attempt as if no driver had `allocationPolicy: Spread`, with shorter searches."""
        other = self.again()
        other.search_budget = TrialBudget(len(self.state.nodes))
        other.packs, other.ordinary = True, self.ordinary
        return other

    def keeping(self, kept: IsExcluded) -> Attempt:
        """Begin a new attempt in which `allocationPolicy: Spread` takes the ``kept`` devices last."""
        other = self.again()
        other.kept, other.ordinary = kept, self.ordinary
        return other

    def overriding(self, override: Override) -> Attempt:
        """Begin a new attempt that may take the devices of the reservations which ``override`` selects."""
        return self._with(self.view.overriding(override), self.is_excluded)

    def on_live_nodes(self) -> Attempt:
        """Begin a new attempt that uses no node that is down."""
        live = LiveAttempt(self.state, self.reader, self.pod_claims, self.now, self.view, self.is_excluded)
        live.ordinary, live.packs, live.kept = self.ordinary, self.packs, self.kept
        return live

    def _with(self, view: View, is_excluded: IsExcluded | None, pods: Population | None = None) -> Attempt:
        other = type(self)(self.state, self.reader, self.pod_claims, self.now, view, is_excluded, pods)
        other.packs, other.kept, other.is_barred = self.packs, self.kept, self.is_barred
        return other

    def retry_at(self) -> float | None:
        """Return the earliest time at which a refused node may fit without any event, or None."""
        times = (*self.retry, self.view.retry_at or 0.0, *(self.headroom.grows_at() if self.headroom else ()))
        return min((time for time in times if time > self.now), default=None)

    def fits(self, node: Node) -> bool:
        """Check whether a node passes kube-scheduler's filters for the pod, and no back-off excludes it.

        Devices are not searched. The reason of a failure is recorded in ``verdicts``.
        """
        self.pod_claims.cost += self._comparisons
        reason = self.fixed(node) or (self._backoff_reason(node) if self._has_history else None)
        if reason is None:
            reason = self.beside(node)
            if reason is None:
                return True
            if self.shortage(node) is None:
                self.crowded[node.name] = node
        self.verdicts[node.name] = NodeVerdict(node.name, reason)
        return False

    def fits_if_empty(self, node: Node, *, search: bool) -> bool:
        """Run the filters, and optionally the device search, as if a node had no pods and no allocations."""
        state, claims, limits = self.state, self.pod_claims, self.headroom.limits if self.headroom else {}
        if self.fixed(node) or self.beside(node, Load(), state.usage.load(node.name).pods.values()):
            return False
        ours = affinity_problem(state, self.reader, claims, node, self.now)
        ours = ours._replace(headroom=lambda driver: limits.get(driver, inf))
        extended = ordinary.for_resources(state, self.pod, node)
        others = ordinary_problem(state, (*claims.others, *extended), node)
        return not search or all(self.search_budget.search(problem, Ledger()) for problem in (ours, others))

    def _backoff_reason(self, node: Node) -> Finding | None:
        """Return why earlier events keep the pod off a node, or None.

        A claim may be in its cool-down on another node, or be tied to another node by a pod that shares it.
        Or kube-scheduler has recently refused the pod on this node. Notes when to try again.
        """
        state, pod = self.state, self.pod
        for claim in self.pod_claims.ours:
            cleared = state.node_backoff.cleared.get(claim.meta.uid)
            if cleared is not None and self.now < cleared.until and cleared.node != node.name:
                self.retry.append(cleared.until)
                return Cause.COOL_DOWN() if cleared.gave_way_at is None else Cause.GAVE_WAY()
            if state.tied_to(claim, pod.key) not in ("", node.name):
                return Cause.SHARED_ELSEWHERE()
        exclusion = state.node_backoff.of(pod).get(node.name)
        if exclusion is None or self.now >= exclusion.until or node.name == pod.nominated_node:
            return None
        self.retry.append(exclusion.until)
        return Cause.REFUSED_BEFORE()

    def victims(self, node: Node) -> Victims | None:
        """Return the pods that kube-scheduler would preempt on a full node, or None if it cannot."""
        budgets, version = self.state.surroundings.budgets, self.state.options.kubernetes_version
        selecting = budgets.guarding if version >= V1_38 else budgets.of  # before, empty selectors had no pod
        return self.preempted(node, selecting, version, self._unit_of) if node.name in self.crowded else None

    def _unit_of(self, pod: Pod) -> Unit:
        state, counted = self.state, self.state.usage.placements()
        if (group := state.groups.of(pod)) is None or not group.ends_whole:
            return (pod,)
        return tuple(state.pods[key] for key in state.groups.members(pod).arrived if key in counted) or (pod,)

    def search(
        self,
        node: Node,
        idle: Mapping[tuple[int, str], float] | None = None,
        further: Mapping[DeviceId, float] | None = None,
    ) -> Solution | None:
        """Find devices on a node, for the operator's claims and for kube-scheduler's. Raises `Abort`.

        Reservations and lock limits are respected. Returns None, and records the reason, if the node has too
        few devices. With ``idle``, the search takes the least used devices. ``idle`` says how many claims an
        idle device counts as for each request, and ``further`` adds to the claims of single devices.
        """
        state, before = self.state, self.search_budget.tried
        try:
            if self.pod_claims.others or self.mapped:
                self._search_ordinary(node)
            claims, spare = self.pod_claims, bool(self.pod_claims.preferred) and self.spare
            problem = affinity_problem(state, self.reader, claims, node, self.now, self.is_excluded, spare)
            if idle:
                problem = problem._replace(idle=idle, further=further or {})
            if not state.reservations.by_device:
                return self._solve(node, problem) or self._refuse(node, problem, {})
            closed, shares, reasons = self.view.restrict(problem)
            problem = problem._replace(closed=closed.union(problem.closed))
            with WhatIf(state) as world:
                world.keep_shares(shares)
                solution = self._solve(node, problem)
            return solution or self._refuse(node, problem, reasons)
        except NodeError as error:
            self.verdicts[node.name] = NodeVerdict(node.name, error.finding)
            return None
        finally:
            self.pod_claims.cost += debts.DEVICE * (self.search_budget.tried - before)

    def matching_devices(self, node: Node) -> Iterable[DeviceId]:
        """Find the devices of a node that match the pod's requests, whether they are free or not."""
        return matching_devices(affinity_problem(self.state, self.reader, self.pod_claims, node, self.now))

    @cached_property
    def spare(self) -> bool:
        return has_spare_devices(self.state, self.pod_claims)

    def _solve(self, node: Node, problem: Problem) -> Solution | None:
        solution = self.search_budget.search(problem, self.state.ledger)
        headroom = self.headroom.on(node) if self.headroom is not None else None
        self._only_limited = bool(
            solution and solution.new_locks and headroom and headroom.is_exceeded_by(solution)
        )
        if headroom is None or not self._only_limited:
            return solution
        with suppress(NodeError):  # also if the search is given up, the limit is the reason
            if not headroom.rules_out(problem):
                return self.search_budget.search(problem._replace(headroom=headroom.left), self.state.ledger)
        return None

    def _refuse(self, node: Node, problem: Problem, reserved: Mapping[DeviceId, Finding]) -> Solution | None:
        """Record why the last device search on a node has failed, and return None."""
        self.retry.extend(problem.unsettled.values())
        verdict = judge_node(self.state, node, problem, reserved, self.pod.labels)
        if self.headroom is not None:
            verdict = self.headroom.on(node).blamed(verdict, fits_without=self._only_limited)
        self.verdicts[node.name] = verdict
        return None

    def _search_ordinary(self, node: Node) -> None:
        others = self.pod_claims.others
        claims = (*others, *ordinary.for_resources(self.state, self.pod, node))
        solution, rivals = ordinary.foresee(self.state, claims, node, self.search_budget)
        if solution is None:
            self.full |= rivals
            who = ", ".join(claim.meta.name for claim in claims)
            raise NodeError(Cause.ORDINARY_CLAIMS(claims=who) if others else Cause.INSUFFICIENT(resource=who))
        self.ordinary[node.name] = solution._replace(results=solution.results[: len(others)])


class LiveAttempt(Attempt):
    """A planner's placement attempt. It refuses down nodes, even if the pod tolerates their taints."""

    @override
    def fixed(self, node: Node) -> Finding | None:
        if self.is_barred is not None and self.is_barred(node):
            return Cause.NODE_AFFINITY()
        return super().fixed(node) or (Cause.NODE_DOWN() if node.name in self.state.down_nodes else None)
