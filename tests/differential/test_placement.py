"""The engine against the real kube-scheduler, on random clusters: feasible nodes, scores and victims.

Both get the objects as the API server stored them. Only the engine also gets a SharingAffinityDriver and its
fence, so each of the two takes the devices for its own.
"""

import json
from collections import Counter

import pytest
from differential import kube_scheduler, placement_worlds
from differential.kube_scheduler import PROFILES, create, delete, key_of
from differential.placement_worlds import GPU
from harness.builders import objects as o
from harness.engine.worlds import World

from e2e import local, versions
from sharing_affinity.api import parse_kubernetes_version
from sharing_affinity.engine import Placed, Unplaced
from sharing_affinity.engine.types import ScoringStrategy

pytestmark = pytest.mark.differential

PROBES = 40
FILTERS = {
    "UNSCHEDULABLE", "NODE_AFFINITY", "NODE_TAINT", "NODE_FEATURES", "INSUFFICIENT", "TOO_MANY_PODS",
    "HOST_PORTS", "POD_AFFINITY", "POD_ANTI_AFFINITY", "EXISTING_ANTI_AFFINITY", "SPREAD", "SPREAD_LABEL",
    "MISSING_PVC", "LOST_PVC", "FOREIGN_PVC", "UNBOUND_PVC", "VOLUME_AFFINITY", "VOLUME_ZONE", "NO_VOLUME",
    "NO_STORAGE", "NO_CSI_DRIVER", "VOLUME_LIMIT", "VOLUME_IN_USE", "DISK_IN_USE",
    "GPU of a device plugin", "GPU of a driver",
}  # fmt: skip
SCORES = {
    "TaintToleration", "NodeAffinity", "PodTopologySpread", "InterPodAffinity", "DynamicResources",
    "NodeResourcesFit", "NodeResourcesBalancedAllocation", "VolumeBinding", "default spreading", *PROFILES,
}  # fmt: skip
PREEMPTIONS = {"victims for cpu", "victims for port", "victims for anti-affinity", "a budget decides"}


def engine_of(objects, profile):
    strategy = (
        ScoringStrategy.MOST_ALLOCATED if profile == "most-allocated" else ScoringStrategy.LEAST_STRANDED
    )
    options = {"scheduler_names": frozenset(PROFILES), "scoring_strategy": strategy}
    options["kubernetes_version"] = parse_kubernetes_version(versions.DEFAULT_MINOR)
    declared = (o.affinity_driver(), o.fence_rule())
    return World(*objects, *declared, scoring=True, packing=False, ranked=True, **options)


def decide(engine, pod):
    engine.show(pod)
    return engine.decide(pod["metadata"]["name"], pod["metadata"]["namespace"])


def leads(scores):
    """By plugin, the lead of each node over the worst one. A plugin that favours no node is left out."""
    found = {}
    for plugin in {plugin for node in scores.values() for plugin in node}:
        given = {name: node.get(plugin, 0) for name, node in sorted(scores.items())}
        if len(set(given.values())) > 1:
            found[plugin] = {name: score - min(given.values()) for name, score in given.items()}
    return found


def differences(ours, theirs):
    assert isinstance(ours, Placed | Unplaced), ours
    node, victims, scores = "", set(), {}
    if isinstance(ours, Placed):
        node, victims, scores = (
            ours.node,
            set(ours.victims),
            {one.node: one.scores for one in ours.ranking.nodes},
        )
    if scores.keys() != theirs.scores.keys():
        yield f"feasible nodes: {sorted(scores)}, expected {sorted(theirs.scores)} {theirs.message}"
    elif scores:
        own, expected = leads(scores), leads(theirs.scores)
        for plugin in own | expected:
            if own.get(plugin) != expected.get(plugin):
                yield f"{plugin}: {own.get(plugin)}, expected {expected.get(plugin)}"
        if sum(theirs.scores[node].values()) < sum(theirs.scores[theirs.node].values()):
            yield f"node: {node} is worse than {theirs.node}"
    elif (node, victims) != (theirs.node, theirs.victims):
        yield f"victims: {node} {victims}, expected {theirs.node} {theirs.victims} {theirs.message}"


def covered(engine, pod, theirs):
    """Name the filters, scores and kinds of preemption that made a difference for the pod."""
    spec, profile = pod["spec"], pod["spec"]["schedulerName"]
    yield (
        "preempts" if theirs.victims else ("no node", "one node", "several nodes")[min(2, len(theirs.scores))]
    )
    if GPU in spec["containers"][0]["resources"].get("limits", {}):
        for node in theirs.scores:
            has_plugin = engine.objects["Node", "", node]["status"]["allocatable"].get(GPU, "0") != "0"
            yield "GPU of a device plugin" if has_plugin else "GPU of a driver"
    for plugin in leads(theirs.scores):
        by_default = plugin == "PodTopologySpread" and "topologySpreadConstraints" not in spec
        yield "default spreading" if by_default else plugin
        if plugin == "NodeResourcesFit":
            yield profile
    if theirs.victims:
        yield f"victims for {pod['metadata']['annotations']['preempts-for']}"
        unprotected = (raw for raw in engine.objects.values() if raw["kind"] != "PodDisruptionBudget")
        if any(differences(decide(engine_of(unprotected, profile), pod), theirs)):
            yield "a budget decides"
        return
    # Only a refusal names the reasons of nodes, so the feasible nodes lose their devices for a moment.
    slices = [engine.objects["ResourceSlice", "", f"{node}-dev"] for node in theirs.scores]
    engine.show(*({**raw, "spec": {**raw["spec"], "devices": []}} for raw in slices))
    if isinstance(refusal := decide(engine, pod), Unplaced):
        yield from (
            finding.cause.name for finding in (refusal.finding, *refusal.diagnosis.counts()) if finding
        )
    engine.show(*slices)


def cases(cluster, common, world, folder):
    """Yield for each probe of a world: the engine, the pod, and the answer of kube-scheduler."""
    objects = [create(cluster, raw) for raw in world.objects]
    running = {key_of(raw): (raw, create(cluster, raw)) for raw in world.running}
    for probe in world.probes:
        metadata = create(cluster, probe)["metadata"]
        owner = {"apiVersion": "v1", "kind": "Pod", "name": metadata["name"], "uid": metadata["uid"]}
        for claim in world.owned.get(metadata["name"], ()):
            objects.append(create(cluster, claim, ownerReferences=[{**owner, "controller": True}]))
    everything = [*common, *objects, *(stored for _, stored in running.values())]
    engines = {profile: engine_of(everything, profile) for profile in PROFILES}
    with kube_scheduler.running(cluster, folder) as log:
        for probe in world.probes:
            pod, theirs = kube_scheduler.ask(cluster, log, probe, running)
            yield engines[pod["spec"]["schedulerName"]], pod, theirs
            for namespace, name in theirs.victims:
                raw, _ = running.pop((namespace, name))
                successor = create(cluster, raw, name=f"{name}x")
                running[key_of(successor)] = raw, successor
                for engine in engines.values():
                    engine.gone("Pod", name, namespace)
                    engine.show(successor)
    for stored in (*(stored for _, stored in running.values()), *objects):
        delete(cluster, stored)


@pytest.fixture
def common(own_control_plane):
    """The stored objects of all worlds, in a cluster where no controller changes anything."""
    cluster = own_control_plane
    for name, labels in placement_worlds.NAMESPACES.items():
        cluster.apply(placement_worlds.made("v1", "Namespace", name, labels=labels))
        local.wait_usable(cluster, name)
    cluster.stop("controller-manager")
    cluster.stop("scheduler")
    namespaces = [
        cluster.request("GET", f"/api/v1/namespaces/{name}") for name in placement_worlds.NAMESPACES
    ]
    return namespaces + [create(cluster, raw) for raw in placement_worlds.common()]


@pytest.mark.parametrize(
    "seeds",
    [pytest.param(range(6), id="short"), pytest.param(range(100, 125), id="1000", marks=pytest.mark.long)],
)
def test_pods_land_where_kube_scheduler_puts_them(own_control_plane, common, seeds, tmp_path):
    coverage, wrong = Counter(), []
    for seed in seeds:
        world = placement_worlds.World(seed, PROBES)
        for engine, pod, theirs in cases(own_control_plane, common, world, tmp_path):
            namespace, name = key_of(pod)
            if found := list(differences(decide(engine, pod), theirs)):
                case = tmp_path / f"seed-{seed}-{name}.json"
                case.write_text(json.dumps({"kind": "List", "items": list(engine.objects.values())}))
                wrong.append(f"{case}: {'; '.join(found)}")
            coverage.update(set(covered(engine, pod, theirs)))
            engine.gone("Pod", name, namespace)
    print(f"{len(wrong)} of {len(seeds) * PROBES} cases differ; covered: {dict(sorted(coverage.items()))}")
    assert not wrong, "\n".join(wrong)
    assert (FILTERS | SCORES | PREEMPTIONS) - coverage.keys() == set()
