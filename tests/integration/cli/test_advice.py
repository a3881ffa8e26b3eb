"""Each piece of advice is carried out on a control plane, and ``explain node`` meets ``kubectl drain``."""

import json

import pytest
from compatibility import schemas
from harness.builders import apps
from harness.builders.running import LABEL, TIER
from harness.control_plane.operator import command, eventually, running
from harness.control_plane.priorities import cluster_with_priorities, contest
from harness.real_controllers.progress import is_available

from e2e.errors import ClusterError

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def plane():
    with (
        cluster_with_priorities("job") as (cluster, kubeconfig),
        running(kubeconfig, "--fence-settle=0", "--cool-down=1", "--move-pods=true"),
    ):
        yield cluster


@pytest.fixture
def farm(plane):
    with contest(plane) as stage:
        yield Farm(stage)
        stage.cluster.kubectl(
            "-n", stage.namespace, "delete", "jobs,deployments,pods", "--all", "--wait=false"
        )


class Farm:
    """Nodes with one GPU of four shares each."""

    def __init__(self, stage):
        self.stage, self.cluster = stage, stage.cluster
        self.admin = stage.caller("admin", role="sharing-affinity-admin")
        stage.template("gpu", stage.claim_spec(None))

    def adopt(self, policy="Pack"):
        self.stage.declare(TIER, allocationPolicy=policy)
        self.kubectl("wait", "--for=condition=Ready", f"sad/{self.stage.driver}", "--timeout=1m")

    def add_node(self, name, model="A100"):
        node, attributes = self.stage.node(name), {"productName": {"string": model}}
        self.stage.publish(node, ["gpu0"], slots=4, extractors=None, fenced=False, attributes=attributes)
        return node

    def fill(self, *workloads):
        """Add a node for each list of arguments of `start`, with these pods. Returns the nodes."""
        nodes = []
        for name, tier, replicas, *kind in workloads:
            nodes.append(self.add_node(name))
            if len(nodes) == 1:
                self.adopt()
            self.start(name, tier, replicas, *kind)
            self.until_running(name, replicas)
            self.kubectl("cordon", nodes[-1])
        self.kubectl("uncordon", *nodes)
        return nodes

    def spread(self):
        patch = json.dumps({"spec": {"allocationPolicy": "Spread"}})
        self.kubectl("patch", "sad", self.stage.driver, "--type=merge", "-p", patch)

    def start(self, name, tier, replicas, kind="Deployment", template="gpu"):
        size = {"parallelism" if kind == "Job" else "replicas": replicas}
        made = apps.workload(kind, name, template, {"terminationGracePeriodSeconds": 30}, **size)
        made["spec"]["template"]["metadata"]["labels"][LABEL] = tier
        made["metadata"]["namespace"] = self.stage.namespace
        self.cluster.apply(made)
        eventually(f"the pods of {name}", lambda: len(self.pods(name)) == replicas)

    def guard(self, app):
        self.kubectl("create", "poddisruptionbudget", app, f"--selector=app={app}", "--max-unavailable=1")
        self.kubectl("wait", "--for=condition=DisruptionAllowed", f"pdb/{app}", "--timeout=1m")

    def kubectl(self, *words):
        return self.cluster.kubectl("-n", self.stage.namespace, *words)

    def pods(self, app):
        pods = self.cluster.request("GET", f"{self.stage.path('pod')}?labelSelector=app={app}")["items"]
        return [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]

    def nodes_of(self, app):
        return sorted(pod["spec"].get("nodeName", "") for pod in self.pods(app))

    def until_running(self, app, replicas):
        eventually(f"{app} to run", lambda: sum(map(is_available, self.pods(app))) == replicas)

    def ask(self, name, *words, code=0):
        done = command(self.admin, name, *words, "-o", "json")
        assert done.returncode == code, done.stdout + done.stderr
        schemas.validator(name).validate(answer := json.loads(done.stdout))
        return answer

    def capacity(self):
        return self.ask("capacity", "--driver", self.stage.driver)["drivers"][0]

    def free(self, drains):
        """Run the suggested drains in their order, and then uncordon the devices."""
        devices = [drain["command"].split()[2:] for drain in drains]
        for device in devices:
            done = command(self.cluster.kubeconfig, "drain", *device, "--settle=1s", "--timeout=60s")
            assert done.returncode == 0, done.stderr
        for device in devices:
            assert command(self.cluster.kubeconfig, "uncordon", *device).returncode == 0

    def drain_node(self, node, seconds=90):
        """Run `kubectl drain`, and return its errors. They are empty if the drain has finished."""
        try:
            self.cluster.kubectl("drain", node, "--ignore-daemonsets", f"--timeout={seconds}s", timeout=120)
        except ClusterError as error:
            return str(error)
        return ""


def outcomes(answer):
    return [(one["outcome"], one["newNode"]) for one in answer["evictions"]]


def test_one_suggested_drain_starts_the_waiting_pods_and_spares_the_job(farm):
    _, web, _ = farm.fill(
        ("train", "a", 1, "Job"), ("web", "a", 2, "StatefulSet"), ("api", "a", 3, "StatefulSet")
    )
    (job,) = farm.pods("train")
    farm.start("late", "b", 4)
    drains = farm.capacity()["drains"]
    assert [(drain["pool"], len(drain["for"])) for drain in drains] == [(web, 4)]

    farm.free(drains)
    farm.until_running("late", 4)
    farm.until_running("web", 2)
    assert [pod["metadata"]["uid"] for pod in farm.pods("train")] == [job["metadata"]["uid"]]


def test_suggested_uncordon_starts_the_waiting_pod(farm):
    farm.fill(("web", "a", 1), ("api", "a", 2))
    farm.kubectl("cordon", spare := farm.add_node("spare"))
    farm.start("late", "b", 1)
    (cordon,) = eventually("the advice", lambda: farm.capacity().get("cordons"))

    farm.kubectl(*cordon["advice"].split("`")[1].split()[1:])
    farm.until_running("late", 1)
    assert farm.nodes_of("late") == [spare]
    assert not farm.stage.evicted


def test_waiting_pod_starts_without_a_drain_if_the_operator_makes_room(farm):
    farm.fill(("web", "a", 1), ("api", "a", 2))
    farm.spread()
    farm.stage.starting = False  # the move stays open
    farm.start("late", "b", 1)
    driver = farm.capacity()
    assert (len(driver["servedByOperator"]), driver["drains"], driver["scaleUp"]["nodes"]) == (1, [], 0)

    farm.stage.starting = True
    farm.until_running("late", 1)
    assert len(farm.stage.evicted) == 1  # the old pod of the move


def test_node_of_the_suggested_kind_starts_the_waiting_pod(farm):
    (first,) = farm.fill(("web", "a", 4, "StatefulSet"))
    farm.add_node("z-newest", "L4")
    spec = farm.stage.claim_spec(None)
    expression = f"device.attributes['{farm.stage.driver}'].productName == 'A100'"
    spec["devices"]["requests"][0]["exactly"]["selectors"] = [{"cel": {"expression": expression}}]
    farm.stage.template("a100", spec)
    farm.start("late", "a", 1, template="a100")
    (kind,) = farm.capacity()["scaleUp"]["kinds"]
    assert kind == {"like": first, "models": ["A100"], "nodes": 1, "pods": 1}

    farm.add_node("new", *kind["models"])
    farm.until_running("late", 1)


def test_kubectl_drain_hangs_as_predicted_and_finishes_after_the_suggested_drain(farm):
    chat, web, api = farm.fill(("chat", "a", 2), ("web", "b", 1), ("api", "b", 2))
    farm.guard("chat")
    answer = farm.ask("explain", "node", chat, code=1)
    assert outcomes(answer) == [("Pending", None), ("Blocked", None)]
    assert "disruption budget" in farm.drain_node(chat, seconds=8)
    assert farm.nodes_of("chat") == ["", chat]
    stuck = farm.ask("explain", "node", chat, code=1)
    assert outcomes(stuck) == [("Blocked", None)]
    assert (
        [drain["pool"] for drain in stuck["drains"]] == [drain["pool"] for drain in answer["drains"]] == [web]
    )

    farm.free(answer["drains"])
    farm.until_running("chat", 2)
    assert outcomes(farm.ask("explain", "node", chat)) == [("Placed", web)]
    assert farm.drain_node(chat) == ""
    farm.until_running("chat", 2)
    assert (farm.nodes_of("chat"), farm.nodes_of("web")) == ([web, web], [api])


def test_kubectl_drain_finishes_as_predicted_if_the_operator_moves_pods_together(farm):
    chat, web, api = farm.fill(("chat", "a", 2), ("web", "b", 1), ("api", "b", 2))
    farm.guard("chat")
    farm.spread()
    answer = farm.ask("explain", "node", chat)
    assert outcomes(answer) == [("Placed", web)] * 2
    assert [pod["name"] for pod in answer["moves"]] == [pod["metadata"]["name"] for pod in farm.pods("web")]

    assert farm.drain_node(chat) == ""
    farm.until_running("chat", 2)
    assert (farm.nodes_of("chat"), farm.nodes_of("web")) == ([web, web], [api])
