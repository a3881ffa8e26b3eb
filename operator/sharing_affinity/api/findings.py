"""The reasons why a pod, a node or a device cannot be used.

A :class:`Cause` is a kind of reason, with its text, advice, and who can act. A :class:`Finding` is a cause
with the names of objects. Code compares causes, never texts. Programs rely on causes too, so a special case
gets a :class:`Variant`: the same cause in more exact words.

A text states the cause in at most fifteen words, in Kubernetes' terms if possible. The advice follows it.

More people may read Events and conditions than claims. So texts name keys, devices and objects, but never a
value of a claim. `Finding.values` has these for people who may read the claim.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from enum import Enum, StrEnum
from typing import Final, NamedTuple, override

from sharing_affinity.api import shell_words
from sharing_affinity.api.keys import cut, shorten

LISTED: Final = 8
"""Maximum number of reasons in a message."""
LENGTH: Final = 300
"""Maximum length of a reason in a message."""
DETAILS: Final = " For details run `kubectl sharing-affinity explain pod NAME`."
"""The end of a message that sums up several nodes."""
_IF_FLAGS: Final = "this happens only if the operator runs with the flags that you gave"
_UNTIL_THEN: Final = "`sharing-affinity capacity` shows how to free a device sooner"
_THINLY_USED: Final = (
    "other pods would fit on fewer devices; `sharing-affinity capacity` shows an administrator whether "
    "`rebalance` can free one"
)
_BEFORE_CORRECTIONS: Final = 400
"""Maximum length of all reasons if corrections follow, because Events are cut at 1,000 bytes."""


class Actor(StrEnum):
    """Who can act on a cause."""

    OWNER = "pod owner"
    DRIVER = "driver"
    ADMINISTRATOR = "cluster administrator"
    NOBODY = "nobody"
    """The problem resolves by itself, or when other pods end."""


class Cause(Enum):
    """The causes, in the order of their advice: a message gives the advice of the first cause.

    Texts about nodes follow a number (``2 node(s) were unschedulable``), in the words of kube-scheduler if
    possible.
    """

    # Another component is responsible.
    ENDED = ("the pod has ended, or is being deleted", "there is nothing to do", Actor.NOBODY)
    OTHER_SCHEDULER = (
        "scheduler {scheduler} places the pod, and the operator allocates no device for its pods",
        "for a device with sharing affinity, use the default scheduler, or see "
        "docs/limitations.md#other-schedulers",
        Actor.ADMINISTRATOR,
    )
    GATED = (
        "the pod has the scheduling gate {gate}",
        "wait until the controller that set the gate removes it",
        Actor.OWNER,
    )
    WITHOUT_CLAIMS = (
        "the pod has no resource claims, so only kube-scheduler decides on it",
        "see the pod's Events with `kubectl describe pod`",
        Actor.OWNER,
    )
    MISSING_CLAIM = (
        "claim {claim} does not exist, or is being deleted",
        "create it; the pod waits for it",
        Actor.OWNER,
    )
    NOT_GENERATED = (
        "no claim has been created yet from ResourceClaimTemplate {template}",
        "check that the template exists in the pod's namespace",
        Actor.OWNER,
    )
    MISSING_TEMPLATE = (
        "ResourceClaimTemplate {template} does not exist",
        "create it in the pod's namespace; the pod waits for it",
        Actor.OWNER,
    )
    MISSING_EXTENDED_TEMPLATE = (
        "the operator has not created ResourceClaimTemplate {template} for an extended resource",
        "read the pod's Event TemplateNotCreated, or run 'sharing-affinity doctor'",
        Actor.ADMINISTRATOR,
    )
    CLAIM_OVER_QUOTA = (
        "a ResourceQuota refuses the claim from ResourceClaimTemplate {template} ({problem})",
        "raise the quota, or free other claims of the namespace; the next attempt can take minutes",
        Actor.ADMINISTRATOR,
    )
    CLAIM_REFUSED = (
        "kube-controller-manager cannot create the claim from ResourceClaimTemplate {template} ({problem})",
        "correct the template, or what refuses its claims",
        Actor.OWNER,
    )
    FOREIGN_CLAIM = (
        "claim {claim} belongs to another pod",
        "wait until kube-controller-manager creates the claim of this pod",
        Actor.NOBODY,
    )
    UNSETTLED = (
        "the outcome of an earlier write to the pod's claims is not known yet",
        "wait; if it lasts, see the operator's log for what refuses changes of the claim",
        Actor.ADMINISTRATOR,
    )
    EARLIER_BINDS = (
        "the pod's affinity or topology spread depends on pods that kube-scheduler has not bound yet",
        "wait a few seconds",
        Actor.NOBODY,
    )
    MISSING_GROUP = ("PodGroup {group} does not exist", "create it; the pod waits for it", Actor.OWNER)
    INCOMPLETE_GANG = (
        "PodGroup {group} needs {needed} pods, and only {ready} can be scheduled",
        "create the other pods and their claims",
        Actor.OWNER,
    )
    GANG_WITHOUT_ROOM = (
        "PodGroup {group} needs {needed} pods, and only {fitting} get a node and devices",
        "wait until other pods end, or add nodes or devices",
        Actor.NOBODY,
    )
    NO_LEADER = (
        "no operator leads, so no claim gets a device with sharing affinity",
        "check that the pods of Deployment sharing-affinity-operator run, and read their logs",
        Actor.ADMINISTRATOR,
    )
    LEADER_BLOCKED = (
        "operator {leader} leads, but allocates nothing: {problem}",
        "wait a moment; if this lasts, read the operator's log",
        Actor.ADMINISTRATOR,
    )
    UNANSWERED = (
        "the operator has not answered for this pod",
        "if this lasts a minute, the operator may be down: run `sharing-affinity doctor`. If the operator "
        "works, no device with sharing affinity matches the pod, and the scheduler's answer counts",
        Actor.ADMINISTRATOR,
    )
    ALLOCATED = (
        "all claims of the pod are allocated, so kube-scheduler places it",
        "see the pod's Events with `kubectl describe pod`",
        Actor.NOBODY,
    )
    ORDINARY_DEVICES = (
        "kube-scheduler allocates the pod's claims: their devices have no sharing affinity",
        "see the pod's Events with `kubectl describe pod`",
        Actor.OWNER,
    )
    ORDINARY_DEVICES_FREE = (
        "kube-scheduler can allocate the pod's claims: devices without sharing affinity are free",
        "wait; if the pod stays pending, see its Events with `kubectl describe pod`",
        Actor.NOBODY,
    )
    UNFENCED = (
        "driver {driver}: pool {pool} has extractors but no fence, so kube-scheduler ignores its keys",
        "run `sharing-affinity doctor` to see why the devices are not tainted",
        Actor.ADMINISTRATOR,
    )
    NATIVE_CLAIM = (
        "claim {claim} is not simulated: request {native} needs a native pool, {ordinary} needs ordinary "
        "devices",
        "leave the claim as it is; with the native feature, kube-scheduler allocates both",
        Actor.NOBODY,
    )
    NOTHING_PUBLISHED = (
        "claim {claim}: no driver publishes a device that matches request {request}",
        "check that the driver runs (`kubectl get resourceslices`), and the selectors of the DeviceClass",
        Actor.DRIVER,
    )
    NO_GROUP_DEVICE = (
        "no node has a matching device of DeviceClass {device_class}",
        "`kubectl get sang` shows whether node group {group} or another has requested a node; if none has, "
        "check the claim's selectors and the pod's requests",
        Actor.NOBODY,
    )
    NO_DEVICES = (
        "driver {driver} publishes no devices (pool {pool}: {problem})",
        "check that the driver's pods run on the nodes",
        Actor.DRIVER,
    )
    WITHDRAWN = (
        "no published device matches request {request}; driver {driver} no longer publishes {devices} "
        "device(s) in use",
        "wait until one is released; `kubectl sharing-affinity locks` lists their holders",
        Actor.NOBODY,
    )
    AWAITS_BINDING = (
        "device {device} of claim {claim} waits for its binding condition {condition}",
        "wait until driver {driver} sets it; after a timeout, the claim is allocated again",
        Actor.DRIVER,
    )
    FAILED_BINDING = (
        "device {device} of claim {claim} has the binding failure condition {condition}",
        "wait until the claim is allocated again; if this repeats, read the log of driver {driver}",
        Actor.DRIVER,
    )
    BOUND = (
        "the pod has a node, and its claims are allocated",
        "if it does not start, see its Events with `kubectl describe pod`",
        Actor.NOBODY,
    )
    NOT_PREPARED = (
        "driver {driver} did not prepare device {device} of claim {claim}: {problem}",
        "see the claim's Events with `kubectl describe resourceclaim {claim}`",
        Actor.DRIVER,
    )
    PREPARE_FAILED = (
        "the kubelet reports FailedPrepareDynamicResources: {problem}",
        "correct the claim's config, or read the log of the driver on the node",
        Actor.DRIVER,
    )
    NEVER_STARTED = (
        "the pod has a node and devices, but has not started within the operator's --grace",
        "see its Events with `kubectl describe pod`",
        Actor.OWNER,
    )
    ON_DOWN_NODE = (
        "node {node} of the pod is down",
        "bring the node back; if it is gone for good, delete its Node object",
        Actor.ADMINISTRATOR,
    )
    DOES_NOT_END = (
        "the pod keeps its devices, because it does not end",
        "check the kubelet and the driver on its node, and the pod's finalizers",
        Actor.ADMINISTRATOR,
    )
    MIXED_KEYS = (
        "the pod shares device {device} with claims that have other keys",
        "delete the pods of the {claims} claim(s) that are named first",
        Actor.ADMINISTRATOR,
    )
    # The pod and its claims.
    MISSING_CLASS = (
        "claim {claim}: DeviceClass {device_class} does not exist",
        "create it, or recreate the claim with another class",
        Actor.OWNER,
    )
    MIXED_CLAIM = (
        "claim {claim}: request {managed} needs devices with sharing affinity, but {ordinary} needs others",
        "split it into two claims of the pod",
        Actor.OWNER,
    )
    ALIGNED_CLAIM = (
        "claim {claim}: a constraint ties request {managed} (with sharing affinity) to request {ordinary} "
        "(without it)",
        "create a SharingAffinityDriver named {driver} with an empty list of extractors",
        Actor.ADMINISTRATOR,
    )
    CONFLICTING_VALUES = (
        "claim {claim} sets conflicting values for sharing affinity key {key}",
        "recreate it with one value",
        Actor.OWNER,
    )
    UNKNOWN_STRATEGY = (
        'claim {claim} has the unknown value "{strategy}" in its label sharingaffinity.dev/strategy',
        "set it to NeverSetLock or CanSetLock, also in the claim's template",
        Actor.OWNER,
    )
    UNSUPPORTED_CLAIM = (
        "claim {claim} uses {field}, which this version does not support",
        "leave it out, or use devices without sharing affinity",
        Actor.OWNER,
    )
    UNSUPPORTED_CLASS = (
        "claim {claim}: DeviceClass {device_class} uses {field}, which this version does not support",
        "use another class, or a newer version of the operator",
        Actor.ADMINISTRATOR,
    )
    UNSUPPORTED_POD = (
        "the pod uses {field}, which this version does not support",
        "leave it out",
        Actor.OWNER,
    )
    NODE_NAME = (
        "spec.nodeName is set, so the pod cannot get devices with sharing affinity",
        "use a nodeSelector instead",
        Actor.OWNER,
    )
    POD_GROUP = (
        "a claim of pod group {group} cannot get devices with sharing affinity",
        "give each pod a claim of its own",
        Actor.OWNER,
    )
    EXTENDED_RESOURCE = (
        "the pod requests extended resource {resource}, whose devices have sharing affinity",
        "turn on its conversion (docs/tasks/extended-resources.md) and recreate the pod, or use a "
        "ResourceClaim of DeviceClass {device_class} instead; the label "
        "sharingaffinity.dev/extended-resources=keep on the pod or its namespace prevents the conversion",
        Actor.OWNER,
    )
    ABOVE_LIMIT = (
        "{excess}",
        "use fewer or shorter ones; see docs/limitations.md#size-limits",
        Actor.OWNER,
    )
    TOO_MANY_SELECTORS = (
        "the pod's claims select devices in too many different ways",
        "use fewer different selectors",
        Actor.OWNER,
    )
    LARGE_CONFIGS = (
        "the opaque configs of the pod's claims are too large to be evaluated together",
        "use fewer or smaller ones, or more pods",
        Actor.OWNER,
    )
    NOT_A_STRING = (
        "claim {claim}: the value of sharing affinity key {key} is not a string",
        "recreate the claim with the value in quotes; if the driver needs a number, an administrator has to "
        "change its extractor, and `sharing-affinity lint` says how",
        Actor.OWNER,
    )
    INVALID_EXTRACTOR = (
        "the extractor of sharing affinity key {key} is not valid CEL (pool {pool}, driver {driver})",
        "publish a valid expression",
        Actor.DRIVER,
    )
    FAILED_EXTRACTOR = (
        "the extractor of key {key} failed on claim {claim} (pool {pool}, driver {driver}, {kind} error)",
        "publish an extractor that works for this claim",
        Actor.DRIVER,
    )
    LOST_ALLOCATION = (
        "a claim of the pod is not allocated, and cannot be allocated on node {node}",
        "delete the pod; if it sets spec.nodeName, use a nodeSelector instead",
        Actor.OWNER,
    )
    MISSING_PVC = (
        "PersistentVolumeClaim {claim} does not exist",
        "create it, or wait for its controller",
        Actor.OWNER,
    )
    DELETED_PVC = (
        "PersistentVolumeClaim {claim} is being deleted",
        "create it again when it is gone",
        Actor.OWNER,
    )
    LOST_PVC = (
        "PersistentVolumeClaim {claim} is bound to PersistentVolume {volume}, which does not exist",
        "restore the volume, or recreate the claim",
        Actor.ADMINISTRATOR,
    )
    FOREIGN_PVC = (
        "PersistentVolumeClaim {claim} was not created for this pod's ephemeral volume",
        "delete the claim, or rename the volume",
        Actor.OWNER,
    )
    UNBOUND_PVC = (
        "PersistentVolumeClaim {claim} is not bound",
        "see its Events with `kubectl describe pvc {claim}`",
        Actor.OWNER,
    )
    NO_VOLUME_LEFT = (
        "no available PersistentVolume is large enough for PersistentVolumeClaim {claim}",
        "add one of StorageClass {storage_class}",
        Actor.ADMINISTRATOR,
    )
    # Preemption of locks. These stand beside the reasons of the nodes.
    AWAITS_HOLDERS = (
        "the operator has closed {devices} for this pod, and {holders} holder(s) remain",
        "wait until they end",
        Actor.NOBODY,
    )
    AWAITS_UNBOUND = (
        "the operator takes {claims} allocation(s) on node {node} from unbound pods of lower priority",
        "wait a moment",
        Actor.NOBODY,
    )
    AWAITS_VICTIMS = (
        "the operator evicts pods from {devices} for this pod, and {victims} of them remain",
        "wait until they have ended",
        Actor.NOBODY,
    )
    AWAITS_MOVES = (
        "the operator moves pods from {devices} for this pod, and {victims} of them remain",
        "wait; each is evicted when the replacement of the one before is ready",
        Actor.NOBODY,
    )
    PODS_MOVE = (
        "the operator is moving other pods together, to free a device for this pod",
        "wait until their replacements are ready",
        Actor.NOBODY,
    )
    THESE_PODS_MOVE = (
        "the operator replaces pod {pods} on other devices, to free {devices}",
        "wait; each of them ends when its replacement is ready",
        Actor.NOBODY,
    )
    PODS_CANNOT_MOVE = (
        "other pods would fit on fewer devices, but cannot be moved (see `sharing-affinity capacity`)",
        "free a device as that command says",
        Actor.ADMINISTRATOR,
    )
    STALLED = (
        "the rollout of {kind} {name} cannot finish: no new pod fits beside its old pods{others}",
        "{remedies}",
        Actor.OWNER,
    )
    PAUSED_ROLLOUT = (
        "Deployment {name} is paused, and no new pod fits beside its old pods",
        "run `kubectl rollout resume deployment/{name}`",
        Actor.OWNER,
    )
    UNREADY_ROLLOUT = (
        "the rollout of {workload} waits for {pods} unready pod(s) before it removes more old pods",
        "if that takes too long, see `kubectl describe pod {pod}`",
        Actor.OWNER,
    )
    OLD_POD_WAITS = (
        "pod {pod} has an outdated template, and {workload} does not replace a pending pod",
        "run `kubectl delete pod {pod}`, which takes no replica down",
        Actor.OWNER,
    )
    OWN_OLD_PODS = (
        "no new pod of {workload} fits beside its {pods} old pod(s)",
        "wait if its rollout removes them; if they stay until a new pod runs, {remedies}",
        Actor.OWNER,
    )
    OTHER_ROLLOUT = (
        "old pods of {workload} are in the way, and its rollout is under way",
        "wait until it has finished",
        Actor.NOBODY,
    )
    OTHER_STALLED = (
        "old pods of {workload} are in the way, and its rollout cannot finish",
        "run `kubectl sharing-affinity explain {name}` for the remedies",
        Actor.OWNER,
    )
    ROOM_KEPT = (
        "the pod replaces one that was moved, and the operator keeps room for it",
        "wait until the old pod has ended",
        Actor.NOBODY,
    )
    ALSO_FULL = (
        "{situation}; then kube-scheduler has to preempt {victims} pod(s) on the node ({problem})",
        "wait until all of them have ended",
        Actor.NOBODY,
    )
    BUDGET_IN_THE_WAY = (
        "{situation}; {budget} does not allow their eviction",
        "wait until they end, or let the budget allow more disruptions",
        Actor.ADMINISTRATOR,
    )
    GROUP_WITHOUT_PLAN = (
        "the operator frees no device for the pod, because it is in PodGroup {group}",
        "add devices, or free some with `kubectl sharing-affinity drain device`; a higher priority does not "
        "help",
        Actor.ADMINISTRATOR,
    )
    GROUP_IN_THE_WAY = (
        "pods of lower priority use {devices}, but the operator evicts no pod of PodGroup {group}",
        "wait until the group ends, or delete its {pods} pod(s)",
        Actor.ADMINISTRATOR,
    )
    PLAN_PAUSED = (
        "the operator keeps {devices} for this pod, although {problem}",
        "wait; if that lasts, the operator chooses again",
        Actor.NOBODY,
    )
    EVICTED_IN_VAIN = (
        "pods were evicted for this pod before, and it did not get their device",
        "wait; the operator tries again after a back-off",
        Actor.NOBODY,
    )
    NO_NODE_GROUP = (
        "no node group has DeviceClass {device_class}, so {autoscaler} adds no node for a lock",
        "create a SharingAffinityNodeGroup; see docs/tasks/autoscaling.md",
        Actor.ADMINISTRATOR,
    )
    NO_NODE_REQUESTED = (
        "node group {group} requests no node for this pod",
        "unless a new node is starting, see docs/troubleshooting.md#no-node-is-added",
        Actor.ADMINISTRATOR,
    )
    NODE_OVERDUE = (
        "node group {group} has requested a node, but none came in time",
        "check the autoscaler's limits and log, or add a node group for other machines",
        Actor.ADMINISTRATOR,
    )
    NODE_REQUESTED = (
        "node group {group} has requested {nodes} node(s)",
        "`kubectl describe sang {group}` shows whether that is enough for all waiting pods",
        Actor.NOBODY,
    )
    COULD_CLOSE = (
        "new pods can keep device {device} locked for ever",
        "start the operator with --lock-preemption=close, so that the pod gets it after its present holders",
        Actor.ADMINISTRATOR,
    )
    COULD_EVICT = (
        "{victims} pod(s) of lower priority keep the pod off device {device}",
        "turn on --lock-preemption=evict with its Helm value or kustomize component, to evict them",
        Actor.ADMINISTRATOR,
    )
    COULD_REPACK = (
        "moving {victims} pod(s) would free device {device}",
        "turn on --repack=true with its Helm value or kustomize component, to move them",
        Actor.ADMINISTRATOR,
    )
    SPREAD_OUT = (
        "replicas use {devices} more device(s) than they need, but no move can free one now",
        "`kubectl sharing-affinity capacity` says whether a drain would help; with a lower --spread-devices, "
        "or maxExtraDevices for Spread, new workloads lock fewer devices",
        Actor.ADMINISTRATOR,
    )
    SHARE_CLOSED = (
        "no device is closed for the pod, because its namespace has reached --closed-share",
        "wait until other pods of the namespace have their devices, or raise the operator's --closed-share",
        Actor.ADMINISTRATOR,
    )
    # Holders that do not end by themselves. This stands beside the reasons of the nodes, too.
    HOLDERS_NEVER_STARTED = (
        "{pods} pod(s) that hold {devices} never started",
        "waiting may not help; run `kubectl sharing-affinity explain pod NAMESPACE/NAME` for them, then "
        "correct or delete their workload",
        Actor.ADMINISTRATOR,
    )
    HOLDERS_STUCK = (
        "{holders} holder(s) of {devices} do not end",
        "check their nodes, kubelets and finalizers; see docs/troubleshooting.md#a-holder-does-not-end",
        Actor.ADMINISTRATOR,
    )
    # A device on a node that the pod excludes. These stand beside the reasons of the nodes, too.
    HIDDEN_BY_SELECTOR = (
        "the pod's node selector ({labels}) excludes node {node}, where device {device} {state}",
        "widen the selector, if the pod may run there",
        Actor.OWNER,
    )
    HIDDEN_BY_AFFINITY = (
        "the pod's required node affinity{also} excludes node {node}, where device {device} {state}",
        "widen the affinity, if the pod may run there",
        Actor.OWNER,
    )
    HIDDEN_BY_KUEUE = (
        "the node selector from Kueue's topology-aware scheduling ({labels}) excludes node {node}, where "
        "device {device} {state}",
        "give such jobs a ResourceFlavor without a Topology, because Kueue does not look at devices",
        Actor.ADMINISTRATOR,
    )
    # A cordon that keeps the pod from running. These stand beside the reasons of the nodes, too.
    CORDONED_NODE = (
        "node {node} is cordoned, and would serve the pod",
        "run `kubectl uncordon {node}` if its maintenance is over",
        Actor.ADMINISTRATOR,
    )
    CORDONED_DEVICES = (
        "the cordoned device(s) {devices} would serve the pod",
        "run `kubectl sharing-affinity uncordon device {device}` if the maintenance is over",
        Actor.ADMINISTRATOR,
    )
    # An extractor that reads no claim at all. This stands beside the reasons of the nodes, too.
    UNREAD_CONFIGS = (
        'no claim has the {noun} "{wanted}" that key {key} of driver {driver} is read from',
        "if the claims are right, correct the extractor; {remedy}",
        Actor.ADMINISTRATOR,
    )
    # A device, or all devices of a node.
    NO_KEYS = (
        "claim has no value for sharing affinity key {keys}",
        "set it in a config for the driver, or use devices without sharing affinity",
        Actor.OWNER,
    )
    NOT_ACCEPTED = (
        "request {request}: the value of sharing affinity key {key} is not accepted for driver {driver}",
        "recreate the claim or its template with one of these values: {accepted}",
        Actor.OWNER,
    )
    GATE_OFF = (
        "driver {driver}: pool {pool} is unusable, because the feature gate DRASharingAffinity is off",
        "turn the feature gate on in the operator",
        Actor.ADMINISTRATOR,
    )
    NO_POOL = ("driver {driver}: pool {pool} is not usable ({state}: {problem})", "{remedy}", Actor.DRIVER)
    ALL_OF_UNUSABLE = (
        "{where} asks for all devices, but pool {pool} is not usable ({problem}; driver {driver})",
        "wait until the driver has published the pool, or ask for a number of devices",
        Actor.DRIVER,
    )
    CANNOT_JUDGE = ("{problem}", "correct the claim or its DeviceClass", Actor.OWNER)
    REQUEST_POLICY = ("device {problem}", "ask for an amount that the device's policy allows", Actor.OWNER)
    GAVE_WAY = (
        "a pod of higher priority took this pod's devices, and its node cannot change yet",
        "wait until kube-scheduler has tried the pod again, and at least half a minute",
        Actor.NOBODY,
    )
    LOCK_LIMIT = (
        "pod would exceed its namespace's lock limit for driver {driver} (limit {limit}, in use {held})",
        "use the values of a locked device that has room, ask an administrator to raise spec.lockLimits of "
        "SharingAffinityDriver {driver}, or free devices that the namespace uses",
        Actor.OWNER,
    )
    UNKNOWN_LOCK = (
        "device has an unknown affinity state (legacy or inconsistent claims hold it)",
        "wait until these claims are gone, or delete their pods; `kubectl sharing-affinity locks` lists them",
        Actor.ADMINISTRATOR,
    )
    KEPT_OUT = (
        "device is closed for a pod that has a higher priority or has waited longer",
        "wait until that pod has its device, or add devices",
        Actor.NOBODY,
    )
    KEPT_FOR_SUCCESSORS = (
        "device is kept for the next pods of a workload that is restarting",
        "wait until that workload has its pods again, or add devices",
        Actor.NOBODY,
    )
    NO_LOCK = (
        "claim has NeverSetLock, and device is not locked to its values of key {keys}",
        "start a pod with the same values that may set the lock, or remove the label "
        "sharingaffinity.dev/strategy from the claim",
        Actor.OWNER,
    )
    LOCKED = (
        "device is locked to other values of sharing affinity key {keys}",
        "wait until a device is free or locked to the same values, or add devices",
        Actor.NOBODY,
    )
    TAINTED_LATELY = (
        "device was tainted too recently; waiting for schedulers to observe the taint",
        "wait a few seconds",
        Actor.NOBODY,
    )
    NODE_OPERATIONS = (
        "device has skipNodeOperations, but the node does not declare the feature DRAOptionalNodeOperations",
        "upgrade the kubelet to Kubernetes 1.38, or turn the feature gate on there",
        Actor.ADMINISTRATOR,
    )
    DEVICE_TAINT = (
        "device has untolerated taint {taint}",
        "mend the device and remove the taint, or tolerate it in the claim; "
        "`sharing-affinity uncordon` removes a cordon",
        Actor.ADMINISTRATOR,
    )
    NO_CAPACITY = (
        "insufficient {capacity} on device",
        "wait until other claims release some, or add devices",
        Actor.NOBODY,
    )
    TOO_LARGE = ("the claim asks for more {capacity} than a device has", "ask for less", Actor.OWNER)
    IN_USE = ("device is in use", "wait until it is released, or add devices", Actor.NOBODY)
    STUCK_HOLDER = (
        "device has a holder that does not end",
        "find the holder with `kubectl sharing-affinity locks`, and check its node, kubelet and finalizers",
        Actor.ADMINISTRATOR,
    )
    WITHDRAWN_DEVICE = (
        "device is in use, and driver {driver} no longer publishes it",
        "wait until it is released, or add devices",
        Actor.NOBODY,
    )
    TOGETHER = (
        "free devices do not meet all requests and constraints of the pod together",
        "wait until more devices are free, or ask for less",
        Actor.NOBODY,
    )
    TOO_FEW = (
        "request {request} asks for {wanted} devices, and {present} match",
        "ask for fewer devices",
        Actor.OWNER,
    )
    IMPOSSIBLE_CONSTRAINT = (
        "the constraint on attribute {attribute} can never be met: {problem}",
        "correct the constraint or the selectors; waiting for these devices cannot help",
        Actor.OWNER,
    )
    NO_MATCH = (
        "no device matches request {request}",
        "check the selectors of the claim and its DeviceClass",
        Actor.OWNER,
    )
    WITHHELD = (
        "extractor of sharing affinity key {key} fails on the claim ({kind})",
        "publish a working extractor",
        Actor.DRIVER,
    )
    ORDINARY_CLAIMS = (
        "node(s) where other claims of the pod cannot be allocated ({claims})",
        "add devices for them to a node that has both, unless their holders are about to end",
        Actor.NOBODY,
    )
    # A node.
    NODE_DOWN = (
        "node(s) were down (not ready, unreachable or out of service)",
        "bring the nodes that are down back, or replace them",
        Actor.ADMINISTRATOR,
    )
    INSUFFICIENT = (
        "Insufficient {resource}",
        "wait until a node with matching devices has room for the pod",
        Actor.NOBODY,
    )
    TOO_MANY_PODS = (
        "Too many pods",
        "wait until a node with matching devices has room for the pod",
        Actor.NOBODY,
    )
    HOST_PORTS = (
        "node(s) didn't have free ports for the requested pod ports",
        "wait until the ports are free",
        Actor.NOBODY,
    )
    CLAIM_ELSEWHERE = (
        "node(s) where claim {claim} of the pod is not available",
        "use a claim template, unless the other pods of that claim are about to end",
        Actor.OWNER,
    )
    NODE_AFFINITY = (
        "node(s) didn't match Pod's node affinity/selector",
        "check nodeSelector and node affinity of the pod",
        Actor.OWNER,
    )
    NODE_TAINT = ("node(s) had untolerated taint(s)", "tolerate the taints, or remove them", Actor.OWNER)
    UNSCHEDULABLE = ("node(s) were unschedulable", "uncordon a node", Actor.ADMINISTRATOR)
    NODE_FEATURES = (
        "node(s) didn't match Pod's required features",
        "upgrade the kubelet of a node with matching devices, or turn the feature on there",
        Actor.ADMINISTRATOR,
    )
    VOLUME_AFFINITY = (
        "node(s) had volume node affinity conflict",
        "use a volume that the nodes with matching devices can reach",
        Actor.OWNER,
    )
    VOLUME_ZONE = (
        "node(s) had no available volume zone",
        "use a volume in a zone with matching devices",
        Actor.OWNER,
    )
    NO_VOLUME = (
        "node(s) didn't find available persistent volumes to bind",
        "add a PersistentVolume for a node with matching devices, or check the StorageClass",
        Actor.ADMINISTRATOR,
    )
    NO_STORAGE = (
        "node(s) did not have enough free storage",
        "ask for a smaller volume, or add storage",
        Actor.OWNER,
    )
    NO_CSI_DRIVER = (
        "node(s) without CSI driver {driver}",
        "run the CSI driver on the nodes with matching devices",
        Actor.ADMINISTRATOR,
    )
    VOLUME_LIMIT = (
        "node(s) exceed max volume count",
        "wait until volumes are detached, or add nodes",
        Actor.NOBODY,
    )
    VOLUME_IN_USE = (
        "node(s) unavailable because another pod uses a ReadWriteOncePod volume of this pod",
        "use another volume, unless that pod is about to end",
        Actor.OWNER,
    )
    DISK_IN_USE = (
        "node(s) had no available disk",
        "use another disk, unless the other pod with this disk is about to end",
        Actor.OWNER,
    )
    POD_AFFINITY = ("node(s) didn't match pod affinity rules", "check the pod's affinity", Actor.OWNER)
    POD_ANTI_AFFINITY = (
        "node(s) didn't match pod anti-affinity rules",
        "add nodes, unless these pods are about to end",
        Actor.OWNER,
    )
    EXISTING_ANTI_AFFINITY = (
        "node(s) didn't satisfy existing pods anti-affinity rules",
        "add nodes, unless these pods are about to end",
        Actor.OWNER,
    )
    SPREAD_LABEL = (
        "node(s) didn't match pod topology spread constraints (missing required label)",
        "label the nodes",
        Actor.ADMINISTRATOR,
    )
    SPREAD = (
        "node(s) didn't match pod topology spread constraints",
        "check the pod's topology spread constraints",
        Actor.OWNER,
    )
    COOL_DOWN = (
        "node(s) other than the one from which a claim was just deallocated",
        "wait a few seconds",
        Actor.NOBODY,
    )
    SHARED_ELSEWHERE = (
        "node(s) other than that of a pod that shares a claim",
        "use a claim template, unless that pod is about to end",
        Actor.OWNER,
    )
    REFUSED_BEFORE = (
        "node(s) on which kube-scheduler just refused the pod",
        "wait a minute; Events of kube-scheduler on the pod tell why it refused",
        Actor.NOBODY,
    )
    CLOSED = (
        "node(s) whose matching devices are locked to other values, used up or unusable",
        "wait until a device is free or locked to the same values, or add devices",
        Actor.NOBODY,
    )
    NOTHING_TO_JOIN = (
        "node(s) had no matching locked device with room for a claim with NeverSetLock",
        "start a pod with the same values that may set the lock",
        Actor.OWNER,
    )
    NEVER_ENOUGH = (
        "node(s) whose matching devices cannot meet all requests and constraints, even if all are free",
        "ask for less, or check the constraints",
        Actor.OWNER,
    )
    NO_DEVICE = (
        "node(s) had no matching device",
        "check the claim's DeviceClass and selectors, and whether the driver runs on the nodes",
        Actor.OWNER,
    )

    def __init__(self, text: str, advice: str, actor: Actor) -> None:
        self.text, self.advice, self.actor = text, advice, actor

    def __call__(self, *, values: str = "", **names: object) -> Finding:
        """Return the finding for the objects that the texts name."""
        texts = tuple((name, str(value)) for name, value in names.items())
        situation = names.get("situation")
        return Finding(self, texts, values, situation=situation if isinstance(situation, Finding) else None)


class Variant(Enum):
    """Special cases of causes. Each has its cause, and its own text, advice and actor."""

    REFUSED_DRIVER = (
        Cause.UNFENCED,
        "SharingAffinityDriver {driver} is not accepted, so kube-scheduler allocates its devices without "
        "comparing keys",
        "correct its extractor: {problem}",
        Actor.ADMINISTRATOR,
    )
    WRONG_DRIVER = (Cause.NO_POOL, Cause.NO_POOL.text, Cause.NO_POOL.advice, Actor.ADMINISTRATOR)
    HALF_NATIVE = (
        Cause.MIXED_CLAIM,
        "claim {claim}: request {managed} needs the operator's devices, but {ordinary} needs a native pool",
        Cause.MIXED_CLAIM.advice,
        Actor.OWNER,
    )
    MISSPELT_CLAIM = (
        Cause.UNSUPPORTED_CLAIM,
        "claim {claim} has the unknown field {field}",
        'did you mean "{meant}"?',
        Actor.OWNER,
    )
    MISSPELT_CLASS = (
        Cause.UNSUPPORTED_CLASS,
        "claim {claim}: DeviceClass {device_class} has the unknown field {field}",
        'did you mean "{meant}"?',
        Actor.ADMINISTRATOR,
    )
    MISSPELT_POD = (
        Cause.UNSUPPORTED_POD,
        "the pod has the unknown field {field}",
        'did you mean "{meant}"?',
        Actor.OWNER,
    )
    MISSPELT_VALUE = (
        Cause.NOT_ACCEPTED,
        Cause.NOT_ACCEPTED.text,
        Cause.NOT_ACCEPTED.advice + '; did you mean "{meant}"?',
        Actor.OWNER,
    )
    NO_LABEL = (
        Cause.NO_KEYS,
        "pod has no label {labels} for sharing affinity key {keys}",
        "add the label to the pod, or to the pod template of its workload",
        Actor.OWNER,
    )
    LABEL_NOT_ACCEPTED = (
        Cause.NOT_ACCEPTED,
        "pod label {label} is missing, or its value is not accepted for driver {driver}",
        "set the label of the pod or its pod template to one of these values: {accepted}",
        Actor.OWNER,
    )
    LOCKED_BY_LABEL = (
        Cause.LOCKED,
        "device is in use by pods with a different value of {labels}",
        Cause.LOCKED.advice,
        Actor.NOBODY,
    )
    LOCKED_IN_SEVERAL_KEYS = (
        Cause.LOCKED,
        Cause.LOCKED.text + " ({labels})",
        Cause.LOCKED.advice,
        Actor.NOBODY,
    )
    LOCKED_BY_NAMESPACE = (
        Cause.LOCKED,
        "device is in use by pods of another namespace",
        Cause.LOCKED.advice,
        Actor.NOBODY,
    )
    LOCKED_TO_SEVERAL = (
        Cause.LOCKED,
        "device has pods with several values of key {keys}, and takes no other workload",
        "separate the pods with `sharing-affinity rebalance`, or add a device",
        Actor.ADMINISTRATOR,
    )
    LOCKED_WITHOUT_LABEL = (
        Cause.LOCKED,
        "pod label {labels} is missing, and device is in use by pods with other values",
        "set the label {labels} in the pod template (spec.template.metadata.labels), or add devices for "
        "pods without it",
        Actor.OWNER,
    )
    NO_ROOM_FOR_LABELS = (
        Cause.LARGE_CONFIGS,
        "claim {claim} and its DeviceClasses have 64 or more configs, leaving no room for labels",
        "recreate the claim with fewer configs",
        Actor.OWNER,
    )
    NOT_A_VALUE = (
        Cause.NOT_A_STRING,
        "claim {claim}: {problem}",
        "recreate the claim with such a value; if the claim is right, an administrator has to name a field "
        "inside it, or write an expression for key {key}",
        Actor.OWNER,
    )
    NOT_SHAREABLE = (
        Cause.IN_USE,
        "device is in use, and is not shareable (no allowMultipleAllocations)",
        "if claims with equal keys can share a device, let driver {driver} publish it with "
        "allowMultipleAllocations: true; otherwise add devices, or free one",
        Actor.DRIVER,
    )
    AT_MAX_NODES = (
        Cause.NO_NODE_REQUESTED,
        "node group {group} requests no node, because it has reached maxNodes ({nodes})",
        "raise spec.maxNodes",
        Actor.ADMINISTRATOR,
    )
    OTHER_UNREADY = (
        Cause.OTHER_ROLLOUT,
        "old pods of {workload} are in the way; its rollout waits for {pods} unready pod(s)",
        Cause.UNREADY_ROLLOUT.advice,
        Actor.OWNER,
    )
    COULD_REBALANCE = (
        Cause.COULD_REPACK,
        "moving {victims} running pod(s) would start {served} waiting pod(s), including this one",
        "run `{command}`",
        Actor.ADMINISTRATOR,
    )
    COULD_REBALANCE_WITH_LOSS = (
        Cause.COULD_REPACK,
        "moving {victims} running pod(s) would start {served} waiting pod(s), including this one",
        "run `{command}`; that deletes the emptyDir data of these pods, so list them first with --dry-run",
        Actor.ADMINISTRATOR,
    )
    # Commands read these three texts, and that of their cause, from the conditions of pods.
    MOVES_LACK_QUOTA = (
        Cause.PODS_CANNOT_MOVE,
        "other pods cannot be moved, because a ResourceQuota has no room for their new pods",
        "raise the quota that `sharing-affinity capacity` names",
        Actor.ADMINISTRATOR,
    )
    MOVE_LIMIT = (
        Cause.PODS_CANNOT_MOVE,
        "no pod moves for this namespace until {until}, because {moves} moves were in vain",
        _UNTIL_THEN,
        Actor.ADMINISTRATOR,
    )
    MOVE_FAILED = (
        Cause.PODS_CANNOT_MOVE,
        "a move that could free a device has failed ({setback}), and pauses until {until}",
        _UNTIL_THEN,
        Actor.ADMINISTRATOR,
    )
    THESE_PODS_ARE_DOWN = (
        Cause.THESE_PODS_MOVE,
        Cause.THESE_PODS_MOVE.text,
        "wait; {evicted} cannot start first, and will be down from the eviction until the replacement runs",
        Actor.NOBODY,
    )
    COULD_REPACK_WITH_DOWNTIME = (
        Cause.COULD_REPACK,
        Cause.COULD_REPACK.text + ", with downtime for {evicted}",
        Cause.COULD_REPACK.advice,
        Actor.ADMINISTRATOR,
    )
    CRASH_LOOP = (
        Cause.BOUND,
        "a container of the pod keeps crashing",
        "see why with `kubectl logs --previous`; on a shared GPU, the neighbours may leave too little memory",
        Actor.OWNER,
    )
    WOULD_CLOSE = (
        Cause.AWAITS_HOLDERS,
        "the operator would close {devices} for this pod, and {holders} holder(s) would remain",
        "if the operator runs with the flags that you gave, wait until they end",
        Actor.NOBODY,
    )
    WOULD_EVICT = (
        Cause.AWAITS_VICTIMS,
        "the operator would evict {victims} pod(s) from {devices} for this pod",
        _IF_FLAGS,
        Actor.NOBODY,
    )
    WOULD_MOVE = (
        Cause.AWAITS_MOVES,
        "the operator would move {victims} pod(s) from {devices} for this pod, with downtime",
        _IF_FLAGS,
        Actor.NOBODY,
    )
    WOULD_PREEMPT = (
        Cause.ALSO_FULL,
        "{situation}; then kube-scheduler would preempt {victims} pod(s) on the node ({problem})",
        _IF_FLAGS,
        Actor.NOBODY,
    )

    def __init__(self, cause: Cause, text: str, advice: str, actor: Actor) -> None:
        self.cause, self.text, self.advice, self.actor = cause, text, advice, actor

    def __call__(self, *, values: str = "", **names: object) -> Finding:
        """Return the finding for the objects that the texts name."""
        return replace(self.cause(values=values, **names), variant=self)


_RANK: Final[Mapping[Cause, int]] = {cause: rank for rank, cause in enumerate(Cause)}
CORRECTABLE: Final = (Cause.NO_KEYS, Cause.REQUEST_POLICY, Cause.TOO_LARGE, Cause.TOGETHER)
"""The causes whose advice a `Correction` replaces."""
_ALWAYS_ADVISED: Final = (Variant.LOCKED_TO_SEVERAL, Variant.LOCKED_WITHOUT_LABEL)
_WHAT_IF: Final[Mapping[Cause, Variant]] = {
    one.cause: one
    for one in (Variant.WOULD_CLOSE, Variant.WOULD_EVICT, Variant.WOULD_MOVE, Variant.WOULD_PREEMPT)
}

_STAY: Final = "long-running pods use the devices, so "
_FREE_ONE: Final = "add a device, or stop these pods"
_NO_ROOM: Final = "long-running pods fill the nodes, so add a node with matching devices"
_WITHOUT_WAITING: Final[Mapping[Cause, str]] = {
    **dict.fromkeys(
        (Cause.LOCKED, Cause.CLOSED, Cause.IN_USE, Cause.TOGETHER, Cause.AWAITS_HOLDERS, Cause.ALSO_FULL),
        _STAY + _FREE_ONE,
    ),
    **dict.fromkeys(
        (Cause.INSUFFICIENT, Cause.TOO_MANY_PODS, Cause.HOST_PORTS, Cause.VOLUME_LIMIT), _NO_ROOM
    ),
    **dict.fromkeys((Cause.WITHDRAWN, Cause.WITHDRAWN_DEVICE), _STAY + "add devices"),
    Cause.NO_CAPACITY: _STAY + _FREE_ONE,
    Cause.UNKNOWN_LOCK: _STAY
    + "add devices, or delete these pods; `kubectl sharing-affinity locks` lists them",
    Cause.GANG_WITHOUT_ROOM: "long-running pods are in the way, so add nodes or devices",
    Cause.BUDGET_IN_THE_WAY: _STAY + "add devices, or let the budget allow more disruptions",
    Cause.GROUP_IN_THE_WAY: _STAY + "add devices, or delete the {pods} pod(s) of the group",
    Cause.COULD_CLOSE: "long-running pods use it; with --lock-preemption=close, the pod gets the "
    "device once they are stopped",
}
"""The advice in place of waiting, if the pods in the way do not end by themselves."""


@dataclass(frozen=True, slots=True)
class Finding:
    """A cause with the names of objects. ``values`` is for people who may read the claim."""

    cause: Cause
    names: tuple[tuple[str, str], ...] = ()
    values: str = ""
    lasting: bool = False
    """Whether the pods in the way do not end by themselves."""
    variant: Variant | None = None
    situation: Finding | None = None
    """The finding whose text is a part of this one."""

    @override
    def __str__(self) -> str:
        return (self.variant or self.cause).text.format(**dict(self.names))

    @property
    def advice(self) -> str:
        advice = _WITHOUT_WAITING[self.cause] if self.lasting else (self.variant or self.cause).advice
        return shell_words.fill(advice, dict(self.names))

    @property
    def actor(self) -> Actor:
        return Actor.ADMINISTRATOR if self.lasting else (self.variant or self.cause).actor

    def lasts(self, lasting: bool) -> Finding:
        """Return the finding with advice that needs no waiting, if the pods in the way are ``lasting``."""
        waits = self.cause in _WITHOUT_WAITING and (self.variant or self.cause).advice == self.cause.advice
        return replace(self, lasting=True) if lasting and waits else self

    def as_what_if(self) -> Finding:
        """Return the finding with "would", for a plan that follows from the flags of a command."""
        names = dict(self.names)
        if self.situation is not None:
            names["situation"] = str(self.situation.as_what_if())
        return replace(self, names=tuple(names.items()), variant=_WHAT_IF.get(self.cause, self.variant))

    @property
    def sentence(self) -> str:
        """The problem and the advice."""
        return f"{self}; {self.advice}"


class Correction(NamedTuple):
    """What to change in a request. ``passing``: the text has an amount that changes with other pods.

    Without ``has_remedy``, it only states that amount.
    """

    text: str
    passing: bool = False
    has_remedy: bool = True


def sentences(*texts: str) -> str:
    return " ".join(f"{text[0].upper()}{text[1:]}{'' if text.endswith('?') else '.'}" for text in texts)


def fold(
    total: int,
    counts: Mapping[Finding, int],
    *,
    advise: bool = True,
    corrections: Sequence[Correction] = (),
    lasting: bool = False,
    cordon: Finding | None = None,
    thinly_used: bool = False,
) -> str:
    """A line like kube-scheduler's: the number of nodes, how many of them have which problem, and the
    advice."""
    if not counts:
        return f"0/{total} nodes are available: there are no nodes."
    by_text: Counter[str] = Counter()
    for finding, count in counts.items():  # findings with other values have the same text
        by_text[_on_nodes(finding)] += count
    parts = sorted(f"{count} {text}" for text, count in by_text.items())
    listed = ", ".join(parts[:LISTED])
    if len(parts) > LISTED:
        listed += f", and {len(parts) - LISTED} more reasons"
    if not advise:
        return f"0/{total} nodes are available: {listed}."
    first = min(counts, key=lambda finding: _RANK[finding.cause])
    advice = [correction.text for correction in corrections]
    if first.cause not in CORRECTABLE or all(correction.passing for correction in corrections):
        advice.append(first.lasts(lasting).advice)
    if thinly_used:
        advice = [_THINLY_USED, *(text for text in advice if text != _STAY + _FREE_ONE)]
    # Nodes whose devices are merely full or locked must not hide these remedies.
    advice += sorted({one.advice for one in counts if one.variant in _ALWAYS_ADVISED}.difference(advice))
    if first.cause is not Cause.NODE_DOWN and Cause.NODE_DOWN() in counts:
        advice.insert(0, Cause.NODE_DOWN.advice)
    if cordon is not None:
        general = Cause.UNSCHEDULABLE.advice, Cause.DEVICE_TAINT.advice
        advice = [cordon.sentence, *(text for text in advice if text not in general)]
    listed = cut(listed, _BEFORE_CORRECTIONS) if corrections or cordon or thinly_used else listed
    return f"0/{total} nodes are available: {listed}. {sentences(*advice)}"


def _on_nodes(finding: Finding) -> str:
    text = shorten(str(finding), LENGTH)
    return text if _RANK[finding.cause] >= _RANK[Cause.ORDINARY_CLAIMS] else f"node(s): {text}"
