"""With Spread and moves on, `simulate` moves pods together for a pending pod, as the operator would."""

import random
from collections import Counter

import pytest
from harness.builders import apps
from harness.builders.objects import cpu
from harness.builders.running import LABEL, TIER, dump, find, pending, release
from harness.engine.preempting import budget

from sharing_affinity.engine.placement.filters import attempt

FIRST_MODEL = {"nodeSelector": {"model": "first"}}
MOVES = "--move-pods=true"
RECREATE = {"strategy": {"type": "Recreate"}}


def spread(*gpus, keys=(TIER,), policy="Spread", **options):
    return dump(*gpus, policy=policy, keys=keys, **options)


def outcome(cli, objects, *flags):
    """Return the moved pods, and the pods that still wait."""
    answer = cli.answer("simulate", MOVES, "-f", cli.file(*objects), *flags)
    moved = [move["name"] for move in answer.get("moves", ())]
    return moved, [pod["name"] for pod in answer["pods"] if not pod["node"]]


def test_device_with_the_fewest_pods_is_emptied_for_a_new_tier(cli):
    assert outcome(cli, [*spread("AA", "B", "AA"), *pending()]) == (["online-b-0"], [])


def test_pods_of_the_lowest_priority_move_first(cli):
    objects = spread("A", "B", "C", pods={"A": {"priority": 9}, "B": {"priority": 1}, "C": {"priority": 5}})
    assert outcome(cli, [*objects, *pending()]) == (["online-b-0"], [])


@pytest.mark.parametrize("keys", [[TIER], []], ids=["equal keys", "no keys"])
def test_pod_that_needs_a_whole_device_gets_one(cli, keys):
    assert outcome(cli, [*spread("A", "BB", keys=keys), *pending(tier="online", slots="4")]) == (
        ["online-a-0"],
        [],
    )


def test_only_the_pods_in_the_way_leave_a_device_with_the_same_lock(cli):
    moved, waiting = outcome(cli, [*spread("AAA", "BBB"), *pending(tier="online", slots="2")])
    assert (len(moved), waiting) == (1, [])


def test_two_devices_of_one_node_are_emptied_for_a_pod_that_needs_both(cli):
    objects = spread("AA", "BB", "C", "D", per_node=2)
    moved, waiting = outcome(cli, [*objects, *pending(count=2)])
    assert (sorted(moved), waiting) == (["online-c-0", "online-d-0"], [])


def test_deployment_moves_in_several_rounds_if_its_surge_is_small(cli):
    objects = spread("AA", "AA", specs={"A": {"strategy": {"rollingUpdate": {"maxSurge": 1}}}})
    moved, waiting = outcome(cli, [*objects, *pending()])
    assert (len(moved), waiting) == (2, [])


@pytest.mark.parametrize(
    ("objects", "flags"),
    [
        (spread("A", "A", policy="Pack"), []),
        (spread("A", "A"), ["--move-pods=false"]),
        (spread("A", "A"), ["--move-pods=false", "--repack"]),
        (spread("A", "A", kinds={"A": "Job"}), []),
        (spread("A", "A", kinds={"A": "StatefulSet"}), []),
        (spread("A", "A", specs={"A": RECREATE}), []),
        (spread("A", "A", pods={"A": {"volumes": [{"name": "data", "emptyDir": {}}]}}), []),
        (spread("A", "A", per_node=1), []),
        (spread("AAA", "AA"), []),
        ([*spread("A", "A"), budget("all", 0, {})], []),
    ],
    ids=[
        "Pack",
        "off",
        "off with repack",
        "Job",
        "StatefulSet",
        "Recreate",
        "emptyDir",
        "two nodes",
        "full",
        "budget",
    ],
)
def test_no_pod_moves_if_that_is_off_or_would_do_harm(cli, objects, flags):
    assert outcome(cli, [*objects, *pending()], *flags) == ([], ["late"])


@pytest.mark.parametrize("wish", [{"slots": "5"}, {"nodeSelector": {"gpu": "other"}}, {"count": 3}])
def test_no_pod_moves_for_a_pod_that_cannot_start_anyway(cli, wish):
    assert outcome(cli, [*spread("A", "A"), *pending(**wish)]) == ([], ["late"])


def test_no_further_pod_moves_for_a_device_that_an_open_move_frees(cli):
    release(objects := spread("A", "B", "C"), "online-a-0", "n0", "gpu1")
    assert outcome(cli, [*objects, *pending()])[0] == []


def test_repack_starts_the_new_pod_first_where_it_can(cli):
    objects = spread("AS", "JJ", policy="Pack", kinds={"S": "StatefulSet", "J": "Job"})
    answer = cli.answer("simulate", "--repack", "--fail-on-pending", "-f", cli.file(*objects, *pending()))
    downtime = [(move["name"], move["downtime"]) for move in answer["moves"]]
    assert downtime == [("online-a-0", False), ("online-s-0", True)]


def test_repack_moves_no_pod_off_another_device_once_only_evictions_are_left(cli):
    objects = spread(
        "AS", "BTT", "JJ", policy="Pack", kinds=dict.fromkeys("ST", "StatefulSet") | {"J": "Job"}
    )
    assert outcome(cli, [*objects, *pending()], "--repack") == (["online-a-0", "online-s-0"], [])


def two_models(first, second, *, tied="", **options):
    """Each GPU has a node of its own. The workloads in ``tied`` need a GPU of the first model."""
    objects = spread(*first, *second, per_node=1, pods=dict.fromkeys(tied, FIRST_MODEL), **options)
    for number in range(len(first)):
        find(objects, "Node", f"n{number}")["metadata"]["labels"] |= FIRST_MODEL["nodeSelector"]
    return objects


@pytest.mark.parametrize("kind", ["Job", "StatefulSet"])
def test_pod_gives_up_its_share_although_its_neighbours_cannot_move(cli, kind):
    objects = two_models(["JJJA"], ["B"], kinds={"J": kind})
    assert outcome(cli, [*objects, *pending(tier="online", **FIRST_MODEL)]) == (["online-a-0"], [])


def test_pod_gives_up_its_share_to_a_further_replica_of_its_neighbours(cli):
    objects = two_models(["CCCA"], ["B"], tied="C")
    update = apps.workload("Deployment", "online-c", "gpu", FIRST_MODEL, replicas=4)
    update["spec"]["template"]["metadata"]["labels"][LABEL] = "online"
    answer = cli.answer(
        "simulate",
        MOVES,
        "--fail-on-pending",
        "-f",
        cli.file(*objects),
        "-f",
        cli.file(update, name="update.yaml"),
    )
    assert [move["name"] for move in answer["moves"]] == ["online-a-0"]


@pytest.mark.parametrize(("tier", "moves"), [("online", 1), ("late", 4)])
def test_pods_move_to_a_clean_device_that_the_waiting_pod_cannot_use(cli, tier, moves):
    moved, waiting = outcome(cli, [*two_models(["AAAB"], [""]), *pending(tier=tier, **FIRST_MODEL)])
    assert (len(moved), waiting) == (moves, [])


def test_moved_pod_takes_no_clean_device_if_it_can_join_another(cli):
    objects = [*two_models(["A"], ["", "BBB"]), *pending(**FIRST_MODEL)]
    assert [move["newNode"] for move in cli.answer("simulate", MOVES, "-f", cli.file(*objects))["moves"]] == [
        "n2"
    ]


def test_pods_of_another_tier_move_together_so_that_a_pod_can_give_up_its_share(cli):
    objects = two_models(["CCCA"], ["b", "dd"], tied="C")
    assert outcome(cli, [*objects, *pending(tier="online", **FIRST_MODEL)]) == (
        ["offline-b-0", "online-a-0"],
        [],
    )


def test_budget_allows_a_move_once_the_pending_replica_of_its_workload_has_started(cli):
    objects = two_models(["CCCA"], ["BA", "DD"], tied="C")
    pod = find(objects, "Pod", "online-a-1")
    del pod["spec"]["nodeName"], find(objects, "ResourceClaim", "online-a-1")["status"]
    pod["status"]["phase"] = "Pending"
    lacking = budget("online-a", 0, {"matchLabels": {"app": "online-a"}})
    lacking["status"] |= {"expectedPods": 2, "currentHealthy": 1, "desiredHealthy": 1}
    late = pending(tier="online", **FIRST_MODEL)
    assert outcome(cli, [*objects, lacking, *late]) == (["online-a-0"], [])


def test_no_pod_moves_if_the_chain_of_moves_would_not_help(cli):
    objects = two_models(["CCCA"], ["b", "dd"], tied="CA")
    assert outcome(cli, [*objects, *pending(tier="online", **FIRST_MODEL)]) == ([], ["late"])


@pytest.mark.parametrize(("healthy", "drains"), [(2, 0), (1, 1)], ids=["for ever", "until a pod is ready"])
def test_capacity_suggests_no_drain_that_a_budget_stops_for_ever(cli, healthy, drains):
    guard = budget("all", 0, {})
    guard["status"] |= {"expectedPods": 2, "currentHealthy": healthy, "desiredHealthy": 2}
    (driver,) = cli.answer("capacity", "-f", cli.file(*spread("A", "A"), guard, *pending()))["drivers"]
    assert len(driver["drains"]) == drains


def test_explain_counts_no_spread_out_replicas_on_devices_that_the_pod_cannot_use(cli):
    objects = two_models(["JJJJ"], ["a", "b"], kinds={"J": "Job", "a": "StatefulSet", "b": "StatefulSet"})
    _, printed, _ = cli.run("explain", "pod", "late", "-f", cli.file(*objects, *pending(**FIRST_MODEL)))
    assert "0 of 3 nodes fit" in printed
    assert "than they need" not in printed


def test_message_points_to_capacity_if_the_holders_cannot_move(cli):
    answer = cli.answer("simulate", MOVES, "-f", cli.file(*spread("A", "A", kinds={"A": "Job"}), *pending()))
    assert "cannot be moved (see `sharing-affinity capacity`)" in answer["pods"][0]["message"]


@pytest.mark.parametrize(("replicas", "gpus"), [(4, 4), (8, 4), (6, 6)])
@pytest.mark.parametrize("rolling", [{}, {"maxSurge": "100%", "maxUnavailable": 0}])
def test_rolling_update_leaves_a_deployment_spread_out(cli, replicas, gpus, rolling):
    strategy = {"strategy": {"rollingUpdate": rolling}}
    objects = spread(*["A" * (replicas // gpus)] * gpus, per_node=2, specs={"A": strategy})
    update = apps.workload(
        "Deployment", "online-a", "gpu", {"hostname": "new"}, replicas=replicas, **strategy
    )
    update["spec"]["template"]["metadata"]["labels"][LABEL] = "online"
    answer = cli.answer(
        "simulate", MOVES, "-f", cli.file(*objects), "-f", cli.file(update, name="update.yaml")
    )
    results = [claim["allocation"]["devices"]["results"][0] for claim in answer["claims"]]
    assert len(answer["pods"]) == replicas
    assert (
        list(Counter((one["pool"], one["device"]) for one in results).values()) == [replicas // gpus] * gpus
    )


@pytest.mark.parametrize("seed", range(20))
def test_later_tiers_start_as_many_pods_as_tight_packing_allows(cli, seed):
    chance = random.Random(seed)
    gpus = [letter * chance.randint(1, 3) for letter in chance.choices("ABab", k=chance.randint(2, 8))]
    pods = Counter(gpu[0].isupper() for gpu in gpus for _ in gpu)
    free = len(gpus) - sum(-(-count // 4) for count in pods.values())
    late = [raw for number in range(4 * free + 1) for raw in pending(f"late-{number:02}")]
    moved, waiting = outcome(cli, [*spread(*gpus), *late])
    assert waiting == [f"late-{4 * free:02}"]
    assert len(moved) == len(set(moved))


def kinds_of_pods(count):
    """Pending pods of which each needs a whole GPU, and no two are equal."""
    pods = (pending(f"late-{n:02}", slots="4", **cpu(f"{n + 1}m")) for n in range(count))
    return [raw for pod in pods for raw in pod]


def test_refused_pods_are_not_explained_again_after_each_move(cli, monkeypatch):
    judged, judge = [], attempt.judge_node
    monkeypatch.setattr(attempt, "judge_node", lambda *given: judged.append(1) or judge(*given))
    nodes, pods = 30, 12
    moved, waiting = outcome(cli, [*spread(*"A" * nodes, per_node=1), *kinds_of_pods(pods)])
    assert (len(moved), waiting) == (pods, [])
    # A pod examines all nodes before and after the plan, but only a few after a move.
    assert len(judged) <= 2 * pods * nodes + 3 * pods * pods


def test_pod_that_waits_after_the_moves_has_the_reasons_of_all_nodes(cli):
    objects = [*spread("A", "A", "AAAA", "AAAA", "AAAA", per_node=1), *kinds_of_pods(2)]
    answer = cli.answer("simulate", MOVES, "-f", cli.file(*objects))
    (message,) = (pod["message"] for pod in answer["pods"] if not pod["node"])
    assert len(answer["moves"]) == 1
    assert "4 node(s): device is in use by pods with a different value" in message
