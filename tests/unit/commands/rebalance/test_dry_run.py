"""The moves that `rebalance` foresees on a dump. tests/integration/cli/test_rebalance.py makes them."""

import random
from collections import Counter

import pytest
from harness.builders import apps
from harness.builders import objects as o
from harness.builders import volumes as v
from harness.builders.running import HASH, LABEL, TIER, dump, find, release

PORT = {"containers": [{"name": "main", "ports": [{"containerPort": 80, "hostPort": 80}]}]}


def foreseen(cli, objects, *flags):
    code, _, error = cli.run("rebalance", "--dry-run", "-f", file := cli.file(*objects), *flags)
    answer = cli.answer("rebalance", "--dry-run", "-f", file, *flags, code=code, warning=error[:7])
    assert code == bool(answer["mixedDevices"]["after"])
    return answer


def moves(answer):
    return [(move["name"], move["to"][0]["device"]) for move in answer["moves"]]


def stays(answer):
    return {pod["name"]: pod["reason"] for pod in answer["stays"]}


def test_rebalance_table_shows_each_move_and_the_counts_before_and_after(cli):
    code, out, _ = cli.run(
        "rebalance", "--dry-run", "-f", cli.file(*dump("AAb", "", "", "", policy="Spread"))
    )
    assert (code, out.splitlines()) == (
        0,
        [
            "POD                  FROM     TO       WHY",
            "default/offline-b-0  n0/gpu0  n0/gpu1  mixed device",
            "default/online-a-0   n0/gpu0  n0/gpu2  crowded device",
            "",
            "KEYS          PODS  DEVICES    PODS PER DEVICE",
            "tier=offline  1     1, then 1  3.0, then 1.0",
            "tier=online   2     1, then 2  3.0, then 1.0",
            "",
            "2 moves. Mixed devices: 1, then 0. Pods that share: 3, then 0.",
        ],
    )


def test_rebalance_with_pack_moves_only_the_minority_of_a_mixed_device(cli):
    assert moves(foreseen(cli, dump("AAAb", "cc", ""))) == [("offline-b-0", "gpu1")]


def test_majority_pods_move_when_only_they_have_room_elsewhere(cli):
    answer = foreseen(cli, dump("AAb", "C"))
    assert moves(answer) == [("online-a-0", "gpu1"), ("online-a-1", "gpu1")]


@pytest.mark.parametrize("policy", ["Pack", "Spread"])
def test_tier_moves_together_so_that_a_mixed_device_can_be_separated(cli, policy):
    answer = foreseen(cli, dump("AAAj", "bb", "cc", "ddd", keys=[TIER], kinds={"j": "Job"}, policy=policy))
    assert [name[:-2] for name, _ in moves(answer)[:5]] == ["offline-b"] * 2 + ["online-a"] * 3
    assert answer["mixedDevices"] == {"before": 1, "after": 0}


def test_no_tier_moves_together_if_the_mixed_device_would_stay_mixed(cli):
    elsewhere = {"A": {"nodeSelector": {"kubernetes.io/hostname": "n0"}}}
    objects = dump("AAAj", "b", "b", "c", keys=[TIER], kinds={"j": "Job"}, per_node=1, pods=elsewhere)
    assert not foreseen(cli, objects)["moves"]


def tied_to_a_model(*gpus, **options):
    """A dump with two GPUs on each node. Workload `A` can use only those of the first node."""
    tied = {"nodeSelector": {"kubernetes.io/hostname": "n0"}}
    return dump(*gpus, per_node=2, keys=[TIER], pods={"A": tied}, **options)


@pytest.mark.parametrize("policy", ["Pack", "Spread"])
def test_pod_that_can_use_any_device_makes_room_for_a_pod_that_cannot(cli, policy):
    answer = foreseen(cli, tied_to_a_model("Aj", "AAAB", "CCC", kinds={"j": "Job"}, policy=policy))
    places = [(move["name"], move["to"][0]["pool"], move["to"][0]["device"]) for move in answer["moves"]]
    assert places == [("online-b-0", "n1", "gpu0"), ("online-a-0", "n0", "gpu1")]
    assert answer["mixedDevices"] == {"before": 1, "after": 0}


@pytest.mark.parametrize(
    ("mixed", "kinds"),
    [("AAj", {"j": "Job"}), ("Aj", {"j": "Job", "B": "StatefulSet"})],
    ids=["one-share-is-not-enough", "it-would-be-down"],
)
def test_no_pod_makes_room_in_vain_or_with_downtime(cli, mixed, kinds):
    assert not foreseen(cli, tied_to_a_model(mixed, "AAAB", "CCC", kinds=kinds), "--allow-downtime")["moves"]


def test_no_pod_moves_to_another_mixed_device(cli):
    answer = foreseen(cli, dump("AAb", "Cdd"))
    assert not answer["moves"]
    assert sorted(stays(answer)) == ["offline-b-0", "online-c-0"]


def test_other_pods_move_away_when_a_job_pod_mixes_their_device(cli):
    answer = foreseen(cli, dump("AAb", "", kinds={"b": "Job"}), "--allow-downtime")
    assert ([name for name, _ in moves(answer)], stays(answer)) == (["online-a-0", "online-a-1"], {})


@pytest.mark.parametrize("keys", [[TIER], [TIER | {"preferred": True}]], ids=["required", "preferred"])
def test_rebalance_separates_pods_by_required_and_preferred_keys(cli, keys):
    assert foreseen(cli, dump("Ab", "", "", keys=keys))["mixedDevices"] == {"before": 1, "after": 0}


def with_volume(mode):
    claim = v.claim("data", volume="disk")
    claim["spec"]["accessModes"] = [mode]
    pod = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
    return {"pods": {"b": pod}}, [claim, v.volume("disk")]


def service(**selector):
    spec = {"selector": {"app": "offline-b", **selector}}
    return {"apiVersion": "v1", "kind": "Service", "metadata": o.meta("web", "default"), "spec": spec}


@pytest.mark.parametrize(
    ("options", "more", "reason"),
    [
        ({"kinds": {"b": "StatefulSet"}}, [], "only a Deployment"),
        ({"specs": {"b": {"strategy": {"type": "Recreate"}}}}, [], "Recreate"),
        ({"specs": {"b": {"strategy": {"rollingUpdate": {"maxSurge": 0}}}}}, [], "maxSurge 0"),
        ({"specs": {"b": {"strategy": {"rollingUpdate": {"maxSurge": "0%"}}}}}, [], "maxSurge 0"),
        ({"specs": {"b": {"paused": True}}}, [], "is paused"),
        ({"pods": {"b": PORT}}, [], "does not fit beside it"),
        (*with_volume("ReadWriteOnce"), "PersistentVolumeClaim data"),
        ({}, [service(**{"pod-template-hash": HASH})], "a Service"),
        (*with_volume("ReadWriteMany"), ""),
        ({}, [service()], ""),
    ],
)
def test_move_with_downtime_needs_allow_downtime(cli, options, more, reason):
    options = options | {"kinds": {"A": "Job"} | options.get("kinds", {})}
    objects = [*dump("Ab", "", **options), *more]
    without = foreseen(cli, objects)
    assert len(without["moves"]) == (not reason)
    if reason:
        assert reason in stays(without)["offline-b-0"]
        assert "--allow-downtime" in stays(without)["offline-b-0"]
    (move,) = foreseen(cli, objects, "--allow-downtime")["moves"]
    assert move["downtime"] == bool(reason)


def pod_of(objects, name):
    return find(objects, "Pod", name)


def test_pod_in_a_kueue_queue_moves_only_with_allow_downtime(cli):
    objects = dump("Ab", "", kinds={"A": "Job"})
    pod_of(objects, "offline-b-0")["metadata"]["labels"]["kueue.x-k8s.io/managed"] = "true"
    assert "Kueue queue, so it would be down" in stays(foreseen(cli, objects))["offline-b-0"]
    assert foreseen(cli, objects, "--allow-downtime")["moves"][0]["downtime"]


def test_no_pod_is_evicted_only_for_a_less_used_device(cli):
    objects = dump("AAb", "cc", "", "", "", "", policy="Spread", kinds=dict.fromkeys("Abc", "StatefulSet"))
    answer = foreseen(cli, objects, "--allow-downtime")
    assert [name for name, _ in moves(answer)] == ["offline-b-0"]
    assert stays(answer)["offline-c-0"].endswith("a less used device is not worth downtime")


@pytest.mark.parametrize(
    "cause", [{"kinds": {"b": "StatefulSet"}}, {"pods": {"b": PORT}}], ids=["kind", "port"]
)
def test_one_run_names_all_flags_that_a_pod_needs(cli, cause):
    pod = {"volumes": [{"name": "cache", "emptyDir": {}}], **cause.get("pods", {}).get("b", {})}
    objects = dump("AAb", "", kinds={"A": "Job", **cause.get("kinds", {})}, pods={"b": pod})
    flags = ("--delete-emptydir-data", "--allow-downtime")
    reason = stays(foreseen(cli, objects))["offline-b-0"]
    assert [flag in reason for flag in flags] == [True, True], reason
    assert flags[1] not in stays(foreseen(cli, objects, flags[1]))["offline-b-0"]
    assert moves(foreseen(cli, objects, *flags)) == [("offline-b-0", "gpu1")]


def test_delete_emptydir_data_lets_pods_with_empty_dirs_move_but_not_with_host_paths(cli):
    def cluster(source):
        return dump(
            "Ab", "", per_node=1, kinds={"A": "Job"}, pods={"b": {"volumes": [{"name": "d", **source}]}}
        )

    assert "--delete-emptydir-data" in stays(foreseen(cli, cluster({"emptyDir": {}})))["offline-b-0"]
    assert foreseen(cli, cluster({"emptyDir": {}}), "--delete-emptydir-data")["moves"]
    answer = foreseen(cli, cluster({"hostPath": {"path": "/srv"}}), "--delete-emptydir-data")
    assert stays(answer)["offline-b-0"].startswith("its volume d is a hostPath of its node; to give that up")


def test_majority_pods_move_when_the_minority_pod_would_get_a_worse_place(cli):
    assert [name for name, _ in moves(foreseen(cli, dump("AAb", "b", "C", per_node=1)))] == [
        "online-a-0",
        "online-a-1",
    ]


def test_no_pod_leaves_a_device_that_would_stay_mixed(cli):
    answer = foreseen(cli, dump("AAbb", "ccc", kinds={"A": "Job"}))
    assert not answer["moves"]
    assert "not all pods" in stays(answer)["offline-b-0"]


def test_pods_that_have_a_place_leave_a_device_that_lacks_room_for_the_others(cli):
    answer = foreseen(cli, dump("AAbb", "ccc"))
    assert moves(answer) == [("offline-b-1", "gpu1")]
    assert "no clean device" in stays(answer)["offline-b-0"]


def test_no_pod_leaves_a_device_that_would_stay_mixed_because_another_place_is_worse(cli):
    answer = foreseen(cli, dump("AAbc", "ccc", per_node=1))
    assert not answer["moves"]
    assert stays(answer)["offline-c-0"] == "all replicas would be on one node"


@pytest.mark.parametrize("claims", [0, 1])
def test_a_dump_without_volumes_gets_a_warning_and_no_false_reason(cli, claims):
    options, storage = with_volume("ReadWriteMany")
    code, out, error = cli.run(
        "rebalance",
        "--dry-run",
        "-f",
        cli.file(*dump("Ab", "", kinds={"A": "Job"}, **options), *storage[:claims]),
    )
    assert (code, "or PersistentVolume is not known" in " ".join(out.split())) == (1, True)
    assert "the files lack 1 PersistentVolumeClaim(s) of running pods" in error


def opt_out(objects):
    pod_of(objects, "offline-b-0")["metadata"]["annotations"] = {"sharingaffinity.dev/do-not-move": "true"}


def forbid(objects):
    spec = {"maxUnavailable": 0, "selector": {"matchLabels": {"app": "offline-b"}}}
    objects.append(
        {
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": o.meta("none", "default"),
            "spec": spec,
        }
    )


def fail_probe(objects):
    pod_of(objects, "offline-b-0")["status"]["conditions"] = [{"type": "Ready", "status": "False"}]


def relabel(objects):
    pod_of(objects, "offline-b-0")["metadata"]["labels"][LABEL] = "test"


def cordon(objects):
    next(raw for raw in objects if raw["kind"] == "Node").setdefault("spec", {})["unschedulable"] = True


def open_a_move(objects):
    release(objects, "offline-b-0", "n0", "gpu1")


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (cordon, "cordon"),
        (open_a_move, "a move of its workload is open"),
        (opt_out, "do-not-move"),
        (forbid, "PodDisruptionBudget default/none"),
        (fail_probe, "it is not ready"),
        (relabel, "label"),
    ],
)
def test_rebalance_says_why_a_pod_cannot_move(cli, change, reason):
    change(objects := dump("Ab", "", kinds={"A": "Job"}))
    answer = foreseen(cli, objects, "--allow-downtime")
    assert not answer["moves"]
    assert reason in stays(answer)["offline-b-0"]
    assert "Job" in stays(answer)["online-a-0"]


def test_rebalance_names_the_lock_limit_that_prevents_a_move(cli):
    objects = dump("Ab", "", "", keys=[TIER], kinds={"A": "Job"})
    objects[1]["spec"]["lockLimits"] = {"default": 1}
    assert "lock limit" in stays(foreseen(cli, objects))["offline-b-0"]


def test_terminating_pod_does_not_make_a_device_mixed(cli):
    objects = dump("Ab", "")
    pod_of(objects, "offline-b-0")["metadata"]["deletionTimestamp"] = "2030-01-01T00:00:00Z"
    answer = foreseen(cli, objects)
    assert (answer["moves"], answer["mixedDevices"]["after"]) == ([], 0)


def test_spread_gives_each_idle_device_a_pod_if_no_key_is_required(cli):
    answer = foreseen(cli, dump("AAAA", "BBBB", "", "", "", policy="Spread"))
    assert sorted(Counter(device for _, device in moves(answer)).values()) == [1, 1, 1]
    without_key = foreseen(cli, dump("AAAA", "", "", "", policy="Spread", keys=()))
    assert without_key["sharingPods"] == {"before": 4, "after": 0}


def test_no_pod_moves_between_devices_in_use_because_no_figure_would_improve(cli):
    answer = foreseen(cli, dump("AAAA", "B", policy="Spread"))
    assert (answer["moves"], answer["stays"]) == ([], [])


def test_rebalance_moves_nothing_in_a_balanced_cluster(cli):
    answer = foreseen(cli, dump("AA", "B", "C", policy="Spread", keys=()))
    assert (answer["moves"], answer["stays"]) == ([], [])


def test_no_pod_leaves_a_device_whose_other_pod_is_moving_already(cli):
    release(objects := dump("AAb", "", "", "C"), "offline-b-0", "n0", "gpu1")
    assert not foreseen(cli, objects)["moves"]


def needing_whole_gpus(count):
    return [o.claim("large", requests=[o.request(count=count, slots="4")]), o.pod("large")]


@pytest.mark.parametrize("policy", ["Pack", "Spread"])
def test_no_move_takes_a_clean_device_that_a_waiting_pod_needs(cli, policy):
    objects = dump("Ab", "", "JJJJ", "KKKK", policy=policy, kinds=dict.fromkeys("JK", "Job"))
    assert foreseen(cli, objects)["moves"]
    answer = foreseen(cli, [*objects, *needing_whole_gpus(3)])
    assert not answer["moves"]
    reasons = [reason for reason in stays(answer).values() if "as the pod of a Job does" not in reason]
    assert reasons
    assert all("the waiting pod default/large needs" in reason for reason in reasons)


@pytest.mark.parametrize("policy", ["Pack", "Spread"])
def test_pending_pod_that_cannot_start_anyway_blocks_no_move(cli, policy):
    objects = [*dump("Ab", "", "", policy=policy), *needing_whole_gpus(3)]
    assert foreseen(cli, objects)["mixedDevices"]["after"] == 0


@pytest.mark.parametrize("kind", ["CronJob", "Deployment"])
@pytest.mark.parametrize(("count", "targets"), [(1, 2), (2, 1), (3, 0), (4, 3)])
def test_rebalance_keeps_the_free_devices_that_a_workload_without_pods_needs(cli, kind, count, targets):
    objects = dump("AAAA", "", "", "", policy="Spread", keys=())
    objects.append(apps.template("whole", needing_whole_gpus(count)[0]["spec"]))
    if kind == "CronJob":
        spec = {
            "schedule": "@daily",
            "jobTemplate": {"spec": apps.workload("Job", "nightly", "whole")["spec"]},
        }
        objects.append(
            {"apiVersion": "batch/v1", "kind": kind, "metadata": o.meta("nightly", "default"), "spec": spec}
        )
    else:
        objects.append(apps.workload(kind, "nightly", "whole", replicas=0))
    answer = foreseen(cli, objects)
    assert len({device for _, device in moves(answer)}) == targets
    assert any(f"{kind} default/nightly would wait" in one for one in stays(answer).values()) == (count < 4)


def test_rebalance_spreads_pods_over_the_devices_that_idle_workloads_do_not_need(cli):
    objects = dump("AAAA", "", "", policy="Spread", keys=())
    objects.append(apps.template("whole", needing_whole_gpus(1)[0]["spec"]))
    objects.append(apps.workload("Deployment", "nightly", "whole", replicas=0))
    assert [device for _, device in moves(foreseen(cli, objects))] == ["gpu1"]


def test_rebalance_says_that_a_pod_stays_because_of_its_preferred_node_affinity(cli):
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n0"]}]}
    wish = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": term}]}
    pods = {"b": {"affinity": {"nodeAffinity": wish}}}
    answer = foreseen(cli, dump("Ab", "", per_node=1, kinds={"A": "Job"}, pods=pods))
    assert stays(answer)["offline-b-0"] == "its replacement would get a node that it prefers less"


def test_max_moves_and_namespace_limit_a_rebalance(cli):
    objects = dump("AAAb", "CCCd", "EEEf", "")
    assert len(foreseen(cli, objects, "--max-moves=2")["moves"]) == 2
    assert not foreseen(cli, [*objects, o.pod("other", namespace="other", resourceClaims=[])], "-n", "other")[
        "moves"
    ]


@pytest.mark.parametrize(
    ("flags", "says"),
    [
        ([], "-f needs --dry-run"),
        (["--dry-run", "--driver", "net.example.co"], f'did you mean "{o.DRIVER}"'),
        (["--dry-run", "-n", "defualt"], 'did you mean "default"'),
    ],
)
def test_rebalance_exits_with_2_for_wrong_flags(cli, flags, says):
    code, out, error = cli.run("rebalance", "-f", cli.file(*dump("Ab", "")), *flags)
    assert (code, out) == (2, "")
    assert says in error


@pytest.mark.parametrize("policy", ["Pack", "Spread"])
def test_rebalance_separates_all_pods_of_a_crowded_cluster_with_few_moves(cli, policy):
    moved = least = 0
    for seed in range(4):
        pods = random.Random(seed).choices("ABCDEFGHabcdefgh", k=54)
        gpus = ["".join(pods[first : first + 4]) for first in range(0, 64, 4)]
        answer = foreseen(cli, dump(*gpus, policy=policy))
        assert answer["mixedDevices"]["after"] == 0
        moved += sum(move["reason"] == "Mixed" for move in answer["moves"])
        least += sum(min(sum(map(str.isupper, gpu)), sum(map(str.islower, gpu))) for gpu in gpus)
    assert least <= moved <= 1.2 * least


def test_tier_without_the_label_counts_as_the_default_and_can_move(cli):
    objects = dump("AAb", "C", keys=[TIER | {"default": "online"}], kinds={"b": "Job"})
    for raw in objects:
        if raw["metadata"]["name"].startswith("online-a"):
            for one in (raw, raw.get("spec", {}).get("template", raw)):
                one["metadata"].get("labels", {}).pop(LABEL, None)
    assert LABEL not in find(objects, "Pod", "online-a-0")["metadata"]["labels"]
    assert moves(foreseen(cli, objects)) == [("online-a-0", "gpu1"), ("online-a-1", "gpu1")]
