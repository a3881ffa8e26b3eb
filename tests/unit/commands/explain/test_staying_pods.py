"""`explain` and `capacity` name the pods that stay, with the rule and its remedy, and the cost of a move."""

import pytest
from harness.builders import objects as o
from harness.builders.running import TIER, dump, find, pending
from harness.engine.preempting import budget

MOVES = "--move-pods=true"
MESH = {"volumes": [{"name": "istio-data", "emptyDir": {}}]}
NO_PROBE = {"containers": [{"name": "main", "image": "none"}]}
HOST_PATH = {"volumes": [{"name": "cache", "hostPath": {"path": "/srv"}}]}
QUOTA = {
    "apiVersion": "v1",
    "kind": "ResourceQuota",
    "metadata": o.meta("team", "default"),
    "spec": {"hard": {"pods": "3"}},
    "status": {"hard": {"pods": "3"}, "used": {"pods": "3"}},
}


def spread(*gpus, **options):
    return dump(*gpus or ("A", "A"), policy="Spread", keys=[TIER], **options)


def text(cli, *words):
    return " ".join(cli.run(*words)[1].split())


@pytest.mark.parametrize(
    ("objects", "said"),
    [
        (spread(pods={"A": MESH}), 'safe-to-evict-local-volumes: "istio-data"'),
        (spread(pods={"A": NO_PROBE}), "add a probe or minReadySeconds"),
        (spread("A", "B", per_node=1, pods=dict.fromkeys("AB", HOST_PATH)), "volume cache is a hostPath"),
        (spread(per_node=1), "one node"),
        (spread(specs={"A": {"strategy": {"type": "Recreate"}}}), "strategy Recreate"),
        (spread(kinds={"A": "Job"}), "as the pod of a Job does"),
        ([*spread(), budget("all", 0, {})], "PodDisruptionBudget default/all allows no eviction"),
        ([*spread(), QUOTA], "ResourceQuota default/team"),
    ],
    ids=["emptyDir", "probe", "hostPath", "two nodes", "Recreate", "Job", "budget", "quota"],
)
def test_pod_that_stays_is_named_with_its_rule(cli, objects, said):
    flags = MOVES, "-f", cli.file(*objects, *pending())
    stays = cli.answer("explain", "late", *flags, code=1)["stays"]
    assert stays == cli.answer("capacity", *flags)["drivers"][0]["stays"]
    assert (stays[0]["name"], said in stays[0]["reason"]) == ("online-a-0", True), stays
    for words in (["explain", "late"], ["explain", "pods"], ["capacity"]):
        printed = text(cli, *words, *flags)
        assert f"default/online-a-0: {stays[0]['reason']}" in printed
        assert "operator is moving" not in printed


def test_no_eviction_is_advised_that_a_budget_forbids(cli):
    file = cli.file(*spread(), budget("all", 0, {}), *pending(priority=100))
    assert "evict" not in text(cli, "explain", "late", MOVES, "-f", file).partition("What to do")[2]


@pytest.mark.parametrize(("further", "is_told"), [([QUOTA], True), ([budget("all", 0, {})], False)])
def test_waiting_pod_learns_of_a_quota_without_its_name(cli, further, is_told):
    (pod,) = cli.answer("simulate", MOVES, "-f", cli.file(*spread(), *further, *pending()))["pods"]
    assert "cannot be moved" in pod["message"]
    assert ("a ResourceQuota has no room for their new pods" in pod["message"]) == is_told
    assert "team" not in pod["message"]


@pytest.mark.parametrize(
    ("objects", "wish", "flags"),
    [
        (spread(), {}, [MOVES]),
        (spread(pods={"A": NO_PROBE}, specs={"A": {"minReadySeconds": 5}}), {}, [MOVES]),
        (spread("A", "J", kinds={"J": "Job"}), {}, []),
        (spread("AAA", "AAA", pods={"A": MESH}), {}, [MOVES]),
        (spread(pods={"A": MESH}), {"nodeSelector": {"gpu": "other"}}, [MOVES]),
        (spread(pods={"A": MESH}), {"slots": "5"}, [MOVES]),
    ],
    ids=["operator moves", "minReadySeconds", "rebalance moves", "no room", "other node", "too large"],
)
def test_no_pod_is_named_if_its_staying_is_not_the_cause(cli, objects, wish, flags):
    assert "stays" not in cli.answer(
        "explain", "late", *flags, "-f", cli.file(*objects, *pending(**wish)), code=1
    )


def test_replicas_that_are_not_ready_are_named_and_no_move_is_promised(cli):
    objects = spread()
    for name in ("online-a-0", "online-a-1"):
        find(objects, "Pod", name)["status"]["conditions"] = [{"type": "Ready", "status": "False"}]
    printed = text(cli, "capacity", MOVES, "-f", cli.file(*objects, *pending()))
    assert "default/online-a-0: it is not ready" in printed
    assert "makes room" not in printed


@pytest.mark.parametrize(
    ("objects", "said"),
    [
        (spread(), "can move; its new pod starts first"),
        (spread("A", "BBBB"), "cannot move now: no other device has room"),
        (spread(pods={"A": MESH}), "cannot move now: its data in emptyDir istio-data would be deleted"),
    ],
)
def test_running_pod_says_whether_it_can_move(cli, objects, said):
    file = cli.file(*objects)
    assert f"pod default/online-a-0 {said}" in text(cli, "explain", "online-a-0", "-o", "wide", "-f", file)
    assert cli.answer("explain", "online-a-0", "-f", file)["move"]["possible"] == said.startswith("can move")


@pytest.mark.parametrize(
    ("gpus", "flags", "said"),
    [
        (["S", "JJJ"], [], "would free device n0/gpu0, with downtime for default/online-s-0"),
        (["S", "JJJ"], ["--repack"], "for this pod, with downtime"),
        (["AS", "JJ"], ["--repack"], "default/online-s-0 cannot start first, and will be down"),
    ],
)
def test_downtime_of_repacking_is_named(cli, gpus, flags, said):
    objects = dump(*gpus, keys=[TIER], kinds={"S": "StatefulSet", "J": "Job"})
    assert said in text(cli, "explain", "late", *flags, "-f", cli.file(*objects, *pending()))


@pytest.mark.parametrize("state", [{"waiting": {"reason": "CrashLoopBackOff"}}, {"running": {}}])
def test_crashing_pod_does_not_count_as_running(cli, state):
    objects = spread()
    find(objects, "Pod", "online-a-1")["status"] |= {
        "conditions": [{"type": "Ready", "status": "False"}],
        "containerStatuses": [{"name": "main", "state": state, "restartCount": 5}],
    }
    printed = text(cli, "explain", "deployment/online-a", "-f", cli.file(*objects))
    assert printed.startswith("Deployment default/online-a: 1 of 2 pods run pod")
    assert "keeps crashing; see why" in printed


@pytest.mark.parametrize(
    ("options", "trial"),
    [
        ({}, None),
        ({"pods": {"A": NO_PROBE}}, 60),
        ({"pods": {"A": NO_PROBE}, "specs": {"A": {"minReadySeconds": 5}}}, None),
    ],
    ids=["probe", "no probe", "minReadySeconds"],
)
def test_dry_run_names_the_pods_without_a_probe(cli, options, trial):
    flags = "--dry-run", "-f", cli.file(*spread(**options), *pending())
    (move,) = cli.answer("rebalance", *flags)["moves"]
    assert move.get("trialSeconds") == trial
    named = (
        f"Pod default/{move['name']} has no readiness probe. It ends when its new pod has run for 60 seconds"
    )
    assert (named in text(cli, "rebalance", *flags)) == bool(trial)


def test_capacity_counts_the_devices_to_give_back_by_model_while_no_pod_waits(cli):
    objects = spread("A", "B", "", "c", "d", "e", per_node=3, kinds=dict.fromkeys("de", "Job"))
    for raw, model in zip(
        (one for one in objects if one["kind"] == "ResourceSlice"), ("A100", "L4"), strict=True
    ):
        for device in raw["spec"]["devices"]:
            device["attributes"] = {"productName": {"string": model}}
    file = cli.file(*objects)
    assert cli.answer("capacity", "-f", file)["drivers"][0]["spare"] == [
        {"model": "A100", "devices": 3, "clean": 1, "surplus": 1, "freeable": 1, "moves": 1},
        {"model": "L4", "devices": 3, "clean": 0, "surplus": 2, "freeable": 1, "moves": 1},
    ]
    assert "A100 3 1 1 1 1 L4 3 0 2 1 1" in text(cli, "capacity", "-f", file)
