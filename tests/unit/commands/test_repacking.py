"""Default spreading and repacking in `simulate`, `explain` and `capacity`."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import makers_of, template, workload
from harness.builders.running import LABEL, TIER, dump
from harness.cli.commands import Cli
from harness.engine.placements import HOST, ZONE, prefers_node, spreads


@pytest.fixture
def cli(tmp_path, capsys):
    return Cli(tmp_path, capsys)


def machines(number, devices=("eth1",)):
    yield o.device_class()
    for name in (f"n{index}" for index in range(number)):
        yield from (o.node(name, {ZONE: f"z{name}"}), o.metadata_slice(pool=name))
        yield o.device_slice([o.device(device, "4") for device in devices], pool=name)


def deployment(name, replicas):
    return [
        template(name, o.claim(name, name)["spec"]),
        workload("Deployment", name, name, replicas=replicas),
    ]


def running(nodes=("n0", "n1", "n2"), annotations=None, **spec):
    for number, node in enumerate(nodes):
        pod = o.pod(f"web-{number}", nodeName=node, status={"phase": "Running"}, **spec)
        owner = {
            "apiVersion": "apps/v1",
            "kind": "ReplicaSet",
            "name": "web",
            "uid": "web",
            "controller": True,
        }
        pod["metadata"] |= {"ownerReferences": [owner], "labels": {"app": "web"}, "annotations": annotations}
        mine = {"apiVersion": "v1", "kind": "Pod", "name": f"web-{number}", "uid": pod["metadata"]["uid"]}
        claim = o.claim(f"web-{number}", "A", ownerReferences=[{**mine, "controller": True}])
        makers = makers_of(pod, claim, len(nodes))
        yield from (pod, o.allocated(claim, "eth1", pool=node))
    yield from makers


def pending_pod(**spec):
    return [o.claim("waiter", "W"), o.pod("waiter", **spec)]


def placed(content):
    return {pod["name"]: pod["node"] for pod in content["pods"] if pod["node"]}


@pytest.mark.parametrize(("flags", "pods"), [([], 30), (["--spread-devices=0"], 22)])
def test_deployments_that_are_applied_together_run_as_densely_as_packed_ones(cli, flags, pods):
    file = cli.file(*machines(5, ("eth1", "eth2")), *(raw for name in "abcde" for raw in deployment(name, 6)))
    code, out, _ = cli.run("simulate", "-f", file, *flags)  # it warns that fewer pods run in turn
    assert (code, out.count("Allocated")) == (0, pods)


def test_simulate_with_repack_moves_a_pod_to_place_a_pending_pod(cli):
    file = cli.file(*machines(3), *running(), *pending_pod(nodeSelector={HOST: "n1"}))
    assert placed(cli.answer("simulate", "-f", file)) == {}
    content = cli.answer("simulate", "-f", file, "--repack=true")
    assert placed(content) == {"waiter": "n1", "web-1": "n0"}
    move = {"namespace": "default", "name": "web-1", "oldNode": "n1", "newNode": "n0"}
    assert content["moves"] == [{**move, "for": {"namespace": "default", "name": "waiter"}, "downtime": True}]
    out = cli.run("simulate", "-f", file, "--repack=true")[1]
    assert "default/web-1 n1 n0 default/waiter yes" in [" ".join(line.split()) for line in out.splitlines()]
    plan = cli.answer("explain", "pod", "waiter", "-f", file, "--repack=true", code=1)["plan"]
    assert plan["victims"] == [{"namespace": "default", "name": "web-1"}]


@pytest.mark.parametrize(("priority", "moves"), [(0, 1), (-1, 0)])
def test_no_replica_is_taken_down_for_a_pod_of_lower_priority(cli, priority, moves):
    file = cli.file(*machines(3), *running(), *pending_pod(priority=priority))
    assert len(cli.answer("simulate", "-f", file, "--repack=true")["moves"]) == moves


@pytest.mark.parametrize(("limit", "moves"), [(3, 1), (2, 0)])
def test_no_pod_moves_that_could_not_return_within_its_lock_limit(cli, limit, moves):
    other = o.claim("waiter", "W", namespace="other"), o.pod("waiter", namespace="other")
    file = cli.file(*machines(3), *running(), *other, o.affinity_driver([], lockLimits={"default": limit}))
    assert len(cli.answer("simulate", "-f", file, "--repack=true").get("moves", ())) == moves


def test_no_pod_moves_to_a_device_whose_holder_never_started(cli):
    def moved_to(phase):
        status = {"phase": phase, "startTime": "2025-01-01T00:00:00Z"}
        other = o.pod("other", nodeName="n0", status=status), o.allocated(o.claim("other", "A"), pool="n0")
        file = cli.file(*machines(2), *other, *running(["n1"]), *pending_pod(nodeSelector={HOST: "n1"}))
        return [
            move["newNode"] for move in cli.answer("simulate", "-f", file, "--repack=true").get("moves", [])
        ]

    assert (moved_to("Running"), moved_to("Pending")) == (["n0"], [])


def test_simulate_makes_all_moves_of_a_plan(cli):
    file = cli.file(*machines(3), *running(("n0", "n1", "n2") * 2), *pending_pod())
    content = cli.answer("simulate", "-f", file, "--repack=true")
    assert (len(content["moves"]), len(placed(content))) == (2, 3)


@pytest.mark.parametrize(
    ("holders", "moves"),
    [
        ({"annotations": {"sharingaffinity.dev/do-not-move": "true"}}, 0),
        ({"annotations": {"karpenter.sh/do-not-disrupt": "30m"}}, 0),
        ({"annotations": {"cluster-autoscaler.kubernetes.io/safe-to-evict": "false"}}, 0),
        ({"annotations": {"cluster-autoscaler.kubernetes.io/safe-to-evict": "true"}}, 1),
        ({"annotations": {"sharingaffinity.dev/do-not-move": "false"}}, 1),
        (spreads("web", when="ScheduleAnyway"), 0),
        (prefers_node(HOST, "n1"), 0),
        (prefers_node(HOST, "n1", "n2"), 1),
    ],
)
def test_repacking_respects_do_not_move_annotations_and_placement_preferences(cli, holders, moves):
    file = cli.file(*machines(3), *running(**holders), *pending_pod(nodeSelector={HOST: "n1"}))
    assert len(cli.answer("simulate", "-f", file, "--repack=true")["moves"]) == moves


def test_repacking_respects_a_disruption_budget_in_the_files(cli):
    spec = {"minAvailable": 3, "selector": {"matchLabels": {"app": "web"}}}
    budget = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "web"}}
    file = cli.file(*machines(3), *running(), *pending_pod(), {**budget, "spec": spec})
    assert cli.answer("simulate", "-f", file, "--repack=true")["moves"] == []


@pytest.mark.parametrize(
    ("nodes", "cause", "text"),
    [
        (3, "COULD_REPACK", "moving 1 pod(s) would free device n0/eth1"),
        (2, "SPREAD_OUT", "replicas use 1 more device(s) than they need, but no move can free one"),
    ],
)
def test_explain_says_that_spreading_holds_devices_and_whether_repacking_helps(cli, nodes, cause, text):
    file = cli.file(*machines(nodes), *running(("n0", "n1", "n2")[:nodes]), *pending_pod())
    suggestion = cli.answer("explain", "pod", "waiter", "-f", file, code=1)["suggestion"]
    assert suggestion["cause"] == cause
    assert text in suggestion["reason"]


def test_capacity_says_how_many_devices_repacking_could_free(cli):
    file = cli.file(*machines(4), *running(("n0", "n1", "n2", "n3")))
    assert cli.answer("capacity", "-f", file)["drivers"][0]["repacking"] == {"devices": 2, "moves": 2}
    assert "Repacking could free 2 device(s) by moving 2 pod(s)." in cli.run("capacity", "-f", file)[1]


@pytest.mark.parametrize("keys", [[TIER], []], ids=["equal keys", "no keys"])
def test_repacking_puts_small_pods_together_to_free_a_device_for_a_large_pod(cli, keys):
    objects = dump("a", "b", per_node=1, keys=keys)
    large = o.pod("large")
    large["metadata"]["labels"][LABEL] = "offline"
    file = cli.file(*objects, large, o.claim("large", requests=[o.request(slots="4")]))
    assert cli.run("simulate", "--fail-on-pending", "-f", file)[0] == 1
    assert len(cli.answer("simulate", "--fail-on-pending", "--repack", "-f", file)["moves"]) == 1
