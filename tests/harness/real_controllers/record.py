"""The objects that the API server has reported for one history, and the history's inputs.

One etcd stores all kinds, so resourceVersions order everything. Durations are counted in beats. A beat takes
a quarter of a second, an answer of the operator, and a write. So beats slow down with the machine.
"""

from bisect import bisect_left, insort
from collections import defaultdict
from dataclasses import dataclass
from math import inf
from typing import NamedTuple

WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet", "Job")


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

    ``trials`` has the changes that `rollouts.judge` looks at.
    """

    def __init__(self, beats):
        self.beats, self.inputs, self.drained, self.trials = beats, [], set(), []
        self._lives = defaultdict(lambda: defaultdict(list))

    def see(self, kind, body, there=True):
        change = Change(int(body["metadata"]["resourceVersion"]), body, there)
        insort(self._lives[kind][uid_of(body)], change, key=lambda one: one.version)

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
        return {name_of(one) for one in self.before("Node", version) if not one["spec"].get("unschedulable")}

    def first(self, pod, test=bool):
        """Return the resourceVersion at which a pod first passed a test, or infinity."""
        return next((one.version for one in self.lives("Pod")[uid_of(pod)] if test(one.body)), inf)

    def subnet(self, pod):
        claims = (life[0].body for life in self.lives("ResourceClaim").values())
        return next(filter(None, (subnet_of(one) for one in claims if owner_of(one) == uid_of(pod))), None)

    def shifted(self, version, beats):
        """Return the resourceVersion some beats later, or earlier."""
        index = bisect_left(self.beats, version) + beats
        return 0 if index < 0 else self.beats[index] if index < len(self.beats) else inf


def uid_of(body):
    return body["metadata"]["uid"]


def name_of(body):
    return body["metadata"]["name"]


def owner_of(body):
    return next((one["uid"] for one in body["metadata"].get("ownerReferences", ())), None)


def app_of(pod):
    return pod["metadata"]["labels"]["app"]


def node_of(pod):
    return pod["spec"].get("nodeName")


def image_of(pod):
    return pod["spec"]["containers"][0]["image"]


def cpu_of(pod):
    return pod["spec"]["containers"][0]["resources"]["requests"]["cpu"]


def revision_of(pod):
    """Return the fields of a pod, or of a pod template, that a rollout changes."""
    return image_of(pod), pod["spec"]["resourceClaims"][0]["resourceClaimTemplateName"]


def condition(pod, kind):
    """Return a condition if it is true, or else an empty one."""
    found = pod["status"].get("conditions") or ()
    return next((one for one in found if (one["type"], one["status"]) == (kind, "True")), {})


def runs(pod):
    return pod["status"]["phase"] == "Running"


def ends(pod):
    return "deletionTimestamp" in pod["metadata"] or pod["status"]["phase"] in ("Succeeded", "Failed")


def subnet_of(claim):
    configs = claim["spec"]["devices"].get("config") or ()
    return next((one["opaque"]["parameters"]["subnet"] for one in configs), None)


def devices_of(claim):
    allocation = claim.get("status", {}).get("allocation")
    results = allocation["devices"]["results"] if allocation else ()
    return {(one["driver"], one["pool"], one["device"]) for one in results}
