"""Reads from a record what was said about one change, and what became of its rollouts.

The rollouts are on their own from `Trial.began` to `Trial.decided`. A remedy may follow until `Trial.ended`.
"""

import json
import re
from collections import defaultdict
from dataclasses import dataclass, field
from itertools import pairwise
from math import inf

from harness.real_controllers import progress
from harness.real_controllers.moves import PLAN
from harness.real_controllers.record import (
    app_of,
    condition,
    devices_of,
    ends,
    has_finished,
    name_of,
    node_of,
    owner_of,
    priority_of,
    uid_of,
)
from harness.real_controllers.rollouts.remedies import Remedy, remedies_in
from harness.real_controllers.rollouts.situations import BATCH, USUAL, WAITER, Situation
from harness.real_controllers.steps import BY_DEVICE

COST = "controller.kubernetes.io/pod-deletion-cost"
_REACTION = 20
"""Beats in which the operator closes a device, or uses one that has opened."""
_WARNING = re.compile(r"the rollout (stops|can stop)")


@dataclass
class Trial:
    """One apply. Numbers are resourceVersions. ``forecast`` is the standard error of `simulate`."""

    situation: Situation
    forecast: str
    began: int
    explanations: list = field(default_factory=list)
    """Each output of `explain`, after the workload of its pod."""
    decided: float = inf
    remedy: Remedy | None = None
    remedied: float = inf
    """When the last step of the remedy was done."""
    ended: float = inf

    @property
    def names(self):
        return list(self.situation.release)

    @property
    def warning(self):
        """Return "stops", "can stop", or nothing."""
        found = _WARNING.search(self.forecast)
        return found[1] if found else ""

    @property
    def promised(self):
        """Return the workloads that have to finish after the remedy."""
        return sorted(self.names if self.situation.frees_all else self.remedy.finishes)


# --- what happened ---


def stopped(record, trial):
    """Return the workloads that have not finished by themselves."""
    return [name for name in trial.names if not progress.is_complete(record, name, trial.decided)]


def last_change(record, version=inf, state=lambda pod: ()):
    """Return when a pod was last created, bound, started, deleted or removed, or changed its ``state``."""
    last = 0
    for life in record.lives("Pod").values():
        known = None
        for at, pod, there in life:
            now = (
                there,
                node_of(pod),
                pod["status"]["phase"],
                progress.is_available(pod),
                ends(pod),
                state(pod),
            )
            if at < version and known != now:
                known, last = now, max(last, at)
    return last


def is_under_way(record):
    """Tell whether a pod is starting or ending, a Job runs, or a device is closed since pods last changed."""
    for pod in record.before("Pod"):
        if app_of(pod) == BATCH:
            if node_of(pod) and not has_finished(pod):
                return True
        elif ends(pod) or (node_of(pod) and not condition(pod, "Ready")):
            return True
    # A device that closes later has been open without a use.
    later = record.shifted(last_change(record), _REACTION)
    return any(began < later and record.shifted(ended, _REACTION) == inf for began, ended in closings(record))


def closings(record):
    """Yield the resourceVersions at which devices were closed for a pod, and opened again."""
    for life in record.lives("Pod").values():
        began, known = 0, None
        for version, pod, there in life:
            stored = there and not node_of(pod) and condition(pod, PLAN)
            devices = json.loads(stored["message"])["devices"] if stored else None
            if devices != known:
                if known:
                    yield began, version
                began, known = version, devices
        if known:
            yield began, inf


def unsettled(record, version=inf):
    """Say what is missing before a change. Only the waiter may be pending."""
    for kind in ("Deployment", "StatefulSet", "DaemonSet"):
        for name in map(name_of, record.before(kind, version)):
            waits = name == WAITER and any(map(progress.refusal_of, record.pods(name, version)))
            if not waits and not progress.is_complete(record, name, version):
                return f"{name} lacks a ready replica"
    for job in record.before("Job", version):
        if sum(map(progress.is_available, record.pods(name_of(job), version))) < job["spec"]["parallelism"]:
            return f"{name_of(job)} lacks a running pod"
    return next((f"{name_of(pod)} has no deletion cost" for pod in lacking_costs(record, version)), "")


def is_outranked(record, version):
    """Tell whether a pod waits that has a higher priority than the workloads."""
    return any(priority_of(pod) > USUAL for pod in progress.pending_pods(record, WAITER, version))


def holders(record, version):
    """Return the workloads on each device."""
    found, lives = defaultdict(set), record.lives("Pod")
    for claim in record.before("ResourceClaim", version):
        for device in devices_of(claim) if owner_of(claim) in lives else ():
            found[device].add(app_of(lives[owner_of(claim)][0].body))
    return found


def annotations_of(pod):
    return pod["metadata"].get("annotations", {})


def lacking_costs(record, version=inf):
    pods = (pod for pod in record.before("Pod", version) if node_of(pod) and not ends(pod))
    return [pod for pod in pods if BY_DEVICE in annotations_of(pod) and COST not in annotations_of(pod)]


def outages(record, names, began, ended):
    """Yield each resourceVersion at which these workloads' pods changed, with their missing replicas."""
    pods = {name: {uid_of(pod): pod for pod in record.pods(name, began + 1)} for name in names}
    workloads = {name: record.workload(name, began + 1) for name in names}
    sizes = {name: progress.size_of(record, workloads[name], began + 1) for name in names}

    def missing():
        return {
            one: progress.missing_replicas(workloads[one], sizes[one], pods[one].values()) for one in names
        }

    yield began, missing()
    for version, pod, there in record.changes("Pod"):
        if began < version < ended and app_of(pod) in names:
            pods[app_of(pod)][uid_of(pod)] = pod
            if not there:
                del pods[app_of(pod)][uid_of(pod)]
            yield version, missing()


def allowed_down(record, name, version):
    """Return how many replicas a workload's strategy lets be unavailable, from a resourceVersion on."""
    workload = record.workload(name, version + 1)
    strategy = workload["spec"][progress.strategy_field(workload)]
    size = progress.size_of(record, workload, version + 1)
    if strategy.get("type") == "Recreate":
        return size
    spare = strategy.get("rollingUpdate", {}).get("maxUnavailable", 1)
    return size * int(spare.rstrip("%")) // 100 if isinstance(spare, str) else spare


# --- what was said ---


def verdicts(record, trial, name):
    """Return the pending pods' messages that name their own rollout, at the time of the decision."""
    workload = record.workload(name, trial.decided)
    messages = map(progress.refusal_of, progress.pending_pods(record, name, trial.decided))
    return sorted({progress.without_nodes(one) for one in messages if progress.names_rollout(one, workload)})


def offered(record, trial):
    """Return the remedies that the pending pods show at the time of the decision."""
    found = (
        remedy
        for name in trial.names
        for message in verdicts(record, trial, name)
        for remedy in remedies_in(message, record.workload(name, trial.decided))
    )
    return list(dict.fromkeys(remedy for remedy in found if remedy.steps))


def events(record, trial, name):
    """Yield the Events of the pods that a rollout has made. An Event may be written after its pod ran."""
    for _, event, _ in record.changes("Event"):
        life = record.lives("Pod").get(event["regarding"].get("uid"))
        if life and app_of(life[0].body) == name and trial.began < life[0].version < trial.decided:
            yield event


def said(record, trial):
    """Return each message of the time without a remedy, after the workload of its pod."""
    pods = (one.body for one in record.changes("Pod") if trial.began < one.version < trial.decided)
    found = {(app_of(pod), message) for pod in pods if (message := progress.refusal_of(pod))}
    found |= {(name, event["note"]) for name in trial.names for event in events(record, trial, name)}
    return sorted(found)


def news(record, began, ended):
    """Yield the messages that pods got between two resourceVersions, unless only the list of nodes is new."""
    for life in record.lives("Pod").values():
        for before, (version, pod, _) in pairwise(life):
            old, new = progress.refusal_of(before.body), progress.refusal_of(pod)
            if began < version < ended and progress.without_nodes(old) != progress.without_nodes(new):
                yield new
