"""With Spread and --move-pods, pods move together for a waiting pod, and no workload lacks a replica."""

import json
import signal
import threading
from contextlib import contextmanager

import pytest
from harness.builders import apps
from harness.builders.running import LABEL, TIER
from harness.control_plane.admission import refusing_to_evict
from harness.control_plane.faults import FaultProxy, Rule
from harness.control_plane.operator import command, eventually, running
from harness.control_plane.priorities import cluster_with_priorities, contest
from harness.control_plane.shop import Shop, outcome_of
from harness.later_tiers.kubelets import CRASH_LOOP
from harness.real_controllers.progress import is_available
from harness.real_controllers.record import name_of

from e2e.api import STRATEGIC_PATCH, ApiClient
from e2e.errors import ApiError
from e2e.product import allow_moves

pytestmark = pytest.mark.integration
FLAGS = ("--fence-settle=0", "--cool-down=1", "--move-pods")
MOVING = "sharingaffinity.dev/moving"
HOSTNAME = "kubernetes.io/hostname"
MERGE = "application/merge-patch+json"


@pytest.fixture(scope="module")
def plane():
    with cluster_with_priorities("resourcequota", may_end_pods=False) as (cluster, kubeconfig):
        allow_moves(cluster)
        yield cluster, kubeconfig


@pytest.fixture
def shop(plane):
    with contest(plane[0]) as stage:
        yield Shop(stage)


def spread_out(shop, replicas=3, **fields):
    """Give each of the three GPUs a replica of `chat`."""
    shop.stage.declare(TIER, allocationPolicy="Spread")
    shop.kubectl("wait", "--for=condition=Ready", f"sad/{shop.stage.driver}", "--timeout=1m")
    shop.serve("Deployment", "chat", replicas, **fields)


def ask_for_a_gpu(shop, replicas=1):
    made = apps.workload("Deployment", "reports", "gpu", {}, replicas=replicas)
    made["spec"]["template"]["metadata"]["labels"][LABEL] = "reports"
    shop.apply(made)


def available(shop, app):
    return sum(map(is_available, shop.pods(app).values()))


def released(shop):
    return [pod for pod in shop.pods("chat").values() if MOVING in pod["metadata"]["labels"]]


def message(shop):
    (pod,) = shop.pods().values()
    return (shop.stage.condition_of(pod["metadata"]["name"]) or {})["message"]


@contextmanager
def never_fewer(shop, replicas):
    counts, stop = [], threading.Event()

    def count():
        while not stop.wait(0.05):
            counts.append(available(shop, "chat"))

    thread = threading.Thread(target=count)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    assert min(counts) == replicas


def hold_up_a_move(shop):
    shop.stage.starting = False
    ask_for_a_gpu(shop)
    eventually(
        "the replacement", lambda: sum("nodeName" in p["spec"] for p in shop.pods("chat").values()) == 4
    )


def loading(shop, app="chat"):
    return [pod for pod in shop.pods(app).values() if "nodeName" in pod["spec"] and not is_available(pod)]


def failures(shop, app="chat"):
    return " ".join(event["note"] for event in shop.stage.events(app, "MoveFailed"))


def test_later_tier_gets_gpus_while_the_first_keeps_all_replicas(plane, shop):
    with running(plane[1], *FLAGS) as operator:
        spread_out(shop)
        before = set(shop.pods("chat"))
        with never_fewer(shop, 3):
            ask_for_a_gpu(shop, 5)
            eventually("the later tier", lambda: available(shop, "reports") == 5, process=operator)
        assert len(before - set(shop.pods("chat"))) == operator.metric("moved_pods_total") == 2
        eventually("the freed GPUs", lambda: operator.metric("repacked_devices_total") == 2)
        assert shop.events("deployment", "chat") == [("Normal", "MovingPod")] * 2
        assert not released(shop)
        assert len(shop.stage.evicted) == 2
        eventually("the Events of the new pods", lambda: len(shop.stage.events(reason="ReplacesPod")) == 2)
        told = shop.stage.events(reason="ReplacesPod")
        assert {one["regarding"]["uid"] for one in told} == set(shop.pods("chat")) - before
        assert {one["note"].split()[4].rstrip(",") for one in told} == shop.stage.evicted


def test_operator_that_has_read_no_deployment_yet_moves_pods_with_its_first_plan(plane, shop):
    with running(plane[1], *FLAGS):
        spread_out(shop)
    with running(plane[1], *FLAGS) as operator, never_fewer(shop, 3):
        ask_for_a_gpu(shop)
        eventually("the later tier", lambda: available(shop, "reports") == 1, process=operator)
        assert "cannot be moved" not in operator.log


def test_move_is_not_given_up_because_of_one_other_write_to_its_pod(plane, shop, tmp_path):
    conflict = Rule("PATCH", "/pods/", lambda body: MOVING in str(body), times=1, answer=(409, "Conflict"))
    with (
        FaultProxy(plane[0].kubeconfig) as proxy,
        running(proxy.kubeconfig(plane[1], tmp_path / "kubeconfig"), *FLAGS) as operator,
    ):
        spread_out(shop)
        proxy.add(conflict)
        ask_for_a_gpu(shop)
        eventually("the later tier", lambda: available(shop, "reports") == 1, process=operator)
        assert conflict.hits == 1
        assert "move given up" not in operator.log


def test_pod_that_needs_one_node_gets_the_share_of_a_pod_of_its_tier_that_can_leave(plane, shop):
    def start(name, node):
        made = apps.workload("Deployment", name, "gpu", {"nodeSelector": {HOSTNAME: node}}, replicas=1)
        made["spec"]["template"]["metadata"]["labels"][LABEL] = "chat"
        shop.apply(made)
        eventually(name, lambda: available(shop, name) == 1)

    with running(plane[1], *FLAGS) as operator:
        spread_out(shop, 12)
        (full,) = {pod["spec"]["nodeName"] for pod in shop.pods("chat").values()}
        shop.stage.publish(other := shop.stage.node("m"), ["gpu0"], slots=4, extractors=None, fenced=False)
        start("beside", other)
        with never_fewer(shop, 12):
            start("tied", full)
        assert operator.metric("moved_pods_total") == 1


def test_tier_moves_together_so_that_a_pod_can_leave_the_node_that_another_pod_needs(plane, shop):
    def start(name, tier, replicas, selector):
        made = apps.workload("Deployment", name, "gpu", {"nodeSelector": selector}, replicas=replicas)
        made["spec"]["template"]["metadata"]["labels"][LABEL] = tier
        shop.apply(made)
        eventually(name, lambda: available(shop, name) == replicas)

    with running(plane[1], *FLAGS) as operator:
        spread_out(shop, 12)
        (full,) = {pod["spec"]["nodeName"] for pod in shop.pods("chat").values()}
        other = shop.stage.node("m")
        shop.stage.publish(other, ["gpu0", "gpu1"], slots=4, extractors=None, fenced=False)
        start("reports", "reports", 2, {HOSTNAME: other})
        with never_fewer(shop, 12):
            start("tied", "chat", 1, {HOSTNAME: full})
        assert operator.metric("moved_pods_total") == 2


def test_new_leader_finishes_the_open_move_and_moves_no_further_pod(plane, shop):
    with running(plane[1], *FLAGS):
        spread_out(shop)
        before = set(shop.pods("chat"))
        hold_up_a_move(shop)
        eventually("the message", lambda: "is moving other pods" in message(shop))
        explained = command(
            shop.cluster.kubeconfig, "explain", "deployment/reports", "-n", shop.stage.namespace
        )
        assert released(shop)[0]["metadata"]["name"] in " ".join(explained.stdout.split())
    with running(plane[1], *FLAGS), never_fewer(shop, 3):
        shop.stage.starting = True
        eventually("the later tier", lambda: available(shop, "reports") == 1)
    assert len(before - set(shop.pods("chat"))) == 1


def test_move_whose_new_pod_never_gets_ready_is_undone_and_not_repeated(plane, shop):
    with running(plane[1], *FLAGS) as operator:
        spread_out(shop)
        before = set(shop.pods("chat"))
        with never_fewer(shop, 3):
            hold_up_a_move(shop)
            (old,) = released(shop)
            overdue = json.loads(old["metadata"]["annotations"]["sharingaffinity.dev/move"]) | {"deadline": 1}
            name = old["metadata"]["name"]
            shop.kubectl(
                "annotate", "--overwrite", "pod", name, f"sharingaffinity.dev/move={json.dumps(overdue)}"
            )
            eventually("the undo", lambda: set(shop.pods("chat")) == before and not released(shop))
            eventually("the end of the moves", lambda: "is moving other pods" not in message(shop))
        assert operator.said('"event": "moving"') == 1
        eventually("the Event", lambda: ("Warning", "MoveFailed") in shop.events("deployment", "chat"))


def test_scale_down_during_a_move_only_delays_the_later_tier(plane, shop):
    with running(plane[1], *FLAGS):
        spread_out(shop, 6, spec={"strategy": {"rollingUpdate": {"maxSurge": 1}}})
        shop.stage.starting = False
        ask_for_a_gpu(shop)
        eventually("the move", lambda: released(shop) and len(shop.pods("chat")) == 7)
        shop.kubectl("scale", "deployment/chat", "--replicas=5")
        eventually("the undo", lambda: not released(shop))
        shop.stage.starting = True
        eventually("the later tier", lambda: available(shop, "reports") == 1)
        assert available(shop, "chat") == 5


def test_old_pod_of_a_move_stays_while_a_budget_allows_no_eviction(plane, shop):
    with running(plane[1], *FLAGS) as operator:
        spread_out(shop)
        hold_up_a_move(shop)
        shop.kubectl("create", "pdb", "chat", "--selector=app=chat", "--min-available=4")
        shop.stage.starting = True
        eventually("the new pod", lambda: available(shop, "chat") == 4)
        eventually("the Event", lambda: ("Warning", "MoveUnfinished") in shop.events("deployment", "chat"))
        assert operator.metric("moved_pods_total") == 0
        shop.kubectl("delete", "pdb", "chat")
        eventually("the later tier", lambda: available(shop, "reports") == 1)


def test_budget_that_wants_all_replicas_lets_a_pod_move(plane, shop):
    with running(plane[1], *FLAGS):
        spread_out(shop)
        shop.kubectl("create", "pdb", "chat", "--selector=app=chat", "--min-available=3")
        eventually("the budget", lambda: shop.kubectl("get", "pdb", "-o=jsonpath={..currentHealthy}") == "3")
        with never_fewer(shop, 3):
            ask_for_a_gpu(shop)
            eventually("the later tier", lambda: available(shop, "reports") == 1)
        assert (len(shop.stage.evicted), failures(shop)) == (1, "")


def start_three_teams(shop):
    """Give each GPU the pod of another Deployment of one tier."""
    spread_out(shop, 1)
    for name in ("second", "third"):
        made = apps.workload("Deployment", name, "gpu", {}, replicas=1)
        made["spec"]["template"]["metadata"]["labels"][LABEL] = "chat"
        shop.apply(made)
        eventually(name, lambda name=name: available(shop, name) == 1)
    return "chat", "second", "third"


def test_crash_loop_undoes_a_move_and_another_workload_moves(plane, shop):
    with running(plane[1], *FLAGS):
        teams = start_three_teams(shop)
        shop.stage.starting = False
        ask_for_a_gpu(shop)
        eventually("a replacement", lambda: any(loading(shop, team) for team in teams))
        ((team, new),) = ((team, pod) for team in teams for pod in loading(shop, team))
        before = shop.pods(team).keys() - {new["metadata"]["uid"]}
        path = shop.stage.path("pod", name_of(new), "status")
        shop.cluster.request("PATCH", path, {"status": CRASH_LOOP}, content_type=STRATEGIC_PATCH)
        shop.stage.starting = True
        eventually("the later tier", lambda: available(shop, "reports") == 1)
        assert shop.pods(team).keys() == before
        assert f"{name_of(new)} is in CrashLoopBackOff" in failures(shop, team)


def test_opt_out_during_a_move_keeps_the_pod(plane, shop):
    with running(plane[1], *FLAGS):
        spread_out(shop)
        hold_up_a_move(shop)
        (old,) = released(shop)
        with pytest.raises(ApiError, match="may delete no pod"):
            ApiClient(plane[1]).request("DELETE", shop.stage.path("pod", name_of(old)))
        shop.kubectl("annotate", "pod", name_of(old), "karpenter.sh/do-not-disrupt=true")
        shop.stage.starting = True
        eventually("the Event", lambda: "now forbids the move" in failures(shop))
        eventually("the undo", lambda: name_of(old) not in map(name_of, released(shop)))
        assert is_available(shop.stage.get_pod(name_of(old)))


def test_guard_on_evictions_stops_a_move_before_any_pod_starts(plane, shop):
    with running(plane[1], *FLAGS) as operator:
        spread_out(shop)
        with refusing_to_evict(shop.stage, name_of(next(iter(shop.pods("chat").values()))), all_pods=True):
            ask_for_a_gpu(shop)
            eventually("the Event", lambda: "protected from a dry run" in failures(shop))
            assert not operator.said('"event": "moving"')


@pytest.mark.parametrize("obstacle", ["devices", pytest.param("quota", marks=pytest.mark.long)])
def test_scale_up_that_needs_the_room_of_an_old_pod_undoes_its_move(plane, shop, obstacle):
    replicas = 9 if obstacle == "devices" else 4
    with running(plane[1], *FLAGS):
        spread_out(shop)
        hold_up_a_move(shop)
        if obstacle == "quota":
            shop.kubectl("create", "quota", "full", "--hard=pods=5")
            eventually("the quota", lambda: shop.kubectl("get", "quota", "-o=jsonpath={..used.pods}") == "5")
        shop.kubectl("scale", "deployment/chat", f"--replicas={replicas}")
        eventually("the undo", lambda: not released(shop))
        eventually("all replicas", lambda: available(shop, "chat") + len(loading(shop)) == replicas)


@pytest.mark.long
def test_move_of_an_orphaned_pod_is_finished(plane, shop):
    with running(plane[1], *FLAGS):
        spread_out(shop)
        hold_up_a_move(shop)
        shop.kubectl("delete", "deployment/chat", "--cascade=orphan")
        shop.stage.starting = True
        eventually("the later tier", lambda: available(shop, "reports") == 1)
        assert (available(shop, "chat"), released(shop)) == (3, [])
        shop.kubectl("delete", "replicasets", "--selector=app=chat")


def test_leader_finishes_the_move_of_a_killed_rebalance(plane, shop):
    with running(plane[1], *FLAGS):
        shop.fill()
        shop.interrupt(signal.SIGKILL)
        shop.stage.starting = True
        eventually("the old pod to end", lambda: shop.before.isdisjoint(shop.pods()))
        assert available(shop, "reports") == 1


def test_rebalance_neither_undoes_nor_counts_a_move_of_the_operator(plane, shop):
    with running(plane[1], *FLAGS) as operator:
        spread_out(shop)
        hold_up_a_move(shop)
        (old,) = (pod["metadata"]["name"] for pod in released(shop))
        hasty, interrupted = shop.start("--timeout=0.1s"), shop.start()
        for process in (hasty, interrupted):
            assert any(old in line for line in process.stdout)
        interrupted.send_signal(signal.SIGINT)
        code, text = outcome_of(interrupted)
        assert (code, [pod["metadata"]["name"] for pod in released(shop)]) == (130, [old]), text
        shop.stage.starting = True
        code, text = outcome_of(hasty)
        assert (code, "0 moves." in text) == (0, True), text
        assert operator.metric("moved_pods_total") == 1


@pytest.mark.long
def test_rebalance_takes_no_move_over_while_the_operator_begins_further_ones(plane, shop, tmp_path):
    with (
        FaultProxy(plane[0].kubeconfig) as proxy,
        running(proxy.kubeconfig(plane[1], tmp_path / "kubeconfig"), *FLAGS) as operator,
    ):
        gpus = [f"gpu{number}" for number in range(9)]
        shop.stage.publish(shop.stage.node("m"), gpus, slots=4, extractors=None, fenced=False)
        spread_out(shop, 1)
        for number in range(11):
            made = apps.workload("Deployment", f"chat{number}", "gpu", {}, replicas=1)
            made["spec"]["template"]["metadata"]["labels"][LABEL] = "chat"
            shop.apply(made)
        eventually("all pods", lambda: all(available(shop, f"chat{number}") for number in range(11)))
        proxy.add(Rule("PATCH", "/pods/", lambda body: MOVING in str(body), delay=0.5))
        ask_for_a_gpu(shop, 36)
        eventually("several moves", lambda: operator.said('"event": "moving"') >= 2)
        answer = shop.rebalance("--max-moves=0")
        assert (answer["moves"], answer["failed"]) == ([], [])
        assert operator.metric("moved_pods_total") >= 2


@pytest.mark.parametrize(
    ("flags", "spec"), [(["--move-pods=false"], {}), ([], {"strategy": {"type": "Recreate"}})]
)
def test_pods_that_cannot_move_leave_the_last_gpu_idle(plane, shop, flags, spec):
    with running(plane[1], *FLAGS, *flags) as operator:
        spread_out(shop, spec=spec)
        ask_for_a_gpu(shop)
        eventually("the later tier", lambda: available(shop, "reports") == 1)
        assert not operator.said('"event": "moving"')


def test_operators_token_changes_pods_only_as_a_move_needs_and_deletes_none(plane, shop):
    shop.serve("Deployment", "chat", 1)
    shop.kubectl("run", "plain", "--image=pause")
    (replica,) = (pod["metadata"]["name"] for pod in shop.pods("chat").values())
    container = shop.stage.get_pod(replica)["spec"]["containers"][0]
    token = ApiClient(plane[1])

    def refusal(method, name, body=None, subresource=""):
        path = shop.stage.path("pod", name) + f"{subresource}?dryRun=All"
        try:
            token.request(method, path, body, content_type=MERGE if method == "PATCH" else "application/json")
        except ApiError as error:
            return error.message
        return ""

    cost = {"metadata": {"annotations": {"controller.kubernetes.io/pod-deletion-cost": "1"}}}
    assert refusal("PATCH", replica, cost) == ""
    assert "pods of Deployments that have ResourceClaims" in refusal("PATCH", "plain", cost)
    assert "pods of Deployments that have ResourceClaims" in refusal("DELETE", "plain")
    assert "may delete no pod" in refusal("DELETE", replica)
    for change in (
        {"spec": {"containers": [container | {"image": "other"}]}},
        {"spec": {"activeDeadlineSeconds": 1}},
        {"metadata": {"labels": {"app": None}}},
        {"metadata": {"annotations": {"other": "value"}}},
        {"metadata": {"finalizers": ["example.com/keep"]}},
    ):
        assert "that a move needs" in refusal("PATCH", replica, change)
