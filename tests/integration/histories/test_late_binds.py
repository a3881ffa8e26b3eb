"""kube-scheduler has chosen a node, its nomination hangs, and the node is lost. Then the bind goes on.

A history plays all scenes side by side, each on nodes of its own. Its seed decides how the nodes are lost,
whether the cluster has PriorityClasses, and whether the operator restarts.
"""

import random
import threading
import time
from contextlib import ExitStack, contextmanager

import pytest
from harness.control_plane.faults import Rule
from harness.control_plane.history import History
from harness.control_plane.operator import eventually, running
from harness.control_plane.priorities import cluster_with_priorities, contest
from harness.control_plane.scheduler import LIKED, PICKY, SERVED, second_scheduler
from harness.workloads.stage import PRIORITIES

pytestmark = pytest.mark.integration

COOL_DOWN = 3
"""Seconds. The operator waits ten times as long for a late bind."""
HANG = 3 * COOL_DOWN
"""Without the wait, a claim leaves its node within two cool-downs."""
LOSSES = ("node.kubernetes.io/unreachable:NoSchedule", "repair:NoExecute", "deleted")
CLASSES = "/apis/scheduling.k8s.io/v1/priorityclasses"


@pytest.fixture(scope="module")
def installed():
    groups = {"feature_gates": "GenericWorkload=true", "runtime_config": "scheduling.k8s.io/v1beta1=true"}
    with cluster_with_priorities(**groups) as made:
        yield made


@contextmanager
def played(installed, folder):
    gates = "--feature-gates=GenericWorkload=true"
    with contest(installed[0]) as stage, second_scheduler(stage, folder, gates) as scheduler:
        yield stage, scheduler


@contextmanager
def without_priority_classes(cluster):
    for value in PRIORITIES:
        cluster.request("DELETE", f"{CLASSES}/p{value}")
    try:
        yield
    finally:
        for value in PRIORITIES:
            cluster.request("POST", CLASSES, {"metadata": {"name": f"p{value}"}, "value": value})


class Scene:
    """One pod with a claim of its own."""

    def __init__(self, stage, scheduler):
        self.stage, self.scheduler, self.name = stage, scheduler, type(self).__name__.lower()
        self.claims, self.nominations = {}, []

    def begin(self):
        self.first = self.node("n1")
        self.pod("a")

    def offer_another_node(self):
        self.node("n2")

    def node(self, name, labels=LIKED, **options):
        node = self.stage.node(f"{self.name}-{name}", labels={"scene": self.name, **labels}, **options)
        self.stage.nics(node, ["eth1"], slots=4)
        return node

    def pod(self, name, claim="", hangs=True, **spec):
        pod, claim = f"{self.name}-{name}", f"{self.name}-{claim or name}"
        if claim not in self.claims.values():
            self.stage.claim(claim)
        self.claims[pod] = claim
        if hangs:
            rule = Rule("PATCH", f"/{pod}/status", lambda body: body["status"].get("nominatedNodeName"), 1)
            rule.held = threading.Event()
            self.nominations.append(self.scheduler.proxy.add(rule))
        self.stage.pod(pod, claim, schedulerName=PICKY, nodeSelector={"scene": self.name}, **spec)
        return pod

    def until_it_hangs(self):
        eventually(f"the nominations of {self.name}", lambda: all(rule.hits for rule in self.nominations))

    def lose_node(self, how):
        command = ("delete", "node", self.first) if how == "deleted" else ("taint", "node", self.first, how)
        self.stage.cluster.kubectl(*command)
        self.offer_another_node()

    def go_on(self):
        for rule in self.nominations:
            rule.held.set()


class Shared(Scene):
    def begin(self):
        self.first = self.node("n1")
        self.pod("a"), self.pod("b", claim="a")


class ClearedForOther(Scene):
    """kube-scheduler would clear the claim for a pod that comes after the loss, while the other one hangs."""

    def offer_another_node(self):
        self.node("n2")
        self.pod("b", claim="a", hangs=False)


class Gang(Scene):
    def begin(self):
        self.first = self.node("n1")
        policy = {"schedulingPolicy": {"gang": {"minCount": 2}}}
        self.stage.create("scheduling.k8s.io/v1beta1", "podgroups", self.name, spec=policy)
        for name in "ab":
            self.pod(name, schedulingGroup={"podGroupName": self.name})


class ClearedBefore(Scene):
    """kube-scheduler's profile refuses the node of the first allocation. This scene has to begin first."""

    def begin(self):
        self.node("n0", labels={})
        self.first = self.stage.node(f"{self.name}-n1", labels={"scene": self.name, **LIKED})
        with History(self.stage.cluster.kubeconfig, self.stage.namespace) as claims:
            self.pod("a")

            def was_cleared():
                allocated = ["allocation" in claim["status"] for *_, claim in claims.events]
                return any(allocated) and not allocated[-1]

            eventually("the clear", was_cleared)
        self.stage.nics(self.first, ["eth1"], slots=4)


class Victims(Scene):
    """The other node has room only without a pod of lower priority."""

    def begin(self):
        self.first = self.node("n1")
        containers = self.stage.pod_spec(cpu="1")["containers"]
        self.pod("a", containers=containers, **self.stage.priority(100))

    def offer_another_node(self):
        node = f"{self.name}-n2-{self.stage.tag}"
        self.stage.resident("victim", node, cpu="1", **self.stage.priority(1))
        self.node("n2", allocatable={"cpu": "1"})


def play(installed, folder, seed):
    pick, has_priorities, restarts = random.Random(seed), seed % 2, seed % 4 > 1
    flags = ("--fence-settle=0", f"--cool-down={COOL_DOWN}", *SERVED)
    with ExitStack() as cluster, ExitStack() as operator:
        if not has_priorities:
            cluster.enter_context(without_priority_classes(installed[0]))
        stage, scheduler = cluster.enter_context(played(installed, folder))
        operator.enter_context(running(installed[1], *flags))
        kinds = [Scene, Shared, ClearedForOther, Gang, *[Victims] * has_priorities]
        scenes = [kind(stage, scheduler) for kind in (ClearedBefore, *pick.sample(kinds, len(kinds)))]
        for scene in scenes:
            scene.begin()
        for scene in scenes:
            scene.until_it_hangs()
        for scene in scenes:
            scene.lose_node(pick.choice(LOSSES))
        if restarts:
            operator.close()
            operator.enter_context(running(installed[1], *flags))
        time.sleep(HANG)
        for scene in scenes:
            scene.go_on()
        claims = {
            pod: claim for scene in scenes for pod, claim in scene.claims.items() if "forother-b" not in pod
        }
        stage.until_bound(*claims)
        places = {pod: (stage.allocation(claim) or [""])[0] for pod, claim in claims.items()}
        assert {pod: stage.node_of(pod) for pod in claims} == places


@pytest.mark.parametrize("seed", [0, 3])
def test_a_late_bind_finds_the_claim_on_its_node(installed, tmp_path, seed):
    play(installed, tmp_path, seed)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(100, 124))
def test_24_histories_with_late_binds(installed, tmp_path, seed):
    play(installed, tmp_path, seed)


def test_a_pod_that_is_bound_too_late_is_told_at_once(installed, tmp_path):
    flags = ("--fence-settle=0", "--cool-down=0.1", *SERVED)
    with played(installed, tmp_path) as (stage, scheduler), running(installed[1], *flags):
        (scene := Scene(stage, scheduler)).begin()
        scene.until_it_hangs()
        scene.lose_node(LOSSES[0])
        eventually("the second allocation", lambda: "n2" in str(stage.allocation("scene-a")))
        scene.go_on()
        eventually("the Event", lambda: stage.events("scene-a", "Misplaced"))


def test_a_kube_scheduler_that_works_moves_the_pod_without_a_wait(installed, tmp_path):
    with contest(installed[0]) as stage, running(installed[1], "--fence-settle=0", "--cool-down=1h", *SERVED):
        scene = Scene(stage, None)
        scene.first = scene.node("n1")
        pod = scene.pod("a", hangs=False)
        eventually("the allocation", lambda: stage.allocation(pod))
        scene.lose_node(LOSSES[0])
        with second_scheduler(stage, tmp_path):
            stage.until_bound(pod)
        assert "n2" in stage.node_of(pod)
