"""The state of a simulation, and its result as data."""

from collections import Counter, deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from sharing_affinity.api import Pod
from sharing_affinity.api.apps.controllers import Controller, Ref
from sharing_affinity.api.findings import Finding
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.engine import Decision, DeviceState, Engine, Placed, PodKey, Reason
from sharing_affinity.engine.types import WITHDRAWN
from sharing_affinity.simulator import mixing, preemption
from sharing_affinity.simulator.api_server.inventory import EPOCH
from sharing_affinity.simulator.files.documents import Document
from sharing_affinity.simulator.workloads import PodChanges


@dataclass(slots=True)
class Rollout:
    """How far the plan of a workload has got: the pods to create, to delete, and those without a node yet."""

    plan: PodChanges
    new: deque[JSON]
    old: deque[Pod]
    starting: list[PodKey] = field(default_factory=list)
    made: list[PodKey] = field(default_factory=list)
    successors: dict[PodKey, JSON] = field(default_factory=dict)
    """The pod that replaces each old one, in a StatefulSet or DaemonSet."""
    surging: dict[PodKey, Pod] = field(default_factory=dict)
    """The old pods that wait for their successors, by the successor."""
    members: dict[int, Pod] = field(default_factory=dict)
    """The old pods of a StatefulSet by ordinal, highest first."""
    unready: dict[int, str] = field(default_factory=dict)
    """The names of a StatefulSet's pods that are not ready and await no decision, by ordinal."""
    is_sorted: bool = False
    has_chance: bool = False
    """Whether the controller may also remove the old pods in a better order."""
    ends_with_luck: bool = False
    races: bool = False
    """Whether it ends or stops depending on which of several rollouts goes first."""
    awaits_others: bool = False
    """Whether it may go on when pods have ended by themselves or nodes have come, which is not played."""

    @property
    def left(self) -> int:
        """How many old pods exist."""
        return len(self.old) + len(self.surging)

    @property
    def is_over(self) -> bool:
        return not (self.new or self.left or (self.plan.replaces and self.starting))


@dataclass(slots=True)
class Simulation:
    """The result: decisions by pod, the final claims, and the engine."""

    engine: Engine
    pods: dict[PodKey, Pod]
    every_pod: dict[PodKey, Pod]
    claims: dict[PodKey, JSON]
    decisions: dict[PodKey, Decision] = field(default_factory=dict)
    notes: dict[PodKey, str] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    """The objects of the files that would be refused or would not work. The ``warnings`` say why."""
    now: float = EPOCH
    outage: Finding | None = None
    """Why the operator of the cluster allocates nothing."""
    what_if: bool = False
    """Whether the flags of a command have turned on preemption or repacking, so that plans are no facts."""
    templates: dict[tuple[str, str], JSON] = field(default_factory=dict)
    users: dict[PodKey, list[PodKey]] = field(default_factory=dict)
    """The pods that have named each claim."""
    rollouts: list[Rollout] = field(default_factory=list)
    applied: list[Rollout] = field(default_factory=list)
    """The ``rollouts``, and those that are over."""
    unapplied: deque[Rollout] = field(default_factory=deque)
    """The workloads that wait for their turn, in the order of the files."""
    has_node_groups: bool = False
    autoscaler: str | None = None
    """The title of the cluster's autoscaler; empty if none was found. None: node groups were not read."""
    lucky: bool = False
    """Whether chance removes old pods in the best order, instead of the worst."""
    reload: Callable[[], Simulation] | None = None
    """Loads the input again, with all workloads unapplied. None if there is only one way to play them."""
    arrived: list[PodKey] = field(default_factory=list)
    """The pending pods that kube-scheduler has not tried yet."""
    joined: set[PodKey] = field(default_factory=set)
    misfits: dict[PodKey, Finding] = field(default_factory=dict)
    """Pending pods whose claims were allocated without a decision on them: those that fit on the node of the
    claims, and why the others do not."""
    followers: set[PodKey] = field(default_factory=set)
    """The pods with claims and required affinity or spread, as long as they may lack a node."""
    plain: set[PodKey] = field(default_factory=set)
    bound: dict[PodKey, tuple[str, bool]] = field(default_factory=dict)
    """Pending pods without claims: those without a node, and those that got one because other pods must run
    beside them. The flag says whether other nodes would have done too."""
    of_cluster: set[PodKey] = field(default_factory=set)
    """The pods that were read from a cluster, and are not in the files."""
    created: set[PodKey] = field(default_factory=set)
    """The pods of the files that have neither a UID nor a status."""
    counted_budgets: list[JSON] = field(default_factory=list)
    """The PodDisruptionBudgets whose status is not that of a controller, but counted from the pods."""
    moves: list[JSON] = field(default_factory=list)
    """The moves that the operator would make."""
    retries_later: bool = False
    """Whether all refused pods will be tried again, so that the messages of refusals are not needed yet."""
    starts: Counter[str] = field(default_factory=Counter)
    """The warm and the cold starts of all decisions, also for pods that were moved later."""
    repacked: tuple[int, int] | None = None
    """The devices that repacking has freed under the cluster's leader, and the pods that it has moved."""
    in_topology: set[PodKey] = field(default_factory=set)
    """The pods that Kueue has admitted to a topology domain."""
    without_claim: dict[PodKey, Finding] = field(default_factory=dict)
    """Why the cluster's kube-controller-manager has not created the claim of a pod."""
    not_prepared: dict[PodKey, Finding] = field(default_factory=dict)
    """Why a kubelet has not prepared the devices of a pod, by its Events."""
    documents: Sequence[Document] = ()
    """The objects of the files as written, if there is no cluster."""
    is_dump: bool = False
    """Whether a report reads the dump of a running cluster, without any manifest."""
    objects: list[Document] = field(default_factory=list)
    """Those of the files and the cluster, as an API server would have them."""
    controllers: dict[Ref, Controller] = field(default_factory=dict)
    """The views of those workloads among the ``objects`` that no controller or autoscaler changes."""
    manifests: set[tuple[str, str, str]] = field(default_factory=set)
    """The objects that are no part of a dump or a cluster."""
    unseen: frozenset[str] = frozenset()
    """The kinds of which the caller may not read all objects."""
    conditions: dict[PodKey, dict[str, JSON]] = field(default_factory=dict)
    """The conditions of a cluster's pods that are False, by type."""
    after_failed_move: set[PodKey] = field(default_factory=set)
    """The pending pods that the operator has told of a failed move."""
    failed_moves: dict[Ref, str] = field(default_factory=dict)
    """If there are such pods, the message of the last Event `MoveFailed` of each workload."""
    configs: dict[str, list[JSON]] | None = None
    """The different configs of claims and templates by driver, once an explanation has needed them."""
    shift: float = 0.0
    """The seconds by which the time of the input is ahead of ``now``."""

    def add(self, pod: Pod) -> None:
        """Note a pod that the engine gets."""
        self.every_pod[pod.key] = pod
        if not pod.finished and not pod.node_name and not pod.meta.deleting:
            self.pods[pod.key] = pod
            self.arrived.append(pod.key)
            if not pod.claims:
                self.plain.add(pod.key)
            elif pod.pod_affinity or pod.spread:
                self.followers.add(pod.key)
        for entry in pod.claims:
            self.users.setdefault((pod.meta.namespace, entry.claim), []).append(pod.key)

    def keeps_settings(self) -> bool:
        """Whether any pool keeps its setting."""
        return any(pool.keeps_setting for pool in self.engine.reports.pools.values())

    def as_json(self) -> JSON:
        """The output of ``simulate -o json``."""
        pods = {key: self._pod(key) for key in sorted(self.pods)}
        devices = {(row["driver"], row["pool"], row["device"]): row for row in device_rows(self.engine)}
        for plan in self.engine.preemption.described():
            # A plan ends when its pod is bound, and a simulation binds no pod.
            if plan.pod in pods and pods[plan.pod]["node"] is None:
                pods[plan.pod]["plan"] = preemption.plan_fields(plan)
                for device in devices.keys() & plan.devices:
                    devices[device]["closedFor"] = preemption.pod_fields(plan.pod)
        starts = {start: self.starts[start] for start in ("warm", "cold")}
        return {
            "pods": list(pods.values()),
            "claims": [
                {"namespace": key[0], "name": key[1], "allocation": self._allocation(key)}
                for key in sorted(self.claims)
            ],
            "devices": list(devices.values()),
            **({"moves": self.moves} if self.moves or self.engine.reports.options.repack else {}),
            **({"starts": starts} if self.keeps_settings() else {}),
        }

    def _pod(self, key: PodKey) -> JSON:
        decision = self.decisions[key]
        node, message = self.settled_on(self.every_pod[key]), ""
        if isinstance(decision, Placed):
            node, reason = decision.node, "Allocated"
        elif key in self.bound:
            node, reason = self.bound[key][0], Reason.NOT_OURS.value
            message = "kube-scheduler would place the pod, and other pods must run beside it"
        elif node is not None and key in self.misfits:
            reason, message = "AlreadyAllocated", f"{elsewhere(node)}: {self.misfits[key].sentence}"
            node = None
        elif node is not None:
            reason = "AlreadyAllocated"
        else:
            reason, message = decision.reason.value, decision.message or self.notes.get(key, "")
            if not message and decision.finding is not None:
                message = decision.finding.sentence
        return {"namespace": key[0], "name": key[1], "node": node, "reason": reason, "message": message}

    def node_of(self, key: PodKey) -> str | None:
        """The node that a pending pod has got."""
        if isinstance(decision := self.decisions.get(key), Placed):
            return decision.node
        return None if key in self.misfits else self.settled_on(self.every_pod[key])

    def settled_on(self, pod: Pod) -> str | None:
        """The node of a pod that needs no decision, because all its claims are allocated."""
        if pod.node_name and self.is_allocated(pod):
            return pod.node_name
        return self.engine.reports.pinned_node(pod.key) or None

    def is_allocated(self, pod: Pod) -> bool:
        """Whether all claims that a pod needs are allocated."""
        return all(self._allocation((pod.meta.namespace, e.claim)) for e in pod.claims if not e.not_needed)

    def results_of(self, pod: Pod) -> Iterator[JSON]:
        """Yield the allocated devices of a pod, as the status of its claims lists them."""
        for entry in pod.claims:
            allocation = self._allocation((pod.meta.namespace, entry.claim)) or {}
            yield from (allocation.get("devices") or {}).get("results") or ()

    def _allocation(self, claim: tuple[str, str]) -> JSON | None:
        return (self.claims.get(claim, {}).get("status") or {}).get("allocation")


def elsewhere(node: str) -> str:
    return f"its claims are allocated on node {node}, where it cannot run"


def device_rows(engine: Engine) -> list[JSON]:
    """All devices of affinity pools, with state and lock."""
    rows = []
    for pool in engine.reports.lock_table():
        for device in pool.devices:
            # A held device without its pool accepts no new claims, like an Unreconstructable one.
            known = device.state is not DeviceState.UNKNOWN
            state = device.state if known else DeviceState.UNRECONSTRUCTABLE
            lock = dict(device.keys) if device.state is DeviceState.LOCKED else None
            rows.append(
                {
                    "driver": pool.driver,
                    "pool": pool.pool,
                    "device": device.device,
                    "state": state.value,
                    "lock": lock,
                    **({"lastSetting": dict(device.last_setting)} if device.last_setting else {}),
                    **({"withdrawn": True} if device.reason == WITHDRAWN else {}),
                    **({"nodeDown": True} if device.node_down else {}),
                    **({"taints": list(device.taints)} if device.taints else {}),
                    **({} if device.offered else {"notOffered": True}),
                    **mixing.fields(device),
                }
            )
    return sorted(rows, key=lambda r: (r["driver"], r["pool"], r["device"]))
