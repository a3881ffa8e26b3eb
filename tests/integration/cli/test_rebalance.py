"""`rebalance` with Kubernetes' own controllers. The histories of adoption run it on drawn clusters."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from compatibility import schemas
from harness.builders import apps
from harness.builders.running import LABEL, PREFERRED
from harness.cli import forks
from harness.control_plane.history import History
from harness.control_plane.operator import command, eventually, running
from harness.control_plane.priorities import cluster_with_priorities, contest
from harness.real_controllers.progress import fewest_replicas, is_available

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def plane():
    with cluster_with_priorities("resourcequota") as (cluster, kubeconfig):
        yield cluster, kubeconfig


class Shop:
    """kube-scheduler puts `chat` and `reports` on one GPU, which only `reports` may leave."""

    def __init__(self, stage):
        self.stage, self.cluster = stage, stage.cluster
        stage.publish(stage.node("n"), ["gpu0", "gpu1", "gpu2"], slots=4, extractors=None, fenced=False)
        stage.template("gpu", stage.claim_spec(None))
        self.kubeconfig = stage.caller("mover", role="sharing-affinity-rebalance")
        self.access = [f"--kubeconfig={self.kubeconfig}"]

    def fill(self, kind="Deployment", policy="Pack"):
        self.serve("Deployment", "chat", 2, annotations={"sharingaffinity.dev/do-not-move": "true"})
        self.serve(kind, "reports", 1)
        self.stage.declare(PREFERRED, allocationPolicy=policy)
        self.kubectl(
            "wait", "--for=condition=Ready", f"sharingaffinitydriver/{self.stage.driver}", "--timeout=1m"
        )
        (self.old,) = self.pods()

    def serve(self, kind, name, replicas, **metadata):
        made = apps.workload(kind, name, "gpu", {"terminationGracePeriodSeconds": 30}, replicas=replicas)
        made["spec"]["template"]["metadata"] |= metadata
        made["spec"]["template"]["metadata"]["labels"][LABEL] = name
        self.apply(made)
        eventually(f"{name} to run", lambda: sum(map(is_available, self.pods(name).values())) == replicas)

    def apply(self, raw):
        self.cluster.apply(raw | {"metadata": {**raw["metadata"], "namespace": self.stage.namespace}})

    def kubectl(self, *words):
        return self.cluster.kubectl("-n", self.stage.namespace, *words)

    def pods(self, app="reports"):
        listed = self.cluster.request("GET", f"{self.stage.path('pod')}?labelSelector=app={app}")["items"]
        return {pod["metadata"]["uid"]: pod for pod in listed}

    def rebalance(self, *flags):
        done = command(self.kubeconfig, "rebalance", "--driver", self.stage.driver, "-o", "json", *flags)
        assert done.returncode in (0, 1), done.stderr
        schemas.validator("rebalance").validate(answer := json.loads(done.stdout))
        assert done.returncode == bool(answer["mixedDevices"]["after"] or answer["failed"])
        return answer

    def interrupt(self):
        """Kill the command while the new pod starts."""
        self.stage.starting = False
        process = forks.start(["rebalance", "--driver", self.stage.driver, *self.access])
        self.until_two_pods()
        process.kill()
        process.wait(60)
        process.stdout.close()

    def until_two_pods(self):
        eventually("a new pod", lambda: sum("nodeName" in pod["spec"] for pod in self.pods().values()) == 2)

    def is_as_before(self):
        metadata = {uid: pod["metadata"] for uid, pod in self.pods().items()}
        return [*metadata] == [self.old] and "pod-template-hash" in metadata[self.old]["labels"]


@pytest.fixture(scope="module")
def leader(plane):
    with running(plane[1], "--fence-settle=0") as process:
        yield process


@pytest.fixture
def shop(plane, leader):
    with contest(plane[0]) as stage:
        yield Shop(stage)


def test_the_new_pod_starts_first_and_no_workload_is_edited(shop):
    shop.fill()
    generations = ("get", "deployments,replicasets", "-o=jsonpath={.items[*].metadata.generation}")
    before, foreseen = shop.kubectl(*generations), shop.rebalance("--dry-run")
    assert shop.is_as_before()
    with History(shop.cluster.kubeconfig, shop.stage.namespace, pods=True) as history:
        assert shop.rebalance() == foreseen | {"dryRun": False}
    assert fewest_replicas(history, "reports", 3) == 1
    assert (len(foreseen["moves"]), len(shop.stage.evicted)) == (1, 1)
    assert shop.kubectl(*generations) == before
    assert not shop.rebalance()["moves"]


def test_a_new_pod_that_never_gets_ready_changes_nothing(shop):
    shop.fill()
    shop.stage.starting = False
    answer = shop.rebalance("--timeout=1s")
    assert ([one["name"] for one in answer["failed"]], answer["moves"]) == (["reports"], [])
    assert shop.is_as_before()


def test_doctor_names_a_killed_move_and_two_runs_finish_it(shop):
    shop.fill()
    shop.interrupt()
    assert "is not finished" in command(shop.cluster.kubeconfig, "doctor").stdout
    with History(shop.cluster.kubeconfig, shop.stage.namespace, pods=True) as history:
        with ThreadPoolExecutor() as pool:
            runs = [pool.submit(shop.rebalance) for _ in range(2)]
            shop.stage.starting = True
        assert [run.result()["mixedDevices"]["after"] for run in runs] == [0, 0]
    assert fewest_replicas(history, "reports", 4) == 1
    assert len(shop.pods().keys() - {shop.old}) == len(shop.pods()) == 1


def test_a_resumed_move_is_counted(shop):
    shop.fill()
    shop.interrupt()
    assert any("its move is open" in pod["reason"] for pod in shop.rebalance("--dry-run")["stays"])
    shop.stage.starting = True
    answer = shop.rebalance()
    assert (len(answer["moves"]), answer["mixedDevices"]) == (1, {"before": 1, "after": 0})


def test_a_move_is_no_success_if_the_old_pod_ends_before_the_new_one_is_ready(shop):
    shop.fill()
    shop.stage.starting = False
    process = forks.start(["rebalance", "--driver", shop.stage.driver, "--timeout=4s", *shop.access])
    shop.until_two_pods()
    shop.kubectl("delete", "pods", "--selector=sharingaffinity.dev/moving")
    assert (process.wait(60), "was not available" in process.stdout.read()) == (1, True)
    process.stdout.close()


def test_a_released_pod_ends_with_its_deployment(shop):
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


def test_a_stateful_set_needs_the_flag(shop):
    shop.fill("StatefulSet", "Spread")
    assert any("--allow-downtime" in pod["reason"] for pod in shop.rebalance()["stays"])
    assert not shop.stage.evicted
    assert shop.rebalance("--allow-downtime")["mixedDevices"] == {"before": 1, "after": 0}
    assert shop.stage.evicted == {"reports-0"}


@pytest.mark.parametrize("resource", ["pods", "count/resourceclaims.resource.k8s.io"])
def test_a_full_quota_needs_the_flag(shop, resource):
    shop.fill()
    shop.kubectl("create", "quota", "full", f"--hard={resource}=3")
    eventually("the quota", lambda: "3" in shop.kubectl("get", "quota/full", "-o=jsonpath={.status.used}"))
    assert any("ResourceQuota" in pod["reason"] for pod in shop.rebalance()["stays"])
    assert shop.is_as_before()
    (move,) = shop.rebalance("--allow-downtime")["moves"]
    assert move["downtime"]


def test_a_dry_run_needs_no_right_to_write(shop):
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
