"""Asks a real kube-scheduler where it puts the probe pods of a world, one after the other.

The scheduler is a process of its own that logs its scores. It starts after the world is stored, so its caches
are complete. Without Reserve and PreBind it changes no claim or volume, so all probes meet the same world.
"""

import json
import re
import subprocess
from contextlib import contextmanager
from dataclasses import dataclass

from harness.control_plane.operator import MERGE

from e2e import build, versions
from e2e.cluster import wait_for
from sharing_affinity.kube.kinds import FEEDS, PODS, Kind

KINDS = {
    kind.kind: kind
    for kind in (
        *FEEDS,
        Kind("PriorityClass", "scheduling.k8s.io/v1", "priorityclasses"),
        Kind("ReplicaSet", "apps/v1", "replicasets", namespaced=True),
        Kind("StatefulSet", "apps/v1", "statefulsets", namespaced=True),
    )
}
PROFILES = {"least-allocated": "LeastAllocated", "most-allocated": "MostAllocated"}
SCORE = re.compile(r'"Plugin scored node for pod".* pod="\w+/(\S+)" plugin="(\w+)" node="(\S+)" score=(\d+)')


@dataclass
class Answer:
    """``scores`` has the nodes that fit without preemption. A single one is not scored."""

    node: str
    scores: dict
    victims: set
    message: str


def key_of(raw):
    return raw["metadata"].get("namespace", ""), raw["metadata"]["name"]


def path_of(raw):
    return KINDS[raw["kind"]].item(*key_of(raw))


def create(cluster, raw, **metadata):
    """Store an object with its status, which no controller changes. Returns what the API server has."""
    raw = {**raw, "metadata": {**raw["metadata"], "resourceVersion": "", **metadata}}
    stored = cluster.request("POST", path_of(raw).rpartition("/")[0], raw)
    if any(stored["status"].get(field) != value for field, value in raw.get("status", {}).items()):
        return cluster.request(
            "PATCH", f"{path_of(raw)}/status", {"status": raw["status"]}, content_type=MERGE
        )
    return stored


def delete(cluster, stored):
    if stored["metadata"].get("finalizers"):
        cluster.request("PATCH", path_of(stored), {"metadata": {"finalizers": None}}, content_type=MERGE)
    cluster.request("DELETE", path_of(stored))


@contextmanager
def running(cluster, folder):
    """Run kube-scheduler, and yield its log for reading."""
    off = {"disabled": [{"name": "*"}]}
    config = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "clientConnection": {"kubeconfig": str(cluster.kubeconfig), "qps": 1000, "burst": 1000},
        "leaderElection": {"leaderElect": False},
        "profiles": [
            {
                "schedulerName": name,
                "plugins": {"reserve": off, "preBind": off},
                "pluginConfig": [
                    {"name": "NodeResourcesFit", "args": {"scoringStrategy": {"type": strategy}}}
                ],
            }
            for name, strategy in PROFILES.items()
        ],
    }
    (folder / "scheduler.json").write_text(json.dumps(config))
    argv = [
        build.output_dir(versions.kubernetes(cluster.kubernetes)) / "kube-scheduler",
        f"--config={folder / 'scheduler.json'}",
        "--secure-port=0",
        "--vmodule=schedule_one=10",
        # With batching, a pod can get a node without scores.
        "--feature-gates=OpportunisticBatching=false",
    ]
    log = folder / "scheduler.log"
    with log.open("w") as sink, log.open() as source, subprocess.Popen(argv, stderr=sink) as process:
        try:
            yield source
        finally:
            process.kill()


def ask(cluster, log, probe, others):
    """Take the scheduling gate off a pod, and delete the pod after the answer. Returns both."""
    pod = cluster.request("PATCH", path_of(probe), {"spec": {"schedulingGates": None}}, content_type=MERGE)

    def outcome():
        now = cluster.request("GET", path_of(pod))
        (condition,) = now["status"]["conditions"]
        refused = condition.get("reason") == "Unschedulable" and not now["status"].get("nominatedNodeName")
        node = now["spec"].get("nodeName", "")
        return (node, condition.get("message", "")) if node or refused else None

    node, message = wait_for(f"an answer for {key_of(pod)} in {log.name}", outcome, pause=0.01)
    delete(cluster, pod)
    victims = set()
    if pod["spec"]["priority"]:
        left = cluster.request("GET", f"{PODS.path}?fieldSelector=status.phase=Running")["items"]
        victims = set(others) - set(map(key_of, left))
    scores = {node: {}} if node else {}
    for name, plugin, scored, score in SCORE.findall(log.read()):
        if name == pod["metadata"]["name"]:
            scores.setdefault(scored, {})[plugin] = int(score)
    return pod, Answer(node, {} if victims else scores, victims, message)
