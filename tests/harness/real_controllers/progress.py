"""Reads from a record how far a rollout has come, and what the operator says about it."""

import re
from math import inf

from harness.real_controllers.record import (
    condition,
    cpu_of,
    ends,
    image_of,
    name_of,
    node_of,
    revision_of,
    runs,
)
from harness.real_controllers.steps import BROKEN, LARGE

REFUSAL = "sharingaffinity.dev/ClaimsAllocated"
_NODES = re.compile(r"(^|\. )0/\d+ nodes are available.*", re.DOTALL)


def refusal_of(pod):
    """Return the message of the operator's condition, or an empty one."""
    found = pod["status"].get("conditions") or ()
    return next((one["message"] for one in found if (one["type"], one["status"]) == (REFUSAL, "False")), "")


def without_nodes(message):
    """Cut off the list of nodes, which changes with the other histories on the control plane."""
    return _NODES.sub("", message)


def heading(workload):
    return f"the rollout of {workload['kind']} {name_of(workload)} cannot finish"


def names_rollout(message, workload):
    return message.startswith(f"{heading(workload)}: ")


def strategy_field(workload):
    return "strategy" if workload["kind"] == "Deployment" else "updateStrategy"


def services(record):
    """Return the workloads that replace their pods."""
    return [one for kind in ("Deployment", "StatefulSet", "DaemonSet") for one in record.before(kind)]


def size_of(record, workload, version=inf):
    if workload["kind"] == "DaemonSet":
        return len(record.before("Node", version))
    return workload["spec"]["replicas"]


def is_old(pod, workload):
    """Tell whether a rollout has to replace a pod. The members below a partition stay as they are."""
    partition = workload["spec"].get("updateStrategy", {}).get("rollingUpdate", {}).get("partition")
    if partition and int(name_of(pod).rpartition("-")[2]) < partition:
        return False
    return revision_of(pod) != revision_of(workload["spec"]["template"])


def is_available(pod):
    return bool(condition(pod, "Ready")) and not ends(pod)


def fewest_replicas(history, workload, listed):
    """The lowest number of available pods, from the first `listed` events on."""
    pods, counts = {}, []
    for _, kind, pod in history.events:
        name = pod["metadata"]["name"]
        pods[name] = name.startswith(workload) and kind != "DELETED" and is_available(pod)
        counts.append(sum(map(bool, pods.values())))
    return min(counts[listed - 1 :])


def is_complete(record, app, version=inf):
    """Tell whether all replicas are new and ready, and no other pod is left."""
    workload, pods = record.workload(app, version), record.pods(app, version)
    done = all(is_available(pod) and not is_old(pod, workload) for pod in pods)
    return done and len(pods) == size_of(record, workload, version)


def is_moving(record, app, version=inf):
    """Tell whether a kubelet is starting or ending a pod."""
    return any(ends(pod) or (node_of(pod) and not runs(pod)) for pod in record.pods(app, version))


def missing_replicas(workload, size, pods):
    """Count the unavailable replicas. Two pods of a DaemonSet on one node are one replica."""
    available = list(filter(is_available, pods))
    return max(0, size - len(set(map(node_of, available)) if workload["kind"] == "DaemonSet" else available))


def pending_pods(record, app, version=inf):
    return [pod for pod in record.pods(app, version) if not node_of(pod) and not ends(pod)]


def old_pods(record, app, version=inf):
    workload = record.workload(app, version)
    return [pod for pod in record.pods(app, version) if is_old(pod, workload) and not ends(pod)]


def has_rolled(record, workload):
    life = record.lives(workload["kind"])[workload["metadata"]["uid"]]
    return len({revision_of(one.body["spec"]["template"]) for one in life}) > 1


def is_held_by_its_owner(record, workload):
    """Tell whether a rollout stands for a reason that is not the operator's."""
    spec, app = workload["spec"], name_of(workload)
    pods = [pod for pod in record.pods(app) if not ends(pod)]
    return bool(
        spec.get("paused")
        or spec.get(strategy_field(workload), {}).get("type") == "OnDelete"
        or image_of(spec["template"]).startswith(BROKEN)
        or any(runs(pod) and not condition(pod, "Ready") for pod in pods)
        or any(not record.subnet(pod) for pod in pending_pods(record, app))  # no template, so no claim
    )


def old_pods_are_in_the_way(record, pod, workload):
    """Tell whether a pending pod would surely fit a node without the old pods of its workload.

    A node has one card. Pods that have the same setting and little CPU may stay there.
    """
    old = old_pods(record, name_of(workload))
    others = [one for one in record.before("Pod") if node_of(one) and one not in old]
    taken = {
        node_of(one)
        for one in others
        if (record.setting(one), cpu_of(one) == LARGE) != (record.setting(pod), False)
    }
    return bool({node_of(one) for one in old} & allowed_nodes(record, pod) - taken)


def allowed_nodes(record, pod, version=inf):
    if affinity := pod["spec"].get("affinity"):  # of a DaemonSet, which tolerates cordons
        (term,) = affinity["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][
            "nodeSelectorTerms"
        ]
        return set(term["matchFields"][0]["values"])
    return record.open_nodes(version)
