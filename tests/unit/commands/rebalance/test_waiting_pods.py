"""`rebalance` moves pods together for waiting pods, and `explain` and `capacity` name that command."""

import pytest
from harness.builders import apps
from harness.builders import objects as o
from harness.builders.running import HASH, LABEL, TIER, dump, find, pending, release
from harness.engine.preempting import budget

from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.engine.features.moves.destinations import Destinations
from sharing_affinity.simulator.offline import EPOCH

CACHE = {"volumes": [{"name": "cache", "emptyDir": {}}]}
FIRST_MODEL = {"nodeSelector": {"model": "first"}}


def spread(*gpus, policy="Spread", **options):
    return dump(*gpus, policy=policy, keys=[TIER], **options)


def replicas(count, tier="late", **spec):
    return [raw for number in range(count) for raw in pending(f"{tier}-{number}", tier, **spec)]


def advice_to_run(command):
    loss = "; that deletes the emptyDir data of these pods, so list them first with --dry-run"
    return f"run `{command}`{loss if '--delete-emptydir-data' in command else ''}"


def names(pods):
    return [pod["name"] for pod in pods]


def outcome(cli, objects, *flags):
    """Return the moved pods, and the pods that are served."""
    answer = cli.answer("rebalance", "--dry-run", "-f", cli.file(*objects), *flags)
    return names(answer["moves"]), names(answer["served"])


def test_table_shows_the_moves_for_a_waiting_pod(cli):
    code, out, _ = cli.run("rebalance", "--dry-run", "-f", cli.file(*spread("AA", "B"), *pending()))
    assert (code, out.splitlines()) == (
        0,
        [
            "POD                 FROM     TO       WHY",
            "default/online-b-0  n0/gpu1  n0/gpu0  room for default/late",
            "",
            "KEYS         PODS  DEVICES    PODS PER DEVICE",
            "tier=late    1     0, then 1  0.0, then 1.0",
            "tier=online  3     2, then 1  1.5, then 3.0",
            "",
            "1 waiting pod(s) would start: default/late.",
            "1 move. Mixed devices: 0, then 0. Pods that share: 2, then 3. Pods that wait: 1, then 0.",
        ],
    )


@pytest.mark.parametrize("policy", ["Spread", "Pack"])
def test_one_emptied_device_serves_as_many_pods_as_it_holds(cli, policy):
    file = cli.file(*spread("AA", "B", policy=policy), *replicas(5))
    answer = cli.answer("rebalance", "--dry-run", "-f", file)
    ((reason, first),) = [(move["reason"], move["for"]["name"]) for move in answer["moves"]]
    assert (reason, first) == ("Waiting", "late-0")
    assert (len(answer["served"]), answer["waitingPods"]) == (4, {"before": 5, "after": 1})


def test_dry_run_foresees_more_moves_than_can_be_open_at_once(cli):
    one_by_one = {"A": {"strategy": {"rollingUpdate": {"maxSurge": 1}}}}
    moved, served = outcome(cli, [*spread(*"A" * 40, specs=one_by_one), *replicas(120)])
    assert (len(moved), len(served)) == (30, 120)


def test_pod_of_the_highest_priority_is_served_first(cli):
    objects = [*spread("A", "B"), *pending("early", "first"), *pending("urgent", "second", priority=5)]
    assert outcome(cli, objects)[1] == ["urgent"]


def test_pods_of_another_tier_move_together_so_that_a_pod_can_give_up_its_share(cli):
    objects = spread("CCCA", "b", "dd", per_node=1, pods={"C": FIRST_MODEL})
    find(objects, "Node", "n0")["metadata"]["labels"] |= FIRST_MODEL["nodeSelector"]
    late = pending(tier="online", **FIRST_MODEL)
    assert outcome(cli, [*objects, *late]) == (["offline-b-0", "online-a-0"], ["late"])


@pytest.mark.parametrize(
    "objects",
    [
        spread("A", "A", kinds={"A": "Job"}),
        spread("A", "A", kinds={"A": "StatefulSet"}),
        spread("A", "A", pods={"A": CACHE}),
        spread("A", "A", per_node=1),
        spread("AAA", "AA"),
        [*spread("A", "A"), budget("all", 0, {})],
    ],
    ids=["Job", "StatefulSet", "emptyDir", "two nodes", "full", "budget"],
)
def test_no_pod_moves_if_that_would_do_harm_or_serve_nobody(cli, objects):
    assert outcome(cli, [*objects, *pending()], "--allow-downtime") == ([], [])


def test_namespace_limits_the_pods_that_move_and_not_those_that_are_served(cli):
    objects = [*spread("A", "B"), *pending()]
    for raw in objects[-2:]:
        raw["metadata"]["namespace"] = "other"
    assert outcome(cli, objects, "-n", "other") == ([], [])
    assert outcome(cli, objects, "-n", "default")[1] == ["late"]


def test_driver_limits_the_devices_that_are_emptied(cli):
    other = [
        o.affinity_driver([TIER], "other.example.com"),
        o.device_slice([o.device("x")], pool="n0", driver="other.example.com"),
    ]
    other[1]["metadata"] = o.meta("other")
    objects = [*spread("A", "B"), *other, *pending()]
    assert outcome(cli, objects, "--driver", "other.example.com") == ([], [])
    assert outcome(cli, objects, "--driver", o.DRIVER)[1] == ["late"]


@pytest.mark.parametrize(("most", "moves", "served"), [(1, 0, 0), (3, 2, 4), (4, 4, 8)])
def test_max_moves_begins_to_empty_no_device_that_would_stay_in_use(cli, most, moves, served):
    file = cli.file(*spread("AA", "BB", "CC", "DD"), *replicas(8))
    answer = cli.answer("rebalance", "--dry-run", "-f", file, f"--max-moves={most}", warning="--max-moves")
    assert (len(answer["moves"]), len(answer["served"])) == (moves, served)


def test_no_further_pod_moves_for_a_device_that_an_open_move_frees(cli):
    release(objects := spread("A", "B", "C"), "online-a-0", "n0", "gpu1")
    assert outcome(cli, [*objects, *pending()]) == ([], [])


def test_no_pod_leaves_a_mixed_device_for_one_that_a_waiting_pod_is_about_to_get(cli):
    objects = spread("A", "Bj", kinds={"j": "Job"})
    find(objects, "Pod", "online-a-0")["metadata"]["deletionTimestamp"] = format_time(EPOCH + 30)
    for kind, name in (("Deployment", "online-a"), ("ReplicaSet", f"online-a-{HASH}")):
        find(objects, kind, name)["spec"]["replicas"] = 0
    file = cli.file(*objects, *pending())
    assert not cli.answer("rebalance", "--dry-run", "-f", file, code=1)["moves"]


def test_pod_that_fits_once_a_mixed_device_is_separated_counts_as_served(cli):
    objects = [*spread("Jb", "cc", kinds={"J": "Job"}), *pending(tier="online")]
    assert outcome(cli, objects) == (["offline-b-0"], ["late"])


# --- what people are told ---


def message(cli, objects):
    (pod,) = cli.answer("simulate", "-f", cli.file(*objects))["pods"]
    return pod["message"]


def test_pod_is_told_of_thinly_used_devices_without_names_of_other_tenants(cli):
    told = message(cli, [*spread("A", "B", pods={"A": CACHE}), *pending()])
    assert told.endswith(
        "Other pods would fit on fewer devices; `sharing-affinity capacity` shows an administrator whether "
        "`rebalance` can free one."
    )
    assert "online" not in told


@pytest.mark.parametrize(("gpus", "wish"), [(("AAA", "BB"), {}), (("A", "B"), {"count": 3})])
def test_pod_is_not_told_so_if_packing_would_not_help(cli, gpus, wish):
    assert "would fit" not in message(cli, [*spread(*gpus), *pending(**wish)])


@pytest.mark.parametrize(
    ("pods", "command"),
    [
        ({}, "sharing-affinity rebalance --max-moves=1"),
        ({"A": CACHE}, "sharing-affinity rebalance --max-moves=1"),
        (dict.fromkeys("AB", CACHE), "sharing-affinity rebalance --max-moves=1 --delete-emptydir-data"),
    ],
)
def test_command_that_explain_and_capacity_print_serves_the_pod(cli, pods, command):
    objects = [*spread("A", "B", pods=pods), *pending()]
    file = cli.file(*objects)
    advice = cli.run("explain", "pod", "late", "-f", file)[1].partition("What to do:\n")[2]
    assert " ".join(advice.split()) == (
        "- moving 1 running pod(s) would start 1 waiting pod(s), including this one: "
        f"{advice_to_run(command)} (cluster administrator)"
    )
    report = cli.run("capacity", "-f", file)[1]
    assert f"1 pod(s): default/late.\nEach new pod starts before the old one stops:\n  {command}\n" in report
    assert "node(s) would serve" not in report
    assert "Drains" not in report
    answer = cli.answer("rebalance", "--dry-run", "-f", file, *command.split()[2:], warning="--max-moves")
    assert names(answer["served"]) == ["late"]


def advice_for(cli, objects):
    """Return the command that `capacity` prints, after a check that `explain` names the same one."""
    file = cli.file(*objects)
    (driver,) = cli.answer("capacity", "-f", file)["drivers"]
    assert (driver["drains"], driver["scaleUp"]["nodes"]) == ([], 0)
    command = driver["rebalance"]["command"]
    assert cli.answer("explain", "pod", "late", "-f", file, code=1)["suggestion"]["advice"] == advice_to_run(
        command
    )
    return command


def test_advised_command_spreads_no_other_pod_and_so_keeps_its_data(cli):
    objects = spread("A", "B", "cccc", "", per_node=2, pods=dict.fromkeys("ABc", CACHE))
    find(objects, "SharingAffinityDriver", o.DRIVER)["spec"]["sharingAffinity"] = []
    find(objects, "Node", "n0")["metadata"]["labels"]["model"] = "first"
    objects += pending(slots="4", **FIRST_MODEL)
    assert len(outcome(cli, objects, "--delete-emptydir-data")[0]) > 1
    flags = advice_for(cli, objects).split()[2:]
    answer = cli.answer("rebalance", "--dry-run", "-f", cli.file(*objects), *flags, warning="--max-moves")
    assert ([move["reason"] for move in answer["moves"]], names(answer["served"])) == (["Waiting"], ["late"])


def test_advice_is_to_finish_an_open_move_that_frees_a_device(cli):
    objects = spread("AA", "B")
    release(objects, "online-b-0", "n0", "gpu0")
    assert advice_for(cli, [*objects, *pending()]) == "sharing-affinity rebalance --max-moves=0"


def test_rebalance_is_advised_for_a_pod_whose_namespace_is_at_its_lock_limit(cli):
    objects = spread("A", "B", "")
    find(objects, "SharingAffinityDriver", o.DRIVER)["spec"]["lockLimits"] = {"default": 2}
    assert advice_for(cli, [*objects, *pending()]) == "sharing-affinity rebalance --max-moves=1"


def test_explain_names_what_keeps_a_pod_besides_its_empty_dir(cli):
    recreate = {one: {"strategy": {"type": "Recreate"}} for one in "AB"}
    file = cli.file(*spread("A", "B", pods=dict.fromkeys("AB", CACHE), specs=recreate), *pending())
    said = " ".join(cli.run("explain", "pod", "late", "-f", file)[1].split())
    assert "online-a-0: its Deployment has the strategy Recreate. Also, its data in emptyDir" in said


def test_only_the_pods_that_rebalance_leaves_waiting_get_a_drain_or_a_node(cli):
    objects = [*spread("A", "B", "s", "s", kinds={"s": "StatefulSet"}), *replicas(9)]
    (driver,) = cli.answer("capacity", "-f", cli.file(*objects))["drivers"]
    assert names(driver["rebalance"]["for"]) == [f"late-{number}" for number in range(4)]
    assert [names(drain["for"]) for drain in driver["drains"]] == [[f"late-{n}" for n in range(4, 8)]]
    assert driver["scaleUp"] == {"nodes": 1, "pods": 5}
    text = cli.run("capacity", "-f", cli.file(*objects))[1]
    assert text.index(" cordon device") < text.index(" rebalance --max-moves") < text.index(" drain device")


def test_explain_separates_the_replicas_that_rebalance_serves_from_the_others(cli):
    late = apps.workload("Deployment", "late", "gpu", {}, replicas=5)
    late["spec"]["template"]["metadata"]["labels"][LABEL] = "late"
    file = cli.file(*spread("A", "B"), late)
    groups = cli.answer("explain", "deployment/late", "-f", file, code=1)["groups"]
    served = [(len(one["pods"]), "sharing-affinity rebalance" in str(one["answer"])) for one in groups]
    assert served == [(4, True), (1, False)]


@pytest.mark.parametrize(
    "command", [("capacity",), ("explain", "pod", "late"), ("rebalance", "--dry-run")], ids=lambda one: one[0]
)
@pytest.mark.parametrize(
    "objects",
    [spread("AAAA", "BBBB"), spread("AAAA", "BBB"), spread("A", "A", kinds={"A": "Job"})],
    ids=["full", "packed", "Jobs"],
)
def test_no_place_is_searched_if_no_move_can_help(cli, monkeypatch, command, objects):
    monkeypatch.delattr(Destinations, "fullest")
    code, out, _ = cli.run(*command, "-f", cli.file(*objects, *pending()))
    assert code == (command[0] == "explain")
    assert "sharing-affinity rebalance" not in out
