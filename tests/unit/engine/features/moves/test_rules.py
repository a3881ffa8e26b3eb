"""Each rule of a move holds for `rebalance`, for repacking, and for the advice of `capacity`.

The first pod of workload `b` is on the first GPU, which it has to leave. The workloads `c` to `f` have its
tier, and never move. So each other GPU with one of them could take the pod.
"""

import pytest
from harness.builders import objects as o
from harness.builders import volumes as v
from harness.builders.running import HASH, LABEL, TIER, dump, find, release
from harness.engine.placements import HOST, ZONE, prefers_node, prefers_pod, requires_pod, spreads

MOVER = "offline-b-0"
SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"
SAFE_VOLUMES = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
DO_NOT_MOVE = {"sharingaffinity.dev/do-not-move": "true"}


class Way:
    def __init__(self, cli):
        self.cli = cli

    def cluster(self, *others, zones="", first="b", **options):
        objects = dump(first + self.neighbour, *others, keys=[TIER], **({"per_node": 1} | options))
        for pod in (raw for raw in objects if raw["kind"] == "Pod"):
            if not pod["metadata"]["name"].startswith(tuple(f"offline-b-{n}" for n in range(len(first)))):
                pod["metadata"]["annotations"] = dict(DO_NOT_MOVE)
        for number, zone in enumerate(zones):
            find(objects, "Node", f"n{number}")["metadata"]["labels"][ZONE] = zone
        return objects


class Rebalance(Way):
    """A pod of another tier shares the first GPU."""

    neighbour = "A"

    def node_of_mover(self, objects):
        flags = ("--dry-run", "--allow-downtime", "-f", self.cli.file(*objects), "-o", "json")
        moves = self.cli.json("rebalance", *flags)["moves"]
        return next((move["to"][0]["pool"] for move in moves if move["name"] == MOVER), None)


class Repacking(Way):
    """A pod of another tier waits for a GPU of the first node."""

    neighbour = ""

    def node_of_mover(self, objects):
        waiter = o.pod("waiter", nodeSelector={HOST: "n0"})
        waiter["metadata"]["labels"][LABEL] = "online"
        file = self.cli.file(*objects, o.claim("waiter"), waiter)
        moves = self.cli.json("simulate", "--repack", "-f", file, "-o", "json")["moves"]
        return next((move["newNode"] for move in moves if move["name"] == MOVER), None)


@pytest.fixture(params=[Rebalance, Repacking])
def way(request, cli):
    return request.param(cli)


def annotated(objects, **annotations):
    find(objects, "Pod", MOVER)["metadata"]["annotations"] = annotations
    return objects


def with_volume(**source):
    return {"b": {"volumes": [{"name": "data", **source}]}}


# Who may move.


def opt_out(objects):
    annotated(objects, **DO_NOT_MOVE)


def forbid(objects):
    spec = {"maxUnavailable": 0, "selector": {"matchLabels": {"app": "offline-b"}}}
    metadata = o.meta("none", "default")
    objects.append(
        {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": metadata, "spec": spec}
    )


def fail_probe(objects):
    find(objects, "Pod", MOVER)["status"]["conditions"] = [{"type": "Ready", "status": "False"}]


def disown(objects):
    del find(objects, "Pod", MOVER)["metadata"]["ownerReferences"]
    objects.remove(find(objects, "Deployment", "offline-b"))
    objects.remove(find(objects, "ReplicaSet", f"offline-b-{HASH}"))


def open_a_move(objects):
    release(objects, MOVER, "n1")


@pytest.mark.parametrize("change", [opt_out, forbid, fail_probe, disown, open_a_move])
def test_pod_is_not_moved_if_it_is_protected_unready_unowned_or_already_moving(way, change):
    objects = way.cluster("c")
    assert way.node_of_mover(objects) == "n1"
    change(objects)
    assert way.node_of_mover(objects) is None


@pytest.mark.parametrize(
    ("empty_dir", "annotations", "moves"),
    [
        ({}, {}, False),
        ({"sizeLimit": "1Gi"}, {SAFE_VOLUMES: "cache"}, False),
        ({}, {SAFE_VOLUMES: "cache, data"}, True),
        ({}, {SAFE_TO_EVICT: "true"}, True),
        ({"medium": "Memory"}, {}, True),
        ({"medium": "HugePages-2Mi"}, {}, True),
    ],
)
def test_pod_with_an_empty_dir_on_disk_is_moved_only_with_an_annotation(way, empty_dir, annotations, moves):
    objects = annotated(way.cluster("c", pods=with_volume(emptyDir=empty_dir)), **annotations)
    assert way.node_of_mover(objects) == ("n1" if moves else None)


def test_pod_with_an_unknown_volume_claim_is_not_moved(way):
    assert (
        way.node_of_mover(way.cluster("c", pods=with_volume(persistentVolumeClaim={"claimName": "x"})))
        is None
    )


# Where to.


@pytest.mark.parametrize(
    ("host_path", "annotations", "moves"),
    [
        ({"path": "/srv/models"}, {}, False),
        ({"path": "/dev/nvme0n1", "type": "BlockDevice"}, {}, False),
        ({"path": "/system"}, {SAFE_TO_EVICT: "true"}, False),
        ({"path": "/srv/models"}, {SAFE_VOLUMES: "data"}, True),
        ({"path": "/etc/localtime"}, {}, True),
        ({"path": "/dev/shm"}, {}, True),
        ({"path": "/var/lib/agent.sock", "type": "Socket"}, {}, True),
    ],
)
def test_data_in_a_host_path_keeps_a_pod_on_its_node(way, host_path, annotations, moves):
    objects = annotated(way.cluster("c", pods=with_volume(hostPath=host_path)), **annotations)
    assert way.node_of_mover(objects) == ("n1" if moves else None)


@pytest.mark.parametrize("kinds", [{}, {"b": "StatefulSet"}])
def test_pod_with_a_host_path_may_move_to_another_device_of_its_node(way, kinds):
    pods = with_volume(hostPath={"path": "/srv/models"})
    assert way.node_of_mover(way.cluster("c", "ddd", "ee", per_node=2, pods=pods, kinds=kinds)) == "n0"


@pytest.mark.parametrize(("source", "node"), [({"hostPath": {"path": "/srv"}}, None), ({}, "n1")])
def test_a_persistent_volume_in_a_host_path_keeps_a_pod_on_its_node(way, source, node):
    objects = way.cluster("c", pods=with_volume(persistentVolumeClaim={"claimName": "data"}))
    assert way.node_of_mover([*objects, v.claim("data", volume="disk"), v.volume("disk", **source)]) == node


@pytest.mark.parametrize("kinds", [{}, {"b": "StatefulSet"}])
def test_no_move_puts_all_replicas_on_one_node(way, kinds):
    assert way.node_of_mover(way.cluster("bcc", kinds=kinds)) is None
    assert way.node_of_mover(way.cluster("bcc", "d", kinds=kinds)) == "n2"


def test_no_move_puts_all_replicas_in_one_zone(way):
    assert way.node_of_mover(way.cluster("bccc", "ddd", zones="abb")) is None
    assert way.node_of_mover(way.cluster("bccc", "ddd", "e", zones="abbc")) == "n3"


def test_replicas_that_already_share_one_node_and_zone_may_move_away(way):
    objects = way.cluster("c", first="bb", zones="ab")
    assert way.node_of_mover(objects) == "n1"


@pytest.mark.parametrize("when", ["DoNotSchedule", "ScheduleAnyway"])
def test_no_move_breaks_a_spread_constraint_once_the_old_pod_is_gone(way, when):
    pods = {"b": spreads("offline-b", when=when)}
    gpus = ("bccc", "bb", "d")
    assert way.node_of_mover(way.cluster(*gpus, zones="aabb")) in ("n2", "n3")
    assert way.node_of_mover(way.cluster(*gpus, zones="aabb", pods=pods)) is None
    assert way.node_of_mover(way.cluster(*gpus, zones="aaba", pods=pods)) == "n3"


def test_no_move_makes_the_skew_to_a_third_zone_too_large(way):
    pods = {"b": spreads("offline-b")}
    pods["b"]["topologySpreadConstraints"][0]["maxSkew"] = 2
    assert way.node_of_mover(way.cluster("bccc", "bb", "bbbb", zones="aabc", pods=pods)) is None
    assert way.node_of_mover(way.cluster("bccc", "bb", "bbbe", zones="aabc", pods=pods)) == "n2"


@pytest.mark.parametrize("preference", [prefers_node(ZONE, "a"), prefers_pod("offline-c", "podAntiAffinity")])
def test_pod_is_not_moved_to_a_node_that_it_prefers_less(way, preference):
    assert way.node_of_mover(way.cluster("ccc", zones="ab", pods={"b": preference})) is None
    assert way.node_of_mover(way.cluster("ccc", "d", zones="aba", pods={"b": preference})) == "n2"


def test_pod_is_not_moved_to_a_node_with_a_prefer_no_schedule_taint(way):
    objects = way.cluster("c")
    find(objects, "Node", "n1")["spec"]["taints"] = [{"key": "spot", "effect": "PreferNoSchedule"}]
    assert way.node_of_mover(objects) is None


def test_pod_is_not_moved_away_from_a_pod_whose_affinity_requires_it(way):
    def client(node):
        spec = {"nodeName": node, "resourceClaims": [], **requires_pod("offline-b")}
        return o.pod(f"client-{node}", status={"phase": "Running"}, **spec)

    objects = way.cluster("bc", "bddd")
    assert way.node_of_mover([*objects, client("n1")]) == "n1"
    assert way.node_of_mover([*objects, client("n0"), client("n1")]) is None


@pytest.mark.parametrize(("models", "node"), [("ab", None), ("aba", "n2"), ("ba", None), ("bab", "n2")])
def test_moved_pod_keeps_its_first_available_alternative(way, models, node):
    objects = way.cluster(*("ccc", "d")[: len(models) - 1])
    for raw, model in zip((raw for raw in objects if raw["kind"] == "ResourceSlice"), models, strict=True):
        raw["spec"]["devices"][0]["attributes"] = {"model": {"string": model}}
    alternatives = [
        {
            "name": model,
            "deviceClassName": o.CLASS,
            "selectors": [{"cel": {"expression": f'device.attributes["{o.DRIVER}"].model == "{model}"'}}],
        }
        for model in "ab"
    ]
    requests = [{"name": "nic", "firstAvailable": alternatives}]
    find(objects, "ResourceClaimTemplate", "gpu")["spec"]["spec"]["devices"]["requests"] = requests
    for claim in (raw for raw in objects if raw["kind"] == "ResourceClaim"):
        claim["spec"]["devices"]["requests"] = requests
        (result,) = claim["status"]["allocation"]["devices"]["results"]
        result["request"] = f"nic/{models[int(result['pool'][1:])]}"
    assert way.node_of_mover(objects) == node


# The advice.


@pytest.mark.parametrize(
    ("pods", "frees"),
    [
        ({}, True),
        (with_volume(emptyDir={}), False),
        (with_volume(hostPath={"path": "/srv"}), False),
        ({"b": prefers_node(HOST, "n0")}, False),
    ],
)
def test_capacity_suggests_no_move_or_drain_that_loses_data_or_a_preference(cli, pods, frees):
    objects = Repacking(cli).cluster("c", pods=pods)
    waiter = o.pod("waiter"), o.claim("waiter")
    (driver,) = cli.answer("capacity", "-f", cli.file(*objects, *waiter))["drivers"]
    keeps_data = driver.get("rebalance", {}).get("command") == "sharing-affinity rebalance --max-moves=1"
    assert (bool(driver["repacking"]["devices"]), keeps_data, driver["drains"]) == (frees, frees, [])


def test_explain_says_that_an_empty_dir_keeps_a_pod_from_moving(cli):
    waiter = o.pod("waiter")
    waiter["metadata"]["labels"][LABEL] = "online"
    pods, kinds = dict.fromkeys("bc", with_volume(emptyDir={})["b"]), dict.fromkeys("bc", "StatefulSet")
    objects = dump("b", "c", keys=[TIER], pods=pods, kinds=kinds)
    _, out, _ = cli.run("explain", "pod", "waiter", "-f", cli.file(*objects, o.claim("waiter"), waiter))
    reasons = "only a Deployment can start the new pod first. Also, its data in emptyDir"
    assert f"default/offline-b-0: {reasons}" in " ".join(out.split())
