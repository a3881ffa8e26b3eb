"""Finds the settings of Kueue that conflict with locks. Kueue counts quota, and sees no locks.

Each of these set-ups works until jobs compete for a device or a pod is replaced, and some have a reason. So
each is only a warning.
"""

from collections.abc import Iterable, Iterator, Sequence, Set
from typing import Final

import yaml

from sharing_affinity.api import BadObject
from sharing_affinity.api.keys import some
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.parsing.selectors import read_label_selector
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED
from sharing_affinity.checks.autoscaling.autoscalers import labels
from sharing_affinity.checks.autoscaling.scaling import by_node
from sharing_affinity.checks.findings import UNKNOWN, WARNING, CheckResult
from sharing_affinity.checks.snapshot import Snapshot
from sharing_affinity.engine.types import closes_any_device
from sharing_affinity.nodes.domains import HOSTNAME

CHECK: Final = "Kueue"
COMPARE: Final = "compare it with docs/tasks/kueue.md"
CONFIG_SUFFIX: Final = "-manager-config"
_PART_OF: Final = "app.kubernetes.io/part-of"
_FILE: Final = "controller_manager_config.yaml"
_WORKLOAD: Final = "kueue.x-k8s.io/workload"
"""The annotation that Kueue gives to the pods of an admitted Workload."""
_GATING_PODS: Final = frozenset(
    {"pod", "deployment", "statefulset", "leaderworkerset.x-k8s.io/leaderworkerset"}
)
"""Each of these integrations turns on the one for pods."""


def conflicts(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check Kueue's configuration, the flavors for nodes with shared devices, and waiting jobs."""
    objects, shared = snapshot.objects, by_node(snapshot)
    own = [
        raw
        for raw in objects["Namespace"]
        if labels(raw).get(_PART_OF) == "sharing-affinity" or _key(raw) == snapshot.operator_namespace
    ]
    for config_map in (
        raw for raw in objects["ConfigMap"] if raw["metadata"]["name"].endswith(CONFIG_SUFFIX)
    ):
        yield from configuration(config_map, own)
    flavors = choosing_nodes(objects["ResourceFlavor"], objects["Topology"])
    yield from topologies(flavors, [raw for raw in objects["Node"] if _key(raw) in shared])
    yield from held_quota(
        waiters := waiting(raw for raw in objects["Pod"] if not raw["spec"].get("nodeName"))
    )
    if closes_any_device(snapshot.inventory.options):
        yield from priorities(waiters, objects["Workload"])


def configuration(config_map: ReadOnlyJSON, namespaces: Sequence[ReadOnlyJSON]) -> list[CheckResult]:
    """Check Kueue's ConfigMap. ``namespaces`` have the pods of this product."""
    try:
        stored = yaml.safe_load((config_map.get("data") or {}).get(_FILE, ""))
        config = Reader.document_of(stored, "Configuration")
        return [*_blocking(config), *_gates(config, config_map["metadata"]["namespace"], namespaces)]
    except (yaml.YAMLError, BadObject) as error:
        problem = f"{error.path} {error.problem}" if isinstance(error, BadObject) else "it is not YAML"
        found = f"Kueue's configuration was not checked: {_FILE} in ConfigMap {_key(config_map)}: {problem}"
        return [CheckResult(CHECK, UNKNOWN, found, COMPARE)]


def _blocking(config: Reader) -> Iterator[CheckResult]:
    waiting = config.obj("waitForPodsReady")
    blocks = waiting.flag("blockAdmission")
    if config.text("apiVersion").endswith("/v1beta1"):
        blocks = waiting.flag("enable") and (blocks or not waiting.has("blockAdmission"))
    if blocks:
        found = "while one job waits for a lock, Kueue admits no other job in any queue"
        yield CheckResult(CHECK, WARNING, found, "set waitForPodsReady.blockAdmission: false")


def _gates(config: Reader, kueues: str, namespaces: Sequence[ReadOnlyJSON]) -> Iterator[CheckResult]:
    frameworks = config.obj("integrations").texts("frameworks")
    if not config.flag("manageJobsWithoutQueueName") or _GATING_PODS.isdisjoint(frameworks):
        return
    if selector := config.maybe("managedJobsNamespaceSelector"):
        selects = read_label_selector(selector).matches
        managed = [_key(raw) for raw in namespaces if selects(labels(raw))]
    else:
        managed = [name for name in map(_key, namespaces) if name not in ("kube-system", kueues)]
    if managed:
        found = (
            "with manageJobsWithoutQueueName, Kueue adds a scheduling gate to new pods of sharing affinity "
            f"in namespace {', '.join(managed)}"
        )
        yield CheckResult(CHECK, WARNING, found, "leave these namespaces out of managedJobsNamespaceSelector")


def choosing_nodes(flavors: Iterable[ReadOnlyJSON], topologies: Iterable[ReadOnlyJSON]) -> list[ReadOnlyJSON]:
    """Select the flavors in which Kueue chooses the node of each pod."""
    to_host = {_key(raw) for raw in topologies if raw["spec"]["levels"][-1]["nodeLabel"] == HOSTNAME}
    return [raw for raw in flavors if (raw.get("spec") or {}).get("topologyName") in to_host]


def topologies(flavors: Iterable[ReadOnlyJSON], nodes: Sequence[ReadOnlyJSON]) -> Iterator[CheckResult]:
    """Report those of the flavors that select one of ``nodes``, which have shared devices."""
    for flavor in flavors:
        wanted = (flavor["spec"].get("nodeLabels") or {}).items()
        if any(wanted <= labels(node).items() for node in nodes):
            found = (
                f"in ResourceFlavor {_key(flavor)}, Kueue chooses the node and sees no locks, so a job can "
                "wait while another node has a clean device"
            )
            remedy = f"use a flavor without a topology, or with one that ends above {HOSTNAME}"
            yield CheckResult(CHECK, WARNING, found, remedy)


def waiting(pending: Iterable[ReadOnlyJSON]) -> set[str]:
    """Name the admitted Workloads with one of these pods that the operator cannot place."""
    return {
        f"{pod['metadata']['namespace']}/{workload}"
        for pod in pending
        if (workload := (pod["metadata"].get("annotations") or {}).get(_WORKLOAD))
        and "deletionTimestamp" not in pod["metadata"]
        and any(
            (condition["type"], condition["status"]) == (CLAIMS_ALLOCATED, "False")
            for condition in pod["status"].get("conditions") or ()
        )
    }


def held_quota(waiters: Set[str]) -> Iterator[CheckResult]:
    if waiters:
        found = f"quota is held by jobs that wait for shared devices: Workload {some(sorted(waiters))}"
        remedy = "run 'explain' for their pods. To free the quota, set spec.active: false in the Workload"
        yield CheckResult(CHECK, WARNING, found, remedy)


def priorities(waiters: Set[str], workloads: Iterable[ReadOnlyJSON]) -> Iterator[CheckResult]:
    """Report the waiters that have a priority only in Kueue."""
    classes = {
        chosen["name"]
        for raw in workloads
        if _key(raw) in waiters
        and (chosen := raw["spec"].get("priorityClassRef") or {}).get("kind") == "WorkloadPriorityClass"
        and not any(pods["template"]["spec"].get("priorityClassName") for pods in raw["spec"]["podSets"])
    }
    if classes:
        found = (
            f"jobs of WorkloadPriorityClass {some(sorted(classes))} wait for shared devices, and their pods "
            "have no PriorityClass. The preemption of locks uses only the priority of pods"
        )
        yield CheckResult(CHECK, WARNING, found, "set priorityClassName in the pod templates")


def _key(raw: ReadOnlyJSON) -> str:
    return f"{raw['metadata'].get('namespace', '')}/{raw['metadata']['name']}".lstrip("/")
