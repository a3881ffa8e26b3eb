"""Input and output of the engine, as values.

Times are seconds since the epoch. Kubernetes objects are decoded v1 JSON.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, Final, NamedTuple

from sharing_affinity.affinity.extraction import Failure
from sharing_affinity.affinity.pools import PoolId as PoolId
from sharing_affinity.api import BadObject, names
from sharing_affinity.api.findings import Cause, Correction, Finding, fold, sentences
from sharing_affinity.api.keys import KeyMap
from sharing_affinity.api.kubernetes_version import DEFAULT_VERSION, KubernetesVersion
from sharing_affinity.api.reasons import NoticeReason
from sharing_affinity.api.reasons import Reason as Reason
from sharing_affinity.api.stored.plans import StoredPlan
from sharing_affinity.api.stored.record import Record
from sharing_affinity.api.stored.way_back import WayBack
from sharing_affinity.engine.hints import Hints

_REMEDIES: Final = 990
"""The most characters of a verdict with its remedies."""
type PodKey = tuple[str, str]
"""Namespace and name of a pod."""


class ScoringStrategy(StrEnum):
    """How the free CPU and memory of a node affect its score."""

    LEAST_STRANDED = "LeastStranded"
    """Fill the nodes that are in use, and leave CPU and memory for their free devices. Without packing, this
    is LeastAllocated."""
    LEAST_ALLOCATED = "LeastAllocated"
    """Prefer nodes with much free CPU and memory, as kube-scheduler does by default."""
    MOST_ALLOCATED = "MostAllocated"
    """Prefer nodes with little free CPU and memory, as kube-scheduler's strategy of this name."""


class LockPreemption(StrEnum):
    """What the operator does for a pod that waits for a lock."""

    OFF = "off"
    JOBS = "jobs"
    """Close a device whose pods all end by themselves, and only to pods of lower priority."""
    CLOSE = "close"
    EVICT = "evict"


@dataclass(frozen=True, slots=True)
class Options:
    """Settings, with the operator's defaults."""

    sharing_affinity: bool = True
    """Feature gate DRASharingAffinity. Off: no affinity pool is used."""
    scoring: bool = True
    """Feature gate DRASharingAffinityScoring. Off: upstream's first-fit order, and nodes by name."""
    scheduler_names: frozenset[str] = frozenset(names.SERVED_SCHEDULERS)
    rule_fences: bool = False
    """A DeviceTaintRule of a beta version may fence a pool, too. Only for clusters with Kubernetes 1.36 whose
    schedulers support these rules."""
    fence_settle: float = 10.0
    """Seconds from the moment when a device gets the fence taint until the operator allocates the device."""
    cool_down: float = 30.0
    """Maximum seconds of a scheduling cycle. For this long after a deallocation, a claim may only return to
    the same node; after losing its reservation, a claim keeps its allocation; and after a
    SharingAffinityDriver has fenced devices, they are not used."""
    exclusion: float = 60.0
    """Seconds for which a node is excluded after kube-scheduler refused the pod there. Doubles up to
    16-fold."""
    withhold_failing: bool = False
    """If an extractor fails on a claim, skip its pool and try the others. Off: the failure ends the attempt,
    as in KEP-5981."""
    grace: float = 120.0
    """Release an unused allocation after this many seconds if another pod needs the device."""
    memory: int = 128 << 20
    """Bytes for caches: half for results of CEL, half for the index of devices."""
    packing: bool = True
    """Prefer nodes where the pod needs no new lock. Off: kube-scheduler's scores alone choose the node."""
    clean_reserve: float = 0.5
    """The share of a pod's usable devices that the default spreading of replicas has to leave clean. It
    also limits the reserve of `allocationPolicy: Spread`."""
    scoring_strategy: ScoringStrategy = ScoringStrategy.LEAST_STRANDED
    bind_wait: float = 10.0
    """Maximum seconds that a pod waits for the bind of a placed pod on which its own node depends."""
    ranked: bool = False
    """Give every placement its `Placed.ranking`. This searches all nodes."""
    kubernetes_version: KubernetesVersion = DEFAULT_VERSION
    """Allocate as the kube-scheduler of this version does."""
    lock_preemption: LockPreemption = LockPreemption.JOBS
    close_after: float = 60.0
    """Seconds until a closed device also keeps out younger pods of the preemptor's priority."""
    reopen_after: float = 300.0
    """Seconds until a closed device opens again if no holder leaves."""
    eviction_deadline: float = 120.0
    """Seconds for which refused evictions are repeated."""
    closed_share: float = 0.25
    """The share of a driver's devices that the pods of one namespace may close."""
    store_plans: bool = True
    """Store preemption plans in a condition of their pods.

    Off: plans end with the leader, and never evict.
    """
    spread_devices: int = 3
    """Default spreading locks no further device for replicas that are on this many nodes, or that pending
    pods need. 0: only `clean_reserve` limits it."""
    move_pods: bool = False
    """Move replicas together for a waiting pod, new pod first, if their driver has the policy `Spread`."""
    repack: bool = False
    """Do so for all drivers, and also move the replicas that have to end before their replacement starts.

    This turns ``move_pods`` on.
    """
    delete_emptydir_data: bool = False
    """Also move the pods whose emptyDir is then deleted."""
    repack_moves: int = 20
    """The most pods of one namespace that are evicted for moves within an hour."""

    def soon(self, now: float) -> float:
        """Return the time by which all cool-downs are over, and all newly fenced devices can be used."""
        return now + max(self.cool_down, self.fence_settle)

    def __post_init__(self) -> None:
        if self.repack:
            object.__setattr__(self, "move_pods", True)


def makes_plans(options: Options) -> bool:
    return options.repack or options.lock_preemption != LockPreemption.OFF


def closes_any_device(options: Options) -> bool:
    return options.lock_preemption in (LockPreemption.CLOSE, LockPreemption.EVICT)


def uses_evictions(options: Options) -> bool:
    return options.repack or options.lock_preemption == LockPreemption.EVICT


@dataclass(frozen=True, slots=True)
class Applied:
    """An object was listed, added or modified. ``raw`` carries ``kind`` and ``apiVersion``.

    Kinds without a route in `ClusterState` are ignored. Only v1 forms of resource.k8s.io are read
    (DeviceTaintRule also v1beta2 and v1alpha3). A SharingAffinityPool restores the last settings of a pool
    that is known already.
    """

    raw: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Gone:
    """An object was deleted. If ``uid`` is not that of the known object, the event is late and has no
    effect."""

    kind: str
    namespace: str
    name: str
    uid: str


type Event = Applied | Gone


class Changes(NamedTuple):
    """What an event has changed in the engine's state.

    ``hints`` requeue the refused pods that it may help. ``pools`` have another lock state. ``slices`` are
    SharingAffinitySlices whose status may have changed. ``problems`` are the objects that were invalid.
    """

    hints: Hints = frozenset()
    pools: frozenset[PoolId] = frozenset()
    slices: frozenset[str] = frozenset()
    problems: tuple[BadObject, ...] = ()

    @property
    def problem(self) -> BadObject | None:
        """The first invalid object that the event has brought, or None."""
        return self.problems[0] if self.problems else None

    def __or__(self, other: Changes) -> Changes:
        """Return the union of both changes."""
        if not (other.hints or other.pools or other.slices or other.problems):
            return self
        if not (self.hints or self.pools or self.slices or self.problems):
            return other
        return Changes(
            self.hints | other.hints,
            self.pools | other.pools,
            self.slices | other.slices,
            self.problems + other.problems,
        )


@dataclass(frozen=True, slots=True)
class ClaimWrite:
    """An allocation to write.

    ``allocation`` is the complete ``status.allocation``, ``reserved_for`` the entry for
    ``status.reservedFor``. ``record`` is for the annotation; the writer adds an attempt id.
    ``resource_version`` and ``finalizers`` are those of the claim at the time of the decision.
    """

    namespace: str
    name: str
    uid: str
    resource_version: str
    allocation: Mapping[str, Any]
    record: Record
    reserved_for: Mapping[str, str]
    finalizers: tuple[str, ...] = ()
    guarded: bool = False
    """Write a guard that stands for ``reserved_for`` (:mod:`follow_ups`)."""
    warm: int = 0
    cold: int = 0
    """This claim's part of `Placed.warm` and `Placed.cold`."""


@dataclass(frozen=True, slots=True)
class Excluded:
    """How many matching devices of all nodes were excluded: locked to other values, or because the claim has
    no value for a key. A device counts once for each request."""

    conflicts: int = 0
    no_keys: int = 0


class Waste(NamedTuple):
    """The capacity that a placement wastes on a node, measured in devices: see `ranking/waste.py`.

    ``free`` is the capacity that stays free on the node.
    """

    stranded: float = 0
    rest: float = 0
    whole: float = 0
    free: float = 0
    scarce: float = 0

    @property
    def total(self) -> float:
        """The sum of all waste. It is rounded, so that nodes which hardly differ are equal."""
        return round(self.stranded + self.rest + self.whole + self.scarce, 3)


@dataclass(frozen=True, slots=True)
class NodeScore:
    """A node that fits a pod. ``scores`` has the weighted score of each plugin that applies."""

    node: str
    scores: Mapping[str, int]
    new_locks: int
    waste: Waste | None = None
    cold: int = 0
    """How many devices would have to change their setting, for a driver with `keepsSetting`."""

    @property
    def total(self) -> int:
        return sum(self.scores.values())


@dataclass(frozen=True, slots=True)
class Ranking:
    """Why a node won, and all nodes that fit without preemption, the winner first."""

    why: str = ""
    nodes: tuple[NodeScore, ...] = ()
    decided_by: str = ""
    """The first field of `Rank` in which the first two nodes differ. Empty if the rank did not decide."""


@dataclass(frozen=True, slots=True)
class Placed:
    """All unallocated claims of the pod get devices on ``node``. :meth:`Engine.assume` applies the decision.

    ``after`` are the UIDs of assumed claims that have to be written first. ``reused`` is how many devices
    were locked to the same values before.
    """

    pod: PodKey
    pod_uid: str
    node: str
    writes: tuple[ClaimWrite, ...]
    after: frozenset[str] = frozenset()
    excluded: Excluded = Excluded()
    reused: int = 0
    victims: tuple[PodKey, ...] = ()
    """The pods that kube-scheduler will preempt on the node."""
    ranking: Ranking = Ranking()
    """The scores of all nodes. Filled only with `Options.ranked`."""
    warm: int = 0
    cold: int = 0
    """For a driver with `keepsSetting`: how many clean devices had the pod's setting (``warm``), and how many
    had not (``cold``).
    """


@dataclass(frozen=True, slots=True)
class DeviceVerdict:
    """Why a device cannot be used."""

    driver: str
    pool: str
    device: str
    reason: Finding


@dataclass(frozen=True, slots=True)
class NodeVerdict:
    """Why a node cannot be used, with ``devices`` if these are the reason."""

    node: str
    reason: Finding
    devices: tuple[DeviceVerdict, ...] = ()


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """Why no node can be used. ``rest`` counts the nodes without a verdict of their own, by reason."""

    nodes: tuple[NodeVerdict, ...] = ()
    total_nodes: int = 0
    rest: tuple[tuple[Finding, int], ...] = ()
    lasting: bool = False
    """Whether waiting does not help, because the pods in the way do not end by themselves."""
    cordon: Finding | None = None
    """A cordoned node or device that would serve the pod."""
    thinly_used: bool = False
    """Whether the pods in the way would fit on fewer devices, and the operator does not move them."""

    def counts(self) -> Counter[Finding]:
        """Count the unusable nodes by reason."""
        return Counter(verdict.reason for verdict in self.nodes) + Counter(dict(self.rest))


@dataclass(frozen=True, slots=True)
class Unplaced:
    """The operator cannot place the pod now: because of ``finding``, or because of the nodes in
    ``diagnosis``.

    ``retry_at`` is set if time alone may change the answer: a back-off ends, or a taint becomes old enough.
    """

    reason: Reason
    finding: Finding | None = None
    diagnosis: Diagnosis = field(default_factory=Diagnosis)
    retry_at: float | None = None
    excluded: Excluded = Excluded()
    claim: str = ""
    """The claim that has to be changed, if any."""
    hints: Hints = frozenset()
    """The events that may change this refusal, in addition to :meth:`ClusterState.lasting_hints`."""
    outlook: Finding | None = None
    """A description of how lock preemption is helping the pod."""
    advice: Finding | None = None
    """Only from :meth:`Engine.explain`: the setting of the operator that would help."""
    stall: Finding | None = None
    """The rollout that the pod waits for, often its own.

    The advice of this finding replaces all other advice.
    """
    corrections: tuple[Correction, ...] = ()
    """The changes of the pod's claims that its owner can make to get the pod placed."""
    needs_clean_device: bool = False
    """Whether the pod would start if devices were clean. It is only found out if a driver spreads."""

    @property
    def lasting(self) -> bool:
        """Whether the pods in the way neither end by themselves, nor are ended by the operator."""
        return self.diagnosis.lasting and (
            self.outlook is None or self.outlook.lasting or self.outlook.cause is Cause.PODS_CANNOT_MOVE
        )

    @property
    def message(self) -> str:
        """The text for an Event on the pod; empty if there is nothing to report yet."""
        if self.finding is not None and self.corrections:
            who = "or the driver can" if self.finding.cause is Cause.FAILED_EXTRACTOR else "or"
            advice = (*(correction.text for correction in self.corrections), f"{who} {self.finding.advice}")
            return f"{self.finding}. {sentences(*advice)}"
        if self.finding is not None:
            cordon = self.diagnosis.cordon
            return (
                f"{self.finding.sentence}. {sentences(cordon.sentence)}" if cordon else self.finding.sentence
            )
        if self.reason is Reason.NO_NODE:
            total, counts = self.diagnosis.total_nodes, self.diagnosis.counts()
            nodes = fold(
                total,
                counts,
                advise=self.stall is None,
                corrections=self.corrections,
                lasting=self.lasting,
                cordon=self.diagnosis.cordon,
                thinly_used=self.diagnosis.thinly_used and self.outlook is None,
            )
            if self.stall is not None:
                return f"{_whole_remedies(self.stall.sentence)}. {nodes}"
            # First, because long messages are cut.
            return f"{self.outlook}. {nodes}" if self.outlook is not None else nodes
        return ""


def _whole_remedies(text: str) -> str:
    """Drop the last remedies of a message that is too long for an Event. A cut remedy could do harm."""
    while len(text) > _REMEDIES and ", or " in text:
        text = text.rpartition(", or ")[0]
    return text


@dataclass(frozen=True, slots=True)
class NotServed:
    """The operator does not place this pod. The finding says who does, or what is missing."""

    reason: Reason
    finding: Finding | None = None
    hints: Hints = frozenset()
    retry_at: float | None = None

    @property
    def message(self) -> str:
        """The text for an Event on the pod; empty if another component is responsible."""
        if self.finding is None or self.reason is not Reason.UNSUPPORTED:
            return ""
        return self.finding.sentence


type Decision = Placed | Unplaced | NotServed


@dataclass(frozen=True, slots=True)
class Decided:
    """The result of a pod's turn in the queue. A placement is already assumed.

    ``pods`` are the pods to report the decision to, with their UIDs. ``unhinted`` is true if the pod was
    retried periodically, without a queueing hint.
    """

    pod: PodKey
    decision: Decision
    pods: Mapping[PodKey, str]
    unhinted: bool = False
    claim_uid: str = ""
    """UID of the claim that has to be changed, if any."""
    priority: int = 0
    """The priority of ``pod``."""


@dataclass(frozen=True, slots=True)
class Deallocation:
    """The next step to free the unused allocation of a claim, valid for this ``resource_version``.

    The first step empties `reservedFor`, and the second removes the allocation. Neither is taken if one of
    ``pods`` (UID to name) has been bound meanwhile. With ``node``, the node of the allocation, there is one
    step: a guard is the only consumer, and the devices go to a pod of higher priority.
    """

    namespace: str
    name: str
    uid: str
    resource_version: str
    reason: str
    pods: Mapping[str, str] = field(default_factory=dict)
    node: str | None = None


class Step(StrEnum):
    NOMINATE = "wake by nomination"
    """To kube-scheduler, the end of a nomination frees resources, ports and volumes."""
    LABEL = "wake by label"
    """To kube-scheduler, other labels may satisfy inter-pod affinity."""
    UNMARK = "remove mark"
    UNGUARD = "remove guard"
    CHECK = "end cool-down"


@dataclass(frozen=True, slots=True)
class FollowUp:
    """A request that helps to get a pod bound. Its target is the pod, or with `Step.UNGUARD` a claim.

    In a cool-down, ``claim`` is the pod's claim, which was deallocated at resourceVersion ``cleared``.
    """

    step: Step
    namespace: str
    name: str
    uid: str
    resource_version: str
    claim: str = ""
    cleared: str = ""


@dataclass(frozen=True, slots=True)
class StorePlan:
    """A request to write a pod's preemption plan into its condition, if the pod has this resourceVersion.

    A ``plan`` of None removes the stored one.
    """

    pod: PodKey
    resource_version: str
    plan: StoredPlan | None


class Victim(NamedTuple):
    namespace: str
    name: str
    uid: str


@dataclass(frozen=True, slots=True)
class Evict:
    """A request to evict the ``victims`` of a waiting pod, in this order."""

    pod: PodKey
    victims: tuple[Victim, ...]
    dry_run: tuple[Victim, ...] = ()
    """The victims for which a dry run must pass before any of ``victims`` is evicted."""


type PlanOrder = StorePlan | Evict


class Ending(StrEnum):
    """Why a plan ends before its pod is bound."""

    UNFIT = "unfit"
    """The pod would no longer get the devices."""
    OUTRANKED = "outranked"
    """A pod of higher priority has joined."""
    STALLED = "stalled"
    """The holders do not leave."""
    REFUSED = "refused"
    """The victims could not be evicted in time."""


@dataclass(frozen=True, slots=True)
class Review:
    """The result of checking the preemption plans: the due requests, and what happened since the last
    check."""

    orders: tuple[PlanOrder, ...] = ()
    closings: int = 0
    endings: tuple[Ending, ...] = ()
    closed: int = 0
    """The number of devices that are closed now."""
    moved: int = 0
    repacked: int = 0
    """The pods that repacking has evicted, and the devices that it has handed over."""
    errors: tuple[Exception, ...] = ()
    """The exceptions of closing, evicting and repacking. They end a plan, but not the operator."""


@dataclass(frozen=True, slots=True)
class Preempting:
    """A pod's preemption plan, as reports show it.

    ``holders`` counts the claims of other pods on the plan's devices. ``victims`` are the pods to evict that
    still exist. ``preempted`` are the pods that kube-scheduler will preempt for their room on the node.
    """

    pod: PodKey
    node: str
    devices: tuple[tuple[str, str, str], ...]
    since: float
    holders: int
    evicts: bool
    victims: tuple[PodKey, ...]
    preempted: tuple[PodKey, ...] = ()
    repacks: bool = False


class DeviceState(StrEnum):
    CLEAN = "Clean"
    LOCKED = "Locked"
    UNRECONSTRUCTABLE = "Unreconstructable"
    UNKNOWN = "Unknown"
    """The device is held, and it is withdrawn, or its pool is missing or incomplete."""


@dataclass(frozen=True, slots=True)
class Holder:
    """A claim that holds a device. ``assumed``: the watch does not show the allocation yet."""

    namespace: str
    name: str
    uid: str
    request: str
    share_id: str
    keys: KeyMap | None
    consumed: tuple[tuple[str, str], ...]
    assumed: bool = False


EXTRACTING: Final = "its keys are still being extracted"
"""The reason shown for a device whose lock is unknown until its queued CEL evaluations are done."""
NODE_DOWN: Final = "its node is down"
"""The text that SharingAffinityPools and commands show for a device with `DeviceLock.node_down`."""
WITHDRAWN: Final = "it is in use, and its driver no longer publishes it; its claims keep it"
"""The reason shown for an allocated device that its complete pool does not list, or whose pool has no
slices."""


@dataclass(frozen=True, slots=True)
class MixedValue:
    """One of several values that a key has on a device. ``users`` are its pods, or else their claims."""

    key: str
    value: str
    users: tuple[str, ...]
    claims: frozenset[str]
    kept: frozenset[str] = frozenset()
    """The ``claims`` that pods reference by name, and that have another value than their pods.

    Replacement pods inherit that value.
    """


@dataclass(frozen=True, slots=True)
class DeviceLock:
    """A device in the lock table. ``capacity`` has name, consumed and total amount. Of ``holders``, those
    with odd or unknown keys come first."""

    device: str
    state: DeviceState
    keys: KeyMap
    holders: tuple[Holder, ...]
    capacity: tuple[tuple[str, str, str], ...]
    reason: str = ""
    closed_for: PodKey | None = None
    node_down: bool = False
    """Whether all nodes that reach the device are down."""
    last_setting: KeyMap = ()
    """The keys that the device was last locked to.

    Set only for a clean device of a driver with `keepsSetting`.
    """
    retention: float = 0.0
    mixed: tuple[MixedValue, ...] = ()
    preferred: KeyMap = ()
    """The preferred keys on which the holders agree."""
    ways_back: tuple[WayBack, ...] = field(default=(), compare=False)
    """The workloads that may return to the device. They do not follow from the present objects alone."""
    taints: tuple[str, ...] = ()
    """The keys of the taints that keep new claims off the device. A cordon is one of them."""
    offered: bool = True
    """False for a device without holders that ordinary claims cannot get. Sums leave it out."""


@dataclass(frozen=True, slots=True)
class PoolLocks:
    """An affinity pool in the lock table. ``status``: the devices can be allocated. ``reason`` is the reason
    of the condition, such as Joined or Incomplete."""

    driver: str
    pool: str
    generation: int
    node: str
    status: bool
    reason: str
    message: str
    extractors: tuple[tuple[str, str], ...]
    devices: tuple[DeviceLock, ...]
    extractors_hash: str = ""
    """A hash of the extractors that produced the last settings. Empty if the pool keeps no settings."""
    label_keys: tuple[tuple[str, str], ...] = ()
    """The keys that are read from pod labels, each with its label."""


@dataclass(frozen=True, slots=True)
class SliceStatus:
    """The conditions of a SharingAffinitySlice: Accepted, Joined and ExtractorsHealthy.

    ``estimated_cost`` is the worst case for all expressions together, or None if one does not compile.
    ``failures`` are the extractors that fail on claims, or None if no claim has used them."""

    accepted: bool
    accepted_reason: str
    accepted_message: str
    joined: bool
    joined_reason: str
    joined_message: str
    estimated_cost: int | None = None
    failures: tuple[Failure, ...] | None = None


@dataclass(frozen=True, slots=True)
class DriverStatus:
    """What is known about one SharingAffinityDriver and the pools of its driver.

    ``failures`` are the extractors that fail on claims. ``fenced``: every device is fenced, by taints of the
    driver's own or by a rule. ``settling``: the rule is too young to rely on. ``withheld`` are pools that are
    not used (name, reason, message), ``overridden`` those whose driver publishes extractors of its own.
    ``mixed`` are devices whose holders have different keys, as pool/device."""

    name: str
    uid: str
    generation: int
    accepted: bool
    accepted_reason: str
    accepted_message: str
    failures: tuple[Failure, ...]
    fenced: bool
    settling: bool
    pools: int
    devices: int
    withheld: tuple[tuple[str, str, str], ...]
    overridden: tuple[str, ...]
    mixed: tuple[str, ...] = ()
    has_rule: bool = True
    """The operator's own DeviceTaintRule fences the driver."""
    with_mixed_pods: tuple[str, ...] = ()
    """The devices whose pods differ in any key, also where that is no fault."""
    with_unknown_lock: tuple[str, ...] = ()
    """The devices that accept no new pod, because no lock can be derived from their holders."""


@dataclass(frozen=True, slots=True)
class Notice:
    """A problem to report as an Event on the object ``kind``, ``namespace``, ``name``, ``uid``."""

    reason: NoticeReason
    kind: str
    namespace: str
    name: str
    message: str
    uid: str = ""
    is_warning: bool = True


@dataclass(frozen=True, slots=True)
class MixedDevice:
    """A device whose holders have different keys, with a notice for each of their pods."""

    driver: str
    pool: str
    device: str
    notices: tuple[Notice, ...]
