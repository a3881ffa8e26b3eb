"""A new pod starts first only if all that it uses is known to allow that. Devices are lent by that rule."""

import json

import pytest
from harness.builders import apps
from harness.builders import objects as o
from harness.builders.running import HASH, LABEL, TIER, dump, find, pending

from sharing_affinity.api.apps.controllers import LONGEST_START, parse_controller
from sharing_affinity.api.core.local_data import SAFE_VOLUMES
from sharing_affinity.api.core.replicas import DELETION_COST

MOVES = "--move-pods=true"
PROBE = {"httpGet": {"port": 8000}}
GPU = {"claims": [{"name": "nic"}]}
MULTUS = "k8s.v1.cni.cncf.io/networks"
NO_PROBE = {"containers": [{"name": "main", "image": "none"}]}


def cluster(pod=None, spec=None, per_node=1):
    """The pod of `A` could join a Job, and a pod of another tier waits."""
    options = {"kinds": {"J": "Job"}, "pods": {"A": pod}, "specs": {"A": spec}, "per_node": per_node}
    return [*dump("A", "J", policy="Spread", keys=[TIER], **options), *pending()]


def moved(cli, objects, *flags):
    answer = cli.answer("simulate", MOVES, "-f", cli.file(*objects), *flags)
    return [move["name"] for move in answer.get("moves", ())]


def moved_by_rebalance(cli, objects):
    return [move["name"] for move in cli.answer("rebalance", "--dry-run", "-f", cli.file(*objects))["moves"]]


def volume(**source):
    return {"volumes": [{"name": "data", **source}]}


def annotate(objects, annotations):
    for raw in objects:
        if raw["metadata"]["name"].startswith("online-a") and raw["kind"] != "ResourceClaim":
            (raw if raw["kind"] == "Pod" else raw["spec"]["template"])["metadata"]["annotations"] = (
                annotations
            )
    return objects


def quota(hard, used=None, **spec):
    raw = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": o.meta("team", "default")}
    return raw | {"spec": {"hard": hard, **spec}} | ({"status": {"used": used}} if used else {})


def budget(app="online-a", **spec):
    raw = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": o.meta(app, "default")}
    return raw | {"spec": {"selector": {"matchLabels": {"app": app}}, **spec}}


@pytest.mark.parametrize(
    ("pod", "on_its_node", "to_another_node"),
    [
        (volume(configMap={"name": "any"}), True, True),
        (volume(nfs={"server": "files", "path": "/models"}), True, True),
        (volume(image={"reference": "model"}), True, True),
        (volume(csi={"driver": "secrets-store.csi.k8s.io"}), True, True),
        (volume(emptyDir={"medium": "Memory"}), True, True),
        (volume(hostPath={"path": "/dev/nvidia0", "type": "CharDevice"}), True, True),
        (volume(hostPath={"path": "/run/nvidia/driver"}), True, True),
        (volume(hostPath={"path": "/run/agent.sock", "type": "Socket"}), True, True),
        (volume(hostPath={"path": "/run/media/disk"}), True, False),
        (volume(hostPath={"path": "/dev/video0", "type": "CharDevice"}), False, False),
        (volume(hostPath={"path": "/dev/sdb"}), False, False),
        (volume(hostPath={"path": "/dev"}), False, False),
        (volume(iscsi={"targetPortal": "disks", "iqn": "iqn.2020-01.com.example:a", "lun": 0}), False, False),
        (volume(fc={"wwids": ["1"]}), False, False),
        (volume(flexVolume={"driver": "example.com/disk"}), False, False),
        (volume(csi={"driver": "disk.example.com"}), False, False),
        ({"hostNetwork": True}, False, True),
    ],
    ids=str,
)
def test_new_pod_starts_first_only_with_what_is_known_to_be_safe(cli, pod, on_its_node, to_another_node):
    assert bool(moved(cli, cluster(pod, per_node=2))) == on_its_node
    assert bool(moved(cli, cluster(pod))) == to_another_node


@pytest.mark.parametrize(
    ("source", "moves"),
    [
        ({"csi": {"driver": "disk.example.com"}}, True),
        ({"hostPath": {"path": "/dev/sdb"}}, True),
        ({"fc": {"wwids": ["1"]}}, False),
    ],
)
def test_owner_can_give_up_a_local_volume_but_not_let_two_nodes_mount_a_disk(cli, source, moves):
    assert bool(moved(cli, annotate(cluster(volume(**source)), {SAFE_VOLUMES: "data"}))) == moves


@pytest.mark.parametrize(
    ("annotations", "moves"),
    [
        ({MULTUS: "lan,other/rdma@net2"}, True),
        ({MULTUS: json.dumps([{"name": "lan", "interface": "net1"}])}, True),
        ({MULTUS: json.dumps([{"name": "lan", "mac": "02:00:00:00:00:01"}])}, False),
        ({MULTUS: json.dumps([{"name": "lan", "cni-args": {"ip": "192.0.2.1"}}])}, False),
        ({MULTUS: "[{"}, False),
        ({"cni.projectcalico.org/ipAddrs": '["192.0.2.1"]'}, False),
        ({"ovn.kubernetes.io/ip_address": "192.0.2.1"}, False),
        (
            {"prometheus.io/port": "8000", "traffic.sidecar.istio.io/excludeOutboundIPRanges": "10.0.0.0/8"},
            True,
        ),
    ],
    ids=str,
)
def test_no_second_pod_gets_a_fixed_address_from_an_annotation(cli, annotations, moves):
    assert bool(moved(cli, annotate(cluster(), annotations))) == moves


@pytest.mark.parametrize(
    ("parameters", "moves"),
    [
        ({"interface": {"name": "net1", "addresses": []}, "routes": [{"gateway": "192.0.2.254"}]}, True),
        ({"interface": {"addresses": ["192.0.2.1/24"]}}, False),
        ({"interface": {"hardwareAddr": "02:00:00:00:00:01"}}, False),
    ],
)
def test_no_second_pod_gets_a_fixed_address_from_its_claim(cli, parameters, moves):
    objects, config = cluster(), [{"opaque": {"driver": o.DRIVER, "parameters": parameters}}]
    find(objects, "ResourceClaimTemplate", "gpu")["spec"]["spec"]["devices"]["config"] = config
    find(objects, "ResourceClaim", "online-a-0")["spec"]["devices"]["config"] = config
    assert bool(moved(cli, objects)) == moves


@pytest.mark.parametrize(("selector", "moves"), [({"app": "online-a"}, True), ({"role": "leader"}, False)])
def test_pod_stays_if_a_service_would_not_select_its_replacement(cli, selector, moves):
    objects = cluster()
    find(objects, "Pod", "online-a-0")["metadata"]["labels"]["role"] = "leader"
    service = {"apiVersion": "v1", "kind": "Service", "metadata": o.meta("web", "default")}
    assert bool(moved(cli, [*objects, service | {"spec": {"selector": selector}}])) == moves


@pytest.mark.parametrize(
    ("other", "asked", "moves"),
    [("80Gi", None, True), ("94Gi", None, True), ("16Gi", None, False), ("16Gi", "8Gi", True)],
)
def test_no_pod_gets_less_memory_unless_its_claim_states_the_amount(cli, other, asked, moves):
    objects = cluster()
    slices = [raw for raw in objects if raw["kind"] == "ResourceSlice"]
    for raw, memory in zip(slices, ("80Gi", other), strict=True):
        policy = {"default": "0", "validRange": {"min": "0"}}
        raw["spec"]["devices"][0]["capacity"]["memory"] = {"value": memory, "requestPolicy": policy}
    template, claim = (
        find(objects, "ResourceClaimTemplate", "gpu"),
        find(objects, "ResourceClaim", "online-a-0"),
    )
    for spec in (template["spec"]["spec"], claim["spec"]) if asked else ():
        spec["devices"]["requests"][0]["exactly"]["capacity"] = {"requests": {"memory": asked}}
    assert bool(moved(cli, objects)) == bool(moved_by_rebalance(cli, objects)) == moves


def containers(*fields):
    return {
        "containers": [{"name": f"c{number}", "image": "none", **one} for number, one in enumerate(fields)]
    }


@pytest.mark.parametrize(
    ("pod", "spec", "moves"),
    [
        (NO_PROBE, {}, False),
        (containers({"livenessProbe": PROBE}), {}, False),
        (containers({"readinessProbe": PROBE}, {"resources": GPU}), {}, False),
        (containers({}, {"resources": GPU, "readinessProbe": PROBE}), {}, True),
        (containers({"startupProbe": PROBE}), {}, True),
        (NO_PROBE | {"readinessGates": [{"conditionType": "example.com/loaded"}]}, {}, True),
        (NO_PROBE, {"minReadySeconds": 20}, True),
    ],
    ids=["none", "liveness", "of a sidecar", "beside a sidecar", "startup", "gate", "minReadySeconds"],
)
def test_only_commands_move_a_pod_whose_readiness_proves_nothing(cli, pod, spec, moves):
    objects = cluster(pod, spec)
    assert bool(moved(cli, objects)) == moves
    assert moved_by_rebalance(cli, objects) == ["online-a-0"]


def test_operator_deletes_an_empty_dir_only_with_its_flag(cli):
    objects = cluster(volume(emptyDir={}))
    assert (moved(cli, objects), moved(cli, objects, "--delete-emptydir-data")) == ([], ["online-a-0"])


@pytest.mark.parametrize(
    ("spec", "moves"),
    [
        ({"minAvailable": 1}, True),
        ({"minAvailable": "90%"}, True),
        ({"minAvailable": 2}, False),
        ({"minAvailable": "100%"}, False),
        ({"maxUnavailable": 0}, False),
    ],
)
def test_budget_stops_a_move_only_if_the_new_pod_does_not_satisfy_it(cli, spec, moves):
    objects = [*cluster(), budget(**spec)]
    assert bool(moved(cli, objects)) == bool(moved_by_rebalance(cli, objects)) == moves


def test_budget_that_a_new_pod_would_satisfy_still_stops_an_eviction(cli):
    objects = [*cluster(spec={"strategy": {"type": "Recreate"}}), budget(minAvailable=1)]
    assert (moved(cli, objects[:-1], "--repack"), moved(cli, objects, "--repack")) == (["online-a-0"], [])


LIMITED = containers({"resources": {"limits": {"cpu": "2"}}, "readinessProbe": PROBE})
DEVICES = f"{o.CLASS}.deviceclass.resource.k8s.io/devices"
IMPORTANT = {"matchExpressions": [{"scopeName": "PriorityClass", "operator": "In", "values": ["high"]}]}


@pytest.mark.parametrize(
    ("limit", "moves"),
    [
        (quota({"pods": "3"}), False),
        (quota({"pods": "4"}), True),
        (quota({"pods": "9"}, {"pods": "9"}), False),
        (quota({"limits.cpu": "5"}, {"limits.cpu": "3500m"}), False),
        (quota({"requests.cpu": "5"}, {"requests.cpu": "3"}), True),
        (quota({DEVICES: "2"}, {DEVICES: "2"}), False),
        (quota({"count/resourceclaims.resource.k8s.io": "2"}), False),
        (quota({"secrets": "1"}, {"secrets": "5"}), True),
        (quota({"pods": "1"}, {"pods": "1"}, scopes=["Terminating"]), True),
        (quota({"pods": "1"}, {"pods": "1"}, scopes=["NotBestEffort"]), False),
        (quota({"pods": "1"}, {"pods": "1"}, scopeSelector=IMPORTANT), True),
    ],
    ids=lambda value: str(value["spec"]) if isinstance(value, dict) else None,
)
def test_no_move_is_planned_that_a_quota_would_refuse(cli, limit, moves):
    objects = [*cluster(LIMITED), limit]
    assert bool(moved(cli, objects)) == bool(moved_by_rebalance(cli, objects)) == moves


def spread(*gpus, **options):
    return [*dump(*gpus, policy="Spread", keys=[TIER], **options), *pending()]


def test_ready_replica_moves_beside_an_unready_one_but_is_not_evicted(cli):
    def with_unready_replica(**options):
        objects = spread("A", "A", **options)
        find(objects, "Pod", "online-a-0")["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
        return objects

    assert (
        moved(cli, with_unready_replica())
        == moved_by_rebalance(cli, with_unready_replica())
        == ["online-a-1"]
    )
    assert moved(cli, with_unready_replica(kinds={"A": "StatefulSet"}), "--repack") == []


@pytest.mark.parametrize(("waiting", "moves"), [("ContainerCreating", False), ("CrashLoopBackOff", True)])
def test_old_pod_of_a_rollout_moves_only_if_the_rollout_has_stalled(cli, waiting, moves):
    objects = spread("A", "AB")
    deployment, newer = find(objects, "Deployment", "online-a"), find(objects, "Deployment", "online-b")
    replica_set, new = find(objects, "ReplicaSet", f"online-b-{HASH}"), find(objects, "Pod", "online-b-0")
    objects.remove(newer)
    old_set = find(objects, "ReplicaSet", f"online-a-{HASH}")
    replica_set["metadata"] |= {
        "name": "online-a-new",
        "ownerReferences": old_set["metadata"]["ownerReferences"],
    }
    new["metadata"]["ownerReferences"][0]["name"] = "online-a-new"
    for labels in (
        new["metadata"]["labels"],
        replica_set["spec"]["selector"]["matchLabels"],
        replica_set["spec"]["template"]["metadata"]["labels"],
    ):
        labels |= {"app": "online-a", "pod-template-hash": "new"}
    for pod in (new, deployment["spec"]["template"], replica_set["spec"]["template"]):
        pod["spec"]["containers"][0]["image"] = "wrong"
    new["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    new["status"]["containerStatuses"] = [{"name": "main", "state": {"waiting": {"reason": waiting}}}]
    assert moved_by_rebalance(cli, objects) == ["online-a-0"] * moves


def test_two_unimportant_pods_move_rather_than_an_important_one(cli):
    assert sorted(moved(cli, spread("A", "BB", pods={"A": {"priority": 9}}))) == ["online-b-0", "online-b-1"]


@pytest.mark.parametrize("busy", [0, 1])
def test_pod_with_the_lower_deletion_cost_moves(cli, busy):
    objects = spread("A", "A")
    find(objects, "Pod", f"online-a-{busy}")["metadata"]["annotations"] = {DELETION_COST: "1000"}
    assert moved(cli, objects) == [f"online-a-{1 - busy}"]


@pytest.mark.parametrize(("slow", "quick"), ["AB", "BA"])
def test_pod_with_the_shorter_grace_period_moves(cli, slow, quick):
    objects = spread("A", "B", pods={slow: {"terminationGracePeriodSeconds": 21600}})
    assert moved(cli, objects) == [f"online-{quick.lower()}-0"]


# --- lending ---


def service_of(name, tier, replicas, pod=None):
    made = apps.workload("Deployment", name, "gpu", pod, replicas=replicas)
    made["spec"]["template"]["metadata"]["labels"][LABEL] = tier
    return made


def singles(pod_of):
    return [service_of(f"chat{number}", "online", 1, pod_of(number)) for number in range(3)]


def with_port(number):
    return containers({"ports": [{"containerPort": 80, "hostPort": 8000 + number}], "readinessProbe": PROBE})


def with_named_claim(number):
    return {"resourceClaims": [{"name": "nic", "resourceClaimName": f"chat{number}"}]}


CHAT = service_of("chat", "online", 3)


@pytest.mark.parametrize(
    ("first", "gpus", "per_node"),
    [
        ([CHAT], 3, 3),
        ([CHAT, budget("chat", minAvailable=3)], 3, 3),
        ([CHAT, budget("chat", minAvailable=4)], 3, 3),
        ([CHAT, quota({DEVICES: "3"})], 3, 3),
        ([*singles(lambda _: None), quota({"pods": "3"})], 3, 3),
        (singles(with_port), 3, 3),
        (singles(lambda _: {"hostNetwork": True}), 3, 3),
        (singles(lambda _: NO_PROBE), 3, 3),
        ([*singles(with_named_claim), *(o.claim(f"chat{number}") for number in range(3))], 3, 3),
        ([service_of("chat", "online", 2)], 2, 1),
        ([service_of(tier, tier, 2) for tier in "ab"], 4, 2),
        ([service_of(tier, tier, 3) for tier in "abcde"], 8, 4),
    ],
    ids=[
        "movable",
        "budget that a new pod satisfies",
        "budget beyond the replicas",
        "quota of devices",
        "quota that later workloads fill",
        "host ports",
        "host network",
        "no probe",
        "named claims",
        "two nodes",
        "pairs",
        "five teams",
    ],
)
def test_later_tier_starts_whatever_keeps_the_pods_of_earlier_ones(cli, first, gpus, per_node):
    idle = dump(*[""] * gpus, policy="Spread", keys=[TIER], per_node=per_node)
    later = service_of("later", "later", 1)
    later["metadata"]["namespace"] = "other"
    template = apps.template("gpu", o.claim("any")["spec"]) | {"metadata": o.meta("gpu", "other")}
    code, _, error = cli.run(
        "simulate", MOVES, "--fail-on-pending", "-f", cli.file(*idle, *first, template, later)
    )
    assert code == 0, error


@pytest.mark.parametrize(
    "budgets", [[], [budget("chat", minAvailable=4)], [budget("chat", maxUnavailable=1)]]
)
@pytest.mark.parametrize("per_node", [4, 2, 1])
def test_movable_pods_still_get_every_idle_device(cli, per_node, budgets):
    idle = dump(*[""] * 4, policy="Spread", keys=[TIER], per_node=per_node)
    answer = cli.answer("simulate", MOVES, "-f", cli.file(*idle, *budgets, service_of("chat", "online", 4)))
    assert [device["state"] for device in answer["devices"]] == ["Locked"] * 4


# --- the limits of a workload ---


@pytest.mark.parametrize(
    ("container", "spec", "seconds"),
    [
        ({}, {}, 600),
        ({}, {"progressDeadlineSeconds": 1800}, 1800),
        ({"startupProbe": PROBE | {"failureThreshold": 360}}, {"minReadySeconds": 30}, 3630),
        ({"livenessProbe": PROBE | {"initialDelaySeconds": 900}}, {}, 930),
        ({"readinessProbe": PROBE | {"initialDelaySeconds": 1200}}, {}, 1200),
        ({}, {"progressDeadlineSeconds": 2**31 - 1}, LONGEST_START),
    ],
)
def test_new_pod_may_take_as_long_as_its_workload_allows(container, spec, seconds):
    made = apps.workload("Deployment", "chat", "gpu", containers(container), **spec)
    assert parse_controller(made).start_limit == seconds


@pytest.mark.parametrize(
    ("replicas", "rolling", "at_once"),
    [
        (4, {"maxSurge": "100%", "maxUnavailable": 0}, 1),
        (4, {"maxSurge": "100%"}, 1),
        (12, {}, 3),
        (12, {"maxSurge": 0}, 0),
    ],
)
def test_moves_keep_a_deployment_available_where_they_can(replicas, rolling, at_once):
    made = apps.workload("Deployment", "chat", "gpu", replicas=replicas, strategy={"rollingUpdate": rolling})
    assert parse_controller(made).moves_at_once == at_once
