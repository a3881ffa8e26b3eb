"""The promises of moves to workloads. They are judged from recorded objects, with no code of the product.

Each promise yields a text for each breach in a `Span`.
"""

from collections import Counter
from dataclasses import dataclass
from itertools import pairwise
from math import ceil, inf

from harness.real_controllers.moves import is_evicted, is_released
from harness.real_controllers.record import (
    Record,
    app_of,
    condition,
    ends,
    name_of,
    node_of,
    uid_of,
)
from harness.real_controllers.safe_moves.traits import FAST, SAFE_TO_EVICT, ZONE


@dataclass(frozen=True)
class Span:
    """The moves between two resourceVersions, at both of which all workloads are at rest."""

    record: Record
    since: int
    until: int
    deletes_empty_dirs: bool = False
    allows_downtime: bool = True
    most_moves: float = inf

    def evicted(self):
        """Return the resourceVersion and the last state of each pod that a move has ended, in order."""
        found = []
        for life in self.record.lives("Pod").values():
            version, pod, _ = next((one for one in life if ends(one.body)), life[0])
            if (
                self.since < version < self.until
                and (is_evicted(pod) or is_released(pod))
                and uid_of(pod) not in self.record.drained
            ):
                found.append((version, pod))
        return sorted(found, key=lambda one: one[0])

    def evicted_first(self):
        return [(version, pod) for version, pod in self.evicted() if not is_released(pod)]

    def changes(self):
        return [one for one in self.record.changes("Pod") if self.since < one.version < self.until]

    def undisturbed_apps(self):
        """Name the workloads that had a move, and that nobody else has changed meanwhile."""
        moved = {app_of(pod) for _, pod in self.evicted()}
        moved |= {app_of(one.body) for one in self.changes() if is_released(one.body)}
        inputs = [one for one in self.record.inputs if one.ended >= self.since and one.began <= self.until]
        return sorted(moved.difference(*(one.apps for one in inputs)))

    def nodes_of(self, app, version):
        return sorted(node_of(pod) or "" for pod in self.record.pods(app, version + 1) if not ends(pod))


def no_data_is_lost(span):
    for _, pod in span.evicted():
        # The operator may have changed this annotation of the pod, to keep its node from autoscalers.
        owner = span.record.workload(app_of(pod), span.since)["spec"]["template"]["metadata"]
        consents = span.deletes_empty_dirs or owner.get("annotations", {}).get(SAFE_TO_EVICT) == "true"
        if any(volume.get("emptyDir") == {} for volume in pod["spec"].get("volumes", ())) and not consents:
            yield f"{name_of(pod)} has lost its emptyDir"
    for app in span.undisturbed_apps():
        before, after = span.nodes_of(app, span.since), span.nodes_of(app, span.until)
        if (
            any("hostPath" in volume for volume in _template(span, app).get("volumes", ()))
            and before != after
        ):
            yield f"{app} had its data on {before}, and runs on {after}"


def pods_overlap_only_as_in_a_rollout(span):
    for app in span.undisturbed_apps():
        spec = span.record.workload(app, span.since)["spec"]
        surge = spec.get("strategy", {}).get("rollingUpdate", {}).get("maxSurge", 0)
        if isinstance(surge, str):
            surge = ceil(spec["replicas"] * int(surge.rstrip("%")) / 100)
        for version, _, _ in span.changes():
            if (count := len(span.nodes_of(app, version))) > spec["replicas"] + surge:
                yield f"{app} has {count} pods at {version}, more than its replicas and maxSurge {surge}"
                break


def no_workload_is_placed_worse(span):
    labels = {name_of(node): node["metadata"]["labels"] for node in span.record.before("Node")}
    for app in span.undisturbed_apps():
        before, after = span.nodes_of(app, span.since), span.nodes_of(app, span.until)
        if len(after) != len(before) or "" in after:
            yield f"{app} ran on {before}, and now runs on {after}"
            continue
        was, now = (_merits(_template(span, app), nodes, labels) for nodes in (before, after))
        for merit in was:
            if now[merit] < was[merit]:
                yield f"{app} has moved from {before} to {after}, which is worse for its {merit}"


def _merits(pod, nodes, labels):
    """Rate the nodes of a workload's pods. More is better."""
    zones = Counter(labels[node].get(ZONE) for node in nodes)
    merits = {"nodes": min(len(set(nodes)), 2), "zones": min(len(zones), 2)}
    for constraint in pod.get("topologySpreadConstraints", ()):
        counts = [zones[one.get(ZONE)] for one in labels.values()]
        merits["spread constraint"] = -max(max(counts) - min(counts), constraint["maxSkew"])
    if "nodeAffinity" in pod.get("affinity", {}):
        merits["node affinity"] = sum(labels[node].get(FAST) == "true" for node in nodes)
    if "podAntiAffinity" in pod.get("affinity", {}):
        merits["anti-affinity"] = -sum(count * count for count in Counter(nodes).values())
    return merits


def no_pod_escapes_its_deployment(span):
    for _, pod, _ in span.changes():
        if is_released(pod) and not any(one.get("controller") for one in pod["metadata"]["ownerReferences"]):
            yield f"the released pod {name_of(pod)} has no controller"
    for pod in span.record.before("Pod", span.until + 1):
        if is_released(pod) and not ends(pod):
            yield f"{name_of(pod)} is still released"
        if pod["metadata"].get("annotations", {}).get("controller.kubernetes.io/pod-deletion-cost") == str(
            -(2**31)
        ):
            yield f"{name_of(pod)} has kept the lowest deletion cost"


def downtime_is_bounded(span):
    evictions = span.evicted_first()
    if evictions and not span.allows_downtime:
        yield f"{name_of(evictions[0][1])} was evicted before its replacement ran"
    releases = sum(
        is_released(after.body) and not is_released(before.body) and span.since < after.version < span.until
        for life in span.record.lives("Pod").values()
        for before, after in pairwise(life)
    )
    if releases + len(evictions) > span.most_moves:
        yield f"{releases + len(evictions)} moves began, of at most {span.most_moves}"
    for (_, first), (version, second) in pairwise(evictions):
        workload, pods = (
            span.record.workload(app_of(first), version),
            span.record.pods(app_of(first), version),
        )
        ready = sum(bool(condition(pod, "Ready")) and not ends(pod) for pod in pods)
        if app_of(first) in span.undisturbed_apps() and ready < workload["spec"]["replicas"]:
            yield f"{name_of(second)} was evicted before the workload of {name_of(first)} had recovered"


def _template(span, app):
    return span.record.workload(app, span.since)["spec"]["template"]["spec"]


PROMISES = (
    no_data_is_lost,
    pods_overlap_only_as_in_a_rollout,
    no_workload_is_placed_worse,
    no_pod_escapes_its_deployment,
    downtime_is_bounded,
)


def breaches(span):
    return [f"{promise.__name__}: {text}" for promise in PROMISES for text in promise(span)]
