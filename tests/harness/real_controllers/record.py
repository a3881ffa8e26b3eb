"""The objects that the API server has reported for one history, and the history's inputs.

One etcd stores all kinds, so resourceVersions order everything. Durations are counted in beats. A beat takes
a quarter of a second, an answer of the operator, and a write. So beats slow down with the machine, and
the operator's durations with them (`launcher`).
"""

from bisect import bisect_left, insort
from collections import defaultdict
from dataclasses import dataclass
from math import inf
from typing import NamedTuple

from harness.control_plane import labelled
from harness.real_controllers.features import Features
from harness.real_controllers.steps import HALF

WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet", "Job")
PLACEHOLDER = "Placeholder"
"""The kind under which the pods of a node group are recorded."""
UNREACHABLE = "node.kubernetes.io/unreachable"
MADE_WITH = "example.com/made-with"
"""An annotation in histories with labels. A pod has the label of its template, and a claim the source."""
DEFAULT = "a"
"""The value of a pod without the label."""


class Change(NamedTuple):
    version: int
    body: dict
    there: bool


@dataclass(frozen=True)
class Input:
    """Something that was done to workloads or nodes between two resourceVersions."""

    action: str
    text: str
    began: int
    ended: int
    apps: frozenset = frozenset()
    nodes: frozenset = frozenset()


class Record:
    """``beats`` has the resourceVersion of each beat. ``drained``: the pods that a drain has evicted.

    ``times`` has the second of each beat, and ``operator_starts`` the resourceVersions before and after each
    start of a new operator. ``trials`` has the changes that `rollouts.judge` looks at, and ``budgets`` the
    workloads that have had a PodDisruptionBudget. A beat stands for ``beat`` seconds of the operator.
    """

    def __init__(self, beats, times=(), operator_starts=(), beat=1):
        self.beats, self.inputs, self.drained, self.trials = beats, [], set(), []
        self.times, self.operator_starts, self.features, self.slots = times, operator_starts, Features(), 0
        self._lives = defaultdict(lambda: defaultdict(list))
        self.spans = []
        """The times whose moves `safe_moves.judge` looks at."""
        self.budgets, self._claims, self._beat = set(), {}, beat

    def see(self, kind, body, there=True):
        change = Change(int(body["metadata"]["resourceVersion"]), body, there)
        insort(self._lives[kind][uid_of(body)], change, key=lambda one: one.version)
        is_shared = kind == "ResourceClaim" and subnet_of(body)
        if is_shared and (devices_of(body) or owner_of(body) not in self._claims):
            self._claims[owner_of(body)] = body

    def lives(self, kind):
        """Return the changes of each object, by UID."""
        return self._lives[kind]

    def changes(self, kind):
        return sorted((one for life in self.lives(kind).values() for one in life), key=lambda c: c.version)

    def before(self, kind, version=inf):
        """Return the objects as they were just before a resourceVersion."""
        found = []
        for life in self.lives(kind).values():
            count = bisect_left(life, version, key=lambda one: one.version)
            if count and life[count - 1].there:
                found.append(life[count - 1].body)
        return found

    def pods(self, app, version=inf):
        return [pod for pod in self.before("Pod", version) if app_of(pod) == app]

    def workload(self, app, version=inf):
        found = (one for kind in WORKLOADS for one in self.before(kind, version))
        return next((one for one in found if name_of(one) == app), None)

    def open_nodes(self, version=inf):
        """Return the nodes that are neither cordoned nor lost."""
        nodes = self.before("Node", version)
        return {name_of(one) for one in nodes if not one["spec"].get("unschedulable") and not lost_since(one)}

    def first(self, pod, test=bool):
        """Return the resourceVersion at which a pod first passed a test, or infinity."""
        return next((one.version for one in self.lives("Pod")[uid_of(pod)] if test(one.body)), inf)

    def gone(self, pod):
        """Return the resourceVersion at which a pod was removed, or infinity."""
        last = self.lives("Pod")[uid_of(pod)][-1]
        return inf if last.there else last.version

    def subnet(self, pod):
        """A label counts until the pod has a node."""
        claim = self._claims.get(uid_of(pod))
        return claim and subnet_of(claim, None if node_of(pod) else pod["metadata"]["labels"])

    def setting(self, pod):
        """Return a value that is equal for pods that can share a device."""
        if not (claim := self._claims.get(uid_of(pod))):
            return None
        selectors = [one["exactly"].get("selectors") for one in claim["spec"]["devices"].get("requests", ())]
        return self.subnet(pod), self.features.share_within and namespace_of(claim), str(selectors)

    def shifted(self, version, beats):
        """Return the resourceVersion some beats later, or earlier."""
        index = bisect_left(self.beats, version) + beats
        return 0 if index < 0 else self.beats[index] if index < len(self.beats) else inf

    def seconds_after(self, version, seconds):
        """Return a resourceVersion that came at most some seconds later, or infinity until then."""
        before = bisect_left(self.beats, version) - 1
        index = bisect_left(self.times, self.times[max(before, 0)] + seconds)
        return max(version, self.beats[index - 1]) if index < len(self.times) else inf

    def scaled_after(self, version, seconds):
        """Return the resourceVersion at which a scaled duration of the operator ends, or infinity."""
        return self.shifted(version, int(seconds / self._beat))

    def overdue(self, pod):
        """Return a resourceVersion from no later than the end of a pod's grace period, or infinity."""
        deleted = self.first(pod, lambda one: "deletionTimestamp" in one["metadata"])
        if deleted == inf:
            return inf
        # The API server rounds the end of the grace period down to a second.
        return self.seconds_after(deleted, max(pod["spec"]["terminationGracePeriodSeconds"] - 1, 0))


def uid_of(body):
    return body["metadata"]["uid"]


def name_of(body):
    return body["metadata"]["name"]


def namespace_of(body):
    return body["metadata"].get("namespace")


def owner_of(body):
    return next((one["uid"] for one in body["metadata"].get("ownerReferences", ())), None)


def app_of(pod):
    return pod["metadata"]["labels"]["app"]


def node_of(pod):
    return pod["spec"].get("nodeName")


def priority_of(pod):
    return pod["spec"]["priority"]


def lost_since(node):
    """Return the time at which a node got the taint of an unreachable node, or None."""
    return next((t["timeAdded"] for t in node["spec"].get("taints") or () if t["key"] == UNREACHABLE), None)


def is_of_daemon_set(pod):
    return pod["metadata"]["ownerReferences"][0]["kind"] == "DaemonSet"


def is_of_job(pod):
    return pod["metadata"]["ownerReferences"][0]["kind"] == "Job"


def is_ask_pod(placeholder):
    return placeholder["metadata"]["labels"]["sharingaffinity.dev/placeholder"] == "ask"


def image_of(pod):
    return pod["spec"]["containers"][0]["image"]


def cpu_of(pod):
    return pod["spec"]["containers"][0]["resources"]["requests"]["cpu"]


def cores_of(pod):
    quantity = cpu_of(pod)
    return int(quantity[:-1]) / 1000 if quantity.endswith("m") else float(quantity)


def revision_of(pod):
    """Return the fields of a pod, or of a pod template, that a rollout changes."""
    return image_of(pod), pod["spec"]["resourceClaims"][0]["resourceClaimTemplateName"], *_made_with(pod)


def _made_with(body):
    annotations = body["metadata"].get("annotations", {})
    return [annotations[MADE_WITH]] if MADE_WITH in annotations else []


def condition(pod, kind):
    """Return a condition if it is true, or else an empty one."""
    found = pod["status"].get("conditions") or ()
    return next((one for one in found if (one["type"], one["status"]) == (kind, "True")), {})


def runs(pod):
    return pod["status"]["phase"] == "Running"


def initializes(pod):
    return any("running" in one["state"] for one in pod["status"].get("initContainerStatuses", ()))


def ends(pod):
    return "deletionTimestamp" in pod["metadata"] or has_finished(pod)


def has_finished(pod):
    return pod["status"]["phase"] in ("Succeeded", "Failed")


def subnet_of(claim, labels=None):
    """Where pod labels count, they are these, or else those in the claim's allocation."""
    configs = claim["spec"]["devices"].get("config") or ()
    subnet = next((one["opaque"]["parameters"]["subnet"] for one in configs), None)
    if not _made_with(claim):
        return subnet
    return labelled.join(label_in(stored_labels(claim) if labels is None else labels), subnet)


def label_in(labels):
    return labels.get(labelled.LABEL) or DEFAULT


def stored_labels(claim):
    configs = claim.get("status", {}).get("allocation", {}).get("devices", {}).get("config", ())
    entries = (one["opaque"] for one in configs if one["opaque"]["driver"] == "sharingaffinity.dev")
    return next((one["parameters"]["labels"] for one in entries), {})


def devices_of(claim):
    allocation = claim.get("status", {}).get("allocation")
    results = allocation["devices"]["results"] if allocation else ()
    return {(one["driver"], one["pool"], one["device"]) for one in results}


def nodes_of(claim):
    """Return the nodes of a claim's devices. Each pool has the name of its node."""
    return {pool for _, pool, _ in devices_of(claim)}


def overlap(devices, others):
    """Tell whether two sets have a device in common, or a whole card and one of its halves."""
    return any(
        one == other or (one[:2] == other[:2] and one[2].startswith(HALF) != other[2].startswith(HALF))
        for one in devices
        for other in others
    )
