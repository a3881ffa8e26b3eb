"""The default installation ends no pod, and has no right to."""

import pytest
from harness.builders import apps
from harness.builders.running import LABEL, TIER
from harness.control_plane.operator import command, eventually, install, running
from harness.control_plane.priorities import cluster_with_priorities, contest
from harness.control_plane.shop import Shop
from harness.real_controllers.moves import is_released
from harness.real_controllers.progress import is_available

from e2e.api import ApiClient
from e2e.errors import ApiError
from e2e.product import allow_moves

pytestmark = pytest.mark.integration
FLAGS = ("--fence-settle=0", "--cool-down=1")
COST = "controller.kubernetes.io/pod-deletion-cost"


@pytest.fixture(scope="module")
def plane():
    with cluster_with_priorities(may_end_pods=False) as made:
        yield made


@pytest.fixture
def shop(plane):
    with contest(plane[0]) as stage:
        yield Shop(stage)


def test_operators_token_can_neither_change_nor_delete_nor_evict_a_pod(plane, shop):
    shop.serve("Deployment", "chat", 1)
    (pod,) = shop.pods("chat").values()
    name, token = pod["metadata"]["name"], ApiClient(plane[1])
    path = shop.stage.path("pod", name)
    cost = {"metadata": {"annotations": {COST: "1"}}}
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
    for verb, method, address, body in (
        ("patch", "PATCH", path, cost),
        ("update", "PUT", path, pod),
        ("delete", "DELETE", path, None),
        ("deletecollection", "DELETE", shop.stage.path("pod"), None),
        ("create", "POST", f"{path}/eviction", eviction),
    ):
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with pytest.raises(ApiError, match=f"cannot {verb} resource"):
            token.request(method, f"{address}?dryRun=All", body, content_type=content_type)


def leave_a_replica_on_each_gpu(shop):
    """Fill the three GPUs, and scale down."""
    shop.stage.declare(TIER, allocationPolicy="Spread")
    shop.kubectl("wait", "--for=condition=Ready", f"sad/{shop.stage.driver}", "--timeout=1m")
    shop.serve("Deployment", "chat", 12)
    by_gpu = {
        shop.stage.allocation(pod["status"]["resourceClaimStatuses"][0]["resourceClaimName"]): pod
        for pod in shop.pods("chat").values()
    }
    shop.kubectl("annotate", "pods", *(pod["metadata"]["name"] for pod in by_gpu.values()), f"{COST}=1")
    shop.kubectl("scale", "deployment/chat", "--replicas=3")
    kept = {pod["metadata"]["uid"] for pod in by_gpu.values()}
    eventually("the other replicas to end", lambda: set(shop.pods("chat")) == kept)
    eventually(
        "their claims to go", lambda: len(shop.kubectl("get", "resourceclaims", "-o=name").split()) == 3
    )
    return kept


def test_no_pod_moves_for_a_waiting_pod_until_moves_are_turned_on(plane, shop):
    with running(plane[1], *FLAGS) as operator:
        before = leave_a_replica_on_each_gpu(shop)
        reports = apps.workload("Deployment", "reports", "gpu", {}, replicas=1)
        reports["spec"]["template"]["metadata"]["labels"][LABEL] = "reports"
        shop.apply(reports)
        (waiting,) = eventually("the pod", shop.pods).values()
        eventually("its refusal", lambda: shop.stage.condition_of(waiting["metadata"]["name"]))
        for _ in range(3):
            shop.stage.until_later_turn()
        assert set(shop.pods("chat")) == before
        assert not any(map(is_released, shop.pods("chat").values()))
        assert not shop.stage.node_of(waiting["metadata"]["name"])
        assert not operator.said("missing permission")
        assert not operator.said("move given up")

    with running(plane[1], *FLAGS, "--move-pods"):
        remedy = "operator.movePods=true"
        eventually(
            "doctor to name the right", lambda: remedy in command(shop.cluster.kubeconfig, "doctor").stdout
        )
    allow_moves(shop.cluster)
    try:
        with running(plane[1], *FLAGS, "--move-pods") as operator:
            eventually(
                "the later tier", lambda: any(map(is_available, shop.pods().values())), process=operator
            )
        assert len(before - set(shop.pods("chat"))) == 1
    finally:
        install(shop.cluster)
