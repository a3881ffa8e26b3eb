"""`rebalance` with Kubernetes' own controllers. The histories of adoption run it on drawn clusters."""

import json
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.builders import apps
from harness.builders.running import LABEL, TIER
from harness.control_plane.admission import changing_pods
from harness.control_plane.history import History
from harness.control_plane.operator import command, eventually, running
from harness.control_plane.priorities import cluster_with_priorities, contest
from harness.control_plane.shop import Shop, outcome_of
from harness.engine.placements import ZONE, spreads
from harness.real_controllers.progress import fewest_replicas, is_available

from e2e.api import STRATEGIC_PATCH
from sharing_affinity.api.parsing.reader import format_time

pytestmark = pytest.mark.integration
TWO_AT_ONCE = {"strategy": {"rollingUpdate": {"maxSurge": 2, "maxUnavailable": 2}}}
REPLACED = re.compile(r"pod \S+/(\S+) has replaced .* \((.*)\)")


@pytest.fixture(scope="module")
def plane():
    with cluster_with_priorities("resourcequota", "daemonset") as (cluster, kubeconfig):
        yield cluster, kubeconfig


@pytest.fixture(scope="module")
def leader(plane):
    """It finishes no move, so that only the command does. `runtime/test_take_back.py` has moves on."""
    with running(plane[1], "--fence-settle=0") as process:
        yield process


@pytest.fixture
def shop(plane, leader):
    with contest(plane[0]) as stage:
        yield Shop(stage)


def test_rebalance_starts_the_new_pod_first_and_edits_no_workload(shop):
    shop.fill()
    generations = ("get", "deployments,replicasets", "-o=jsonpath={.items[*].metadata.generation}")
    before, foreseen = shop.kubectl(*generations), shop.rebalance("--dry-run")
    assert shop.is_as_before()
    with History(shop.cluster.kubeconfig, shop.stage.namespace, pods=True) as history:
        assert shop.rebalance() == foreseen | {"dryRun": False}
    assert fewest_replicas(history, "reports", 4) == 1
    assert (len(foreseen["moves"]), len(shop.stage.evicted)) == (1, 1)
    assert shop.kubectl(*generations) == before
    assert shop.events("deployment", "reports") == [("Normal", "MovingPod")]
    ((old,), (new,)) = shop.stage.evicted, shop.pods()
    told = shop.kubectl("get", "events", f"--field-selector=involvedObject.uid={new},reason=ReplacesPod")
    assert f"replaces pod {old} by this pod, because" in told
    assert not shop.rebalance()["moves"]


def test_scale_up_just_after_rebalance_does_not_mix_the_device_again(shop):
    shop.serve("Deployment", "chat", 3, annotations={"sharingaffinity.dev/do-not-move": "true"})
    shop.serve("Deployment", "reports", 1)
    shop.stage.declare(TIER)
    shop.kubectl("wait", "--for=condition=Ready", f"sad/{shop.stage.driver}", "--timeout=1m")
    assert shop.rebalance()["mixedDevices"] == {"before": 1, "after": 0}
    shop.kubectl("scale", "deployment/reports", "--replicas=9")

    def waiting():
        names = (pod["metadata"]["name"] for pod in shop.pods().values() if "nodeName" not in pod["spec"])
        return [name for name in names if shop.stage.condition_of(name)]

    eventually("two full GPUs", lambda: sum(map(is_available, shop.pods().values())) >= 8)
    eventually("the refusal of the ninth pod", waiting)
    assert shop.rebalance("--dry-run")["mixedDevices"]["before"] == 0


def test_pod_of_the_same_tier_makes_room_for_a_pod_that_needs_its_node(shop):
    def start(name, replicas, node=None):
        pod = {"nodeSelector": {"kubernetes.io/hostname": node}} if node else {}
        made = apps.workload("Deployment", name, "gpu", pod, replicas=replicas)
        made["spec"]["template"]["metadata"]["labels"][LABEL] = "reports"
        shop.apply(made)
        eventually(name, lambda: sum(map(is_available, shop.pods(name).values())) == replicas)

    shop.serve("Deployment", "chat", 3, annotations={"sharingaffinity.dev/do-not-move": "true"})
    (home,) = {pod["spec"]["nodeName"] for pod in shop.pods("chat").values()}
    start("tied", 1, home)
    start("reports", 8)
    shop.stage.publish(other := shop.stage.node("m"), ["gpu0"], slots=4, extractors=None, fenced=False)
    start("beside", 1, other)
    shop.adopt()
    answer = shop.rebalance()
    assert [move["name"].partition("-")[0] for move in answer["moves"]] == ["reports", "tied"]
    assert answer["mixedDevices"] == {"before": 1, "after": 0}


def test_tier_moves_together_so_that_a_pod_can_leave_a_mixed_device(shop):
    shop.serve("Deployment", "chat", 3, annotations={"sharingaffinity.dev/do-not-move": "true"})
    for name, tier, replicas in (
        ("reports", "reports", 1),
        ("a", "chat", 2),
        ("gap", "chat", 2),
        ("b", "chat", 2),
    ):
        made = apps.workload("Deployment", name, "gpu", {}, replicas=replicas)
        made["spec"]["template"]["metadata"]["labels"][LABEL] = tier
        shop.apply(made)
        eventually(name, lambda name=name, n=replicas: sum(map(is_available, shop.pods(name).values())) == n)
    shop.kubectl("delete", "deployment", "gap", "--cascade=foreground")
    shop.adopt()
    answer = shop.rebalance()
    assert [move["name"].partition("-")[0] for move in answer["moves"]][:3] == ["a", "a", "reports"]
    assert answer["mixedDevices"] == {"before": 1, "after": 0}


def test_move_is_undone_when_the_new_pod_never_becomes_ready(shop):
    shop.fill()
    shop.stage.starting = False
    answer = shop.rebalance("--timeout=1s")
    assert ([one["name"] for one in answer["failed"]], answer["moves"]) == (["reports"], [])
    assert shop.is_as_before()
    assert ("Warning", "MoveFailed") in shop.events("deployment", "reports")


@pytest.mark.long
def test_move_is_undone_when_admission_refuses_the_new_pod(shop):
    shop.fill()
    shop.kubectl("label", "namespace", shop.stage.namespace, "pod-security.kubernetes.io/enforce=restricted")
    (failed,) = shop.rebalance()["failed"]
    assert ("cannot be created" in failed["reason"], "PodSecurity" in failed["reason"]) == (True, True)
    assert shop.is_as_before()


def test_move_is_undone_when_the_kubelet_refuses_the_new_pod(shop):
    shop.fill()
    shop.stage.starting = False
    process = shop.start()
    shop.until_bound(2)
    (new,) = (pod["metadata"]["name"] for uid, pod in shop.pods().items() if uid not in shop.before)
    shop.kubectl("patch", "pod", new, "--subresource=status", '--patch={"status": {"phase": "Failed"}}')
    code, text = outcome_of(process)
    assert (code, f"{new} has ended as Failed" in text, shop.stage.evicted) == (1, True, set()), text
    shop.stage.starting = True
    assert len(shop.rebalance()["moves"]) == 1


def start_without_probe(shop):
    """Begin the move of a pod that is ready as soon as it runs. Returns the command, and the new pod."""
    shop.fill(pod={"containers": [{"name": "main", "image": "none"}]})
    shop.stage.starting = False
    process = shop.start()
    shop.until_bound(2)
    (new,) = (pod for uid, pod in shop.pods().items() if uid not in shop.before)
    return process, shop.stage.path("pod", new["metadata"]["name"], "status")


@pytest.mark.parametrize("restarts", [0, 1])
def test_pod_without_a_probe_ends_when_its_replacement_has_run_for_a_minute(shop, restarts):
    def report(seconds_ago, restarts):
        ready = {
            "type": "Ready",
            "status": "True",
            "lastTransitionTime": format_time(time.time() - seconds_ago),
        }
        containers = [{"name": "main", "restartCount": restarts}]
        status = {"phase": "Running", "conditions": [ready], "containerStatuses": containers}
        shop.cluster.request("PATCH", path, {"status": status}, content_type=STRATEGIC_PATCH)

    process, path = start_without_probe(shop)
    report(0, 0)
    shop.stage.until_later_turn()
    report(62, restarts)
    code, text = outcome_of(process)
    assert (code, "has restarted" in text) == (restarts, bool(restarts)), text
    assert (len(shop.stage.evicted), shop.is_as_before()) == (1 - restarts, bool(restarts))


def test_doctor_reports_an_interrupted_move_and_two_parallel_runs_finish_it(shop):
    shop.fill()
    shop.interrupt()
    assert "is not finished" in command(shop.cluster.kubeconfig, "doctor").stdout
    with History(shop.cluster.kubeconfig, shop.stage.namespace, pods=True) as history:
        with ThreadPoolExecutor() as pool:
            runs = [pool.submit(shop.rebalance) for _ in range(2)]
            shop.stage.starting = True
        assert [run.result()["mixedDevices"]["after"] for run in runs] == [0, 0]
    assert fewest_replicas(history, "reports", 5) == 1
    assert len(shop.pods().keys() - shop.before) == len(shop.pods()) == 1


def test_rebalance_counts_a_resumed_move_in_its_result(shop):
    shop.fill()
    shop.interrupt()
    assert any(
        "a move of its workload is open" in pod["reason"] for pod in shop.rebalance("--dry-run")["stays"]
    )
    shop.stage.starting = True
    answer = shop.rebalance()
    assert (len(answer["moves"]), answer["mixedDevices"]) == (1, {"before": 1, "after": 0})


def test_resumed_run_names_each_replacement_once_and_only_a_true_total(shop):
    shop.fill(replicas=3, spec=TWO_AT_ONCE)
    shop.stage.starting = False
    killed = shop.start()
    shop.until_bound(5)
    killed.kill()
    outcome_of(killed)
    shop.stage.starting = True
    _, text = outcome_of(shop.start())
    new, counts = zip(*REPLACED.findall(text), strict=True)
    assert counts == ("resumed", "resumed", "3 of 3"), text
    assert sorted(new) == sorted(pod["metadata"]["name"] for pod in shop.pods().values())


def test_move_fails_when_the_old_pod_ends_before_the_new_pod_is_ready(shop):
    shop.fill()
    shop.stage.starting = False
    process = shop.start("--timeout=4s")
    shop.until_bound(2)
    shop.kubectl("delete", "pods", "--selector=sharingaffinity.dev/moving")
    assert (process.wait(60), "was not available" in process.stdout.read()) == (1, True)
    process.stdout.close()


def test_pod_released_from_its_replica_set_is_deleted_with_its_deployment(shop):
    shop.fill()
    shop.interrupt()
    shop.kubectl("delete", "deployment/reports")
    eventually("both pods to end", lambda: not shop.pods())


def test_a_move_is_undone_if_its_deployment_was_scaled_down(shop):
    shop.fill()
    shop.interrupt()
    shop.kubectl("scale", "deployment/reports", "--replicas=0")
    shop.rebalance()
    eventually("both pods to end", lambda: not shop.pods())


def test_stateful_set_pod_moves_only_with_allow_downtime(shop):
    shop.fill("StatefulSet", "Spread")
    assert any("--allow-downtime" in pod["reason"] for pod in shop.rebalance()["stays"])
    assert not shop.stage.evicted
    done = command(shop.kubeconfig, "rebalance", "--driver", shop.stage.driver, "--allow-downtime")
    assert (done.returncode, "Mixed devices: 1, then 0." in done.stdout) == (0, True), done.stderr
    assert shop.stage.evicted == {"reports-0"}
    pod = f"pod {shop.stage.namespace}/reports-0"
    assert [line for line in done.stderr.splitlines() if " will be down" in line or "evicted" in line] == [
        f"{pod} will be down: only a Deployment can start the new pod first",
        f"evicted {pod}",
    ]


@pytest.mark.parametrize("resource", ["pods", "count/resourceclaims.resource.k8s.io"])
def test_pod_moves_only_with_allow_downtime_when_the_quota_is_full(shop, resource):
    shop.fill()
    shop.kubectl("create", "quota", "full", f"--hard={resource}=4")
    eventually("the quota", lambda: "4" in shop.kubectl("get", "quota/full", "-o=jsonpath={.status.used}"))
    assert any("ResourceQuota" in pod["reason"] for pod in shop.rebalance()["stays"])
    assert shop.is_as_before()
    (move,) = shop.rebalance("--allow-downtime")["moves"]
    assert move["downtime"]


def test_a_quota_with_room_for_one_pod_lets_pods_move_one_after_the_other(shop):
    shop.fill(replicas=2, spec=TWO_AT_ONCE)
    shop.kubectl("create", "quota", "full", "--hard=pods=5")
    eventually("the quota", lambda: "4" in shop.kubectl("get", "quota/full", "-o=jsonpath={.status.used}"))
    answer = shop.rebalance("--allow-downtime")
    assert ([move["downtime"] for move in answer["moves"]], answer["failed"]) == ([False, False], [])


def test_move_is_undone_without_failure_when_the_new_pod_keeps_a_scheduling_gate(shop):
    shop.fill()
    gates = [{"name": "example.com/queue"}]
    with changing_pods(shop.cluster, shop.stage.namespace, "schedulingGates", gates):
        answer = shop.rebalance()
    assert any("scheduling gate example.com/queue" in pod["reason"] for pod in answer["stays"])
    assert (shop.is_as_before(), answer["failed"]) == (True, [])


@pytest.mark.parametrize(("surge", "unavailable", "at_once"), [("100%", 0, 1), (2, 3, 2), ("100%", 3, 3)])
def test_up_to_max_surge_and_max_unavailable_pods_move_at_once(shop, surge, unavailable, at_once):
    rolling = {"maxSurge": surge, "maxUnavailable": unavailable}
    shop.fill(replicas=3, spec={"strategy": {"rollingUpdate": rolling}})
    shop.kubectl("create", "pdb", "reports", "--selector=app=reports", "--max-unavailable=1")
    eventually("the budget", lambda: shop.kubectl("get", "pdb", "-o=jsonpath={..disruptionsAllowed}") == "1")
    shop.stage.starting = False
    with (
        History(shop.cluster.kubeconfig, shop.stage.namespace, pods=True) as history,
        ThreadPoolExecutor() as pool,
    ):
        run = pool.submit(shop.rebalance)
        shop.until_bound(3 + at_once)
        assert len(shop.pods()) == 3 + at_once
        shop.stage.starting = True
        assert len(run.result()["moves"]) == 3
    assert fewest_replicas(history, "reports", 4) == 3
    assert "UnmanagedPods" not in shop.kubectl("get", "events")


def test_replacement_goes_to_the_zone_that_keeps_its_topology_spread(shop):
    """kube-scheduler counts the old pod, so by itself it would put the new one into the other zone."""
    stage = shop.stage
    shop.kubectl("cordon", f"n-{stage.tag}")
    for name, gpus in (("a", ["gpu0"]), ("b", ["gpu0", "gpu1"]), ("a2", ["gpu0"])):
        stage.publish(stage.node(name, labels={ZONE: name[0]}), gpus, slots=4, extractors=None, fenced=False)
    shop.kubectl("cordon", f"a2-{stage.tag}")
    pinned = {"sharingaffinity.dev/do-not-move": "true"}
    shop.serve("Deployment", "chat", 2, pod={"nodeSelector": {ZONE: "a"}}, annotations=pinned)
    shop.serve("Deployment", "reports", 2, pod=spreads("reports"))
    shop.adopt()
    (stays,) = (pod for pod in shop.rebalance()["stays"] if pod["name"].startswith("reports"))
    assert stays["reason"] == "all replicas would be on one node"
    shop.kubectl("uncordon", f"a2-{stage.tag}")
    assert shop.rebalance()["mixedDevices"]["after"] == 0
    assert sorted(pod["spec"]["nodeName"].partition("-")[0] for pod in shop.pods().values()) == ["a2", "b"]


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_rebalance_undoes_unfinished_moves_on_a_signal(shop, number):
    shop.fill()
    assert shop.interrupt(number) == 130
    eventually("the new pod to end", shop.is_as_before)


def test_an_undo_leaves_no_deletion_cost_on_a_new_pod_that_stays(shop):
    shop.fill()
    shop.stage.starting = False
    process = shop.start()
    shop.until_bound(2)
    shop.kubectl("scale", "deployment/reports", "--replicas=2")
    shop.until_bound(3)
    process.terminate()
    with process.stdout:
        process.wait(60)
    eventually("a new pod to end", lambda: len(shop.pods()) == 2)
    assert "pod-deletion-cost" not in json.dumps(
        [pod["metadata"].get("annotations") for pod in shop.pods().values()]
    )


def test_killed_rebalance_causes_a_warning_event_and_no_other_controller_adopts_the_pod(shop):
    shop.fill()
    pod = {"nodeSelector": {"pool": "none"}, "containers": [{"name": "main", "image": "none"}]}
    spec = {
        "selector": {"matchLabels": {"app": "reports"}},
        "template": {"metadata": {"labels": {"app": "reports"}}, "spec": pod},
    }
    shop.stage.create("apps/v1", "daemonsets", "would-adopt", spec=spec)
    shop.interrupt()
    shop.stage.starting = True
    shop.kubectl("drain", f"n-{shop.stage.tag}", "--dry-run=server")
    eventually(
        "the warning", lambda: ("Warning", "MoveUnfinished") in shop.events("deployment", "reports"), 120
    )
    assert shop.before < shop.pods().keys()
    shop.kubectl("delete", "daemonset/would-adopt")


def test_two_runs_that_start_together_finish_all_moves_and_give_up_none(shop):
    shop.fill(replicas=3)
    with History(shop.cluster.kubeconfig, shop.stage.namespace, pods=True) as history:
        codes, texts = zip(*map(outcome_of, [shop.start(), shop.start()]), strict=True)
    text = "".join(texts)
    assert (codes, "giving up" in text, len(REPLACED.findall(text))) == ((0, 0), False, 3), text
    assert (len(shop.stage.evicted), fewest_replicas(history, "reports", 4)) == (3, 3)
    assert shop.before.isdisjoint(shop.pods())


@pytest.mark.parametrize("pod_hash", ["not a label!", "5c8"])
def test_invalid_move_annotation_on_one_pod_stops_no_other_move(shop, pod_hash):
    shop.fill()
    move = {"version": 1, "replicaSet": f"x-{pod_hash}", "replicaSetUID": "u", "templateHash": pod_hash}
    metadata = {"name": "bad", "labels": {"sharingaffinity.dev/moving": "true"}}
    metadata["annotations"] = {
        "sharingaffinity.dev/move": json.dumps(move | {"node": "n", "deadline": 2**40})
    }
    shop.stage.create(
        "v1", "pods", "bad", metadata=metadata, spec={"containers": [{"name": "a", "image": "a"}]}
    )
    assert shop.rebalance()["mixedDevices"] == {"before": 1, "after": 0}


def test_a_move_of_version_0_7_is_undone_and_made_again(shop):
    shop.fill()
    shop.interrupt()
    (old,) = (shop.pods()[uid]["metadata"] for uid in shop.before)
    move = json.loads(old["annotations"]["sharingaffinity.dev/move"])
    del move["node"], move["devices"], move["deadline"], old["ownerReferences"][0]["controller"]
    patch = {
        "annotations": {"sharingaffinity.dev/move": json.dumps(move)},
        "ownerReferences": old["ownerReferences"],
    }
    shop.kubectl("patch", "pod", old["name"], "--type=merge", f"--patch={json.dumps({'metadata': patch})}")
    shop.stage.starting = True
    answer = shop.rebalance()
    assert (len(answer["moves"]), answer["failed"], len(shop.pods())) == (1, [], 1)


def test_pod_moves_although_a_label_from_its_template_was_changed(shop):
    shop.fill(labels={"app": "reports", "role": "standby"})
    shop.kubectl("label", "pods", "--selector=app=reports", "--overwrite", "role=leader")
    assert len(shop.rebalance()["moves"]) == 1


def test_new_pod_is_not_bound_before_the_old_one_ends_when_max_surge_is_zero(shop):
    shop.fill(spec={"strategy": {"rollingUpdate": {"maxSurge": 0}}})
    shop.stage.ending = False
    with ThreadPoolExecutor() as pool:
        run = pool.submit(shop.rebalance, "--allow-downtime")
        eventually("the new pod", lambda: len(shop.pods()) == 2)
        shop.stage.until_later_turn()
        assert [uid for uid, pod in shop.pods().items() if "nodeName" in pod["spec"]] == [*shop.before]
        shop.stage.ending = True
        assert run.result()["mixedDevices"]["after"] == 0


@pytest.mark.parametrize("flags", [["--max-moves=1"], []])
def test_rebalance_stops_evicting_when_an_evicted_workload_does_not_recover(shop, flags):
    for name in ("first", "second", "third", "fourth"):
        shop.serve("StatefulSet", name, 1)
    shop.stage.publish(shop.stage.node("m"), ["gpu0", "gpu1"], slots=4, extractors=None, fenced=False)
    shop.adopt()
    shop.stage.starting = False
    answer = shop.rebalance("--allow-downtime", "--timeout=2s", *flags)
    assert (len(shop.stage.evicted), len(answer["failed"])) == (1, 1)


def test_a_move_that_fails_counts_for_max_moves(shop):
    for name in ("first", "second", "third"):
        shop.serve("Deployment", name, 1)
    shop.adopt()
    shop.stage.starting = False
    assert len(shop.rebalance("--max-moves=1", "--timeout=1s")["failed"]) == 1


def test_dry_run_of_rebalance_needs_no_write_permission(shop):
    shop.fill()
    shop.kubeconfig = shop.stage.caller("reader", role="sharing-affinity-admin")
    assert shop.rebalance("--dry-run")["moves"]
    done = command(shop.kubeconfig, "rebalance")
    assert (done.returncode, "bind ClusterRole sharing-affinity-rebalance" in done.stderr) == (3, True)
    assert shop.is_as_before()


def test_cleanup_undoes_a_move_even_if_the_new_pod_is_ready(shop, leader):
    """It stops the operator of the module, so it comes last."""
    shop.fill()
    shop.interrupt()
    shop.stage.starting = True
    eventually("the new pod", lambda: all(map(is_available, shop.pods().values())))
    leader.stop()
    assert "warning: no operator" in command(shop.kubeconfig, "rebalance", "--dry-run").stderr
    assert "give it back" in command(shop.cluster.kubeconfig, "cleanup", "--yes").stdout
    eventually("the new pod to end", shop.is_as_before)
