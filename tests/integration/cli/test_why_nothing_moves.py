"""A waiting pod, `explain` and `capacity` say why the operator moves no pod, and promise no move then."""

from copy import copy

import pytest
from harness.builders import apps
from harness.builders.running import LABEL, TIER
from harness.control_plane.admission import refusing_to_evict
from harness.control_plane.operator import command, eventually, running
from harness.control_plane.priorities import cluster_with_priorities, contest
from harness.control_plane.shop import Shop
from harness.real_controllers.progress import is_available

from e2e.api import STRATEGIC_PATCH
from e2e.product import allow_moves
from sharing_affinity.api.findings import Cause
from sharing_affinity.engine.features.take_back.limits import IN_VAIN

pytestmark = pytest.mark.integration
FLAGS = ("--fence-settle=0", "--cool-down=1", "--move-pods")
CRASH_LOOP = {
    "name": "main",
    "image": "none",
    "imageID": "",
    "ready": False,
    "restartCount": 3,
    "state": {"waiting": {"reason": "CrashLoopBackOff"}},
}
DUMPED = (
    "sharingaffinitydrivers,devicetaintrules,deviceclasses,resourceslices,nodes,resourceclaims,"
    "resourceclaimtemplates,pods,deployments,replicasets,events"
)


@pytest.fixture(scope="module")
def plane():
    with cluster_with_priorities("job", may_end_pods=False) as (cluster, kubeconfig):
        allow_moves(cluster)
        yield cluster, kubeconfig


@pytest.fixture
def shop(plane):
    with contest(plane[0]) as stage:
        yield Shop(stage)


def spread_out(shop, replicas=3):
    """Give each GPU a replica of `chat`."""
    if replicas > 3:
        gpus = [f"gpu{number}" for number in range(replicas - 3)]
        shop.stage.publish(shop.stage.node("m"), gpus, slots=4, extractors=None, fenced=False)
    shop.stage.declare(TIER, allocationPolicy="Spread")
    shop.kubectl("wait", "--for=condition=Ready", f"sad/{shop.stage.driver}", "--timeout=1m")
    shop.serve("Deployment", "chat", replicas)


def ask(shop, kind, name, template="gpu", **spec):
    made = apps.workload(kind, name, template, **spec)
    made["spec"]["template"]["metadata"]["labels"][LABEL] = name
    shop.apply(made)


def available(shop, app):
    return sum(map(is_available, shop.pods(app).values()))


def loading(shop):
    pods = shop.pods("chat").values()
    return [pod for pod in pods if "nodeName" in pod["spec"] and pod["status"]["phase"] == "Pending"]


def pod_of(shop, app):
    return eventually("the pod", lambda: next(iter(shop.pods(app).values()), None))["metadata"]["name"]


def answers(shop, pod, *flags):
    """Return what `explain` and `capacity` tell an administrator."""
    words = ["explain", pod, "-n", shop.stage.namespace], ["capacity", "--driver", shop.stage.driver]
    found = [" ".join(command(shop.cluster.kubeconfig, *one, *flags).stdout.split()) for one in words]
    for text in found:
        assert "operator is moving" not in text
        assert "operator makes room" not in text
    return found


def set_status(shop, pod, status):
    path = shop.stage.path("pod", pod["metadata"]["name"], "status")
    shop.cluster.request("PATCH", path, {"status": status}, content_type=STRATEGIC_PATCH)


def test_failed_move_is_named_in_the_cluster_and_in_its_dump(plane, shop, tmp_path):
    with running(plane[1], *FLAGS):
        spread_out(shop)
        shop.stage.starting = False
        ask(shop, "Deployment", "reports", replicas=1)
        pod = pod_of(shop, "reports")
        new = eventually("the new pod", lambda: loading(shop))[0]
        set_status(shop, new, {"containerStatuses": [CRASH_LOOP]})
        shop.stage.told(pod, said := "a move that could free a device has failed (the new pod crashed)")
        eventually("the Event", lambda: any(said in str(one) for one in shop.stage.events(pod)))
        assert "chat" not in shop.stage.condition_of(pod)["message"]
        (dump := tmp_path / "dump.yaml").write_text(shop.cluster.kubectl("get", DUMPED, "-A", "-o=yaml"))
        for text in (*answers(shop, pod), *answers(shop, pod, "--move-pods", "-f", str(dump))):
            assert said in text
            assert "/chat has the Event MoveFailed: pod chat-" in text
            assert f"{new['metadata']['name']} is in CrashLoopBackOff" in text
            assert "--max-moves" not in text


def test_waiting_pod_learns_of_a_guard_on_evictions(plane, shop):
    with running(plane[1], *FLAGS):
        spread_out(shop)
        with refusing_to_evict(shop.stage, pod_of(shop, "chat"), all_pods=True):
            ask(shop, "Deployment", "reports", replicas=1)
            shop.stage.told(pod_of(shop, "reports"), "has failed (the eviction of the old pod was refused)")


def test_commands_do_not_wait_for_replicas_that_are_not_ready(plane, shop):
    with running(plane[1], *FLAGS):
        spread_out(shop)
        for pod in shop.pods("chat").values():
            set_status(shop, pod, {"conditions": [{"type": "Ready", "status": "False"}]})
        ask(shop, "Deployment", "reports", replicas=1)
        shop.stage.told(name := pod_of(shop, "reports"), "0/1 nodes are available")
        for text in answers(shop, name):
            assert ": it is not ready" in text
        words = "explain", "deployment/chat", "-n", shop.stage.namespace, "-o", "wide"
        assert "cannot move now: it is not ready" in " ".join(
            command(shop.cluster.kubeconfig, *words).stdout.split()
        )


def test_no_move_is_promised_while_the_operator_is_down(plane, shop):
    with running(plane[1], *FLAGS):
        spread_out(shop)
    ask(shop, "Deployment", "reports", replicas=1)
    name = pod_of(shop, "reports")
    eventually("its claim", lambda: shop.stage.get_pod(name)["status"]["resourceClaimStatuses"])
    explained, _ = answers(shop, name, "--move-pods")
    assert str(Cause.NO_LEADER()) in explained


def give_ten_gpus_to(shop, kind, **spec):
    spread_out(shop, 14)
    shop.stage.template("whole", shop.stage.claim_spec(None, slots=4))
    ask(shop, kind, "train", "whole", **spec)
    eventually("ten moves", lambda: available(shop, "train") == IN_VAIN)


@pytest.fixture
def other_team(plane, shop):
    with contest(plane[0]) as stage:
        stage.template("gpu", shop.stage.claim_spec(None))
        team = copy(shop)
        team.stage = stage
        yield team


def spread_out_again(shop, other_team):
    """Let a service of another namespace take the ten GPUs, one replica on each."""
    claims = ("get", "resourceclaims", "-o=jsonpath={..allocation.devices.results[*].device}")
    eventually("ten clean GPUs", lambda: len(shop.kubectl(*claims).split()) == 14)
    other_team.serve("Deployment", "web", IN_VAIN)


def test_job_that_has_succeeded_does_not_bar_the_next_one(plane, shop, other_team):
    with running(plane[1], *FLAGS) as operator:
        give_ten_gpus_to(shop, "Job", parallelism=IN_VAIN, completions=IN_VAIN)
        for pod in shop.pods("train").values():
            set_status(shop, pod, {"phase": "Succeeded"})
        spread_out_again(shop, other_team)
        ask(shop, "Job", "next")
        eventually("the next Job", lambda: available(shop, "next") == 1, process=operator)
        assert operator.metric("moved_pods_total") == IN_VAIN + 1


@pytest.mark.long
def test_limit_is_named_after_a_namespace_has_deleted_its_pods(plane, shop, other_team):
    with running(plane[1], *FLAGS):
        give_ten_gpus_to(shop, "Deployment", replicas=IN_VAIN)
        shop.kubectl("delete", "deployment/train")
        spread_out_again(shop, other_team)
        ask(shop, "Job", "next")
        shop.stage.told(pod := pod_of(shop, "next"), said := "no pod moves for this namespace until 20")
        for text in answers(shop, pod):
            assert said in text
            assert "sharing-affinity rebalance --max-moves=" in text


@pytest.mark.long
def test_deployment_that_returns_from_zero_gets_all_gpus_and_gives_one_back(plane, shop):
    def used():
        found = "{range ..allocation.devices.results[*]}{.pool}/{.device} {end}"
        return len(set(shop.kubectl("get", "resourceclaims", f"-o=jsonpath={found}").split()))

    with running(plane[1], *FLAGS) as operator:
        spread_out(shop, 14)
        shop.kubectl("scale", "deployment/chat", "--replicas=0")
        eventually("the end of its pods", lambda: not shop.pods("chat") and not used())
        shop.kubectl("scale", "deployment/chat", "--replicas=14")
        eventually("its pods", lambda: available(shop, "chat") == 14)
        assert used() == 14
        ask(shop, "Deployment", "reports", replicas=1)
        eventually("the later tier", lambda: available(shop, "reports") == 1, process=operator)
        assert "cannot be moved" not in str(shop.stage.events(pod_of(shop, "reports")))
