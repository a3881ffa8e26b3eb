"""Each promise of the judge of `harness.real_controllers` can fail, and only a fitting input excuses that."""

import json
import subprocess
import sys
from copy import deepcopy
from pathlib import Path

import pytest
from harness import apps
from harness.real_controllers.excuses import RACE
from harness.real_controllers.judge import STAYS_PENDING, breaches, complaints_about_log
from harness.real_controllers.moves import PLAN
from harness.real_controllers.record import WORKLOADS, Input, Record
from harness.real_controllers.steps import draw
from harness.real_controllers.timeline import timeline

WHOLE, AGAIN, SERVE = "only_whole_workloads_move", "moved_replicas_run_again", "evictions_serve_a_pod"
COMING = "nothing_moves_for_room_that_is_coming"


class Story:
    """`web` has subnet a on n1 and n2, and `db` has subnet b on n3. Pods are named APP-NUMBER."""

    def __init__(self):
        self.record, self.version, self.pods, self.subnets = Record([]), 0, {}, {}
        self.workload("web", 2)
        self.workload("db", 1)
        for name, subnet, node in (("web-1", "a", "n1"), ("web-2", "a", "n2"), ("db-1", "b", "n3")):
            self.show("Node", {"metadata": {"name": node}, "spec": {}})
            self.create(name, subnet)
            self.run(name, node)
        self.wait()

    def show(self, kind, body):
        self.version += 1
        body["metadata"] |= {"uid": body["metadata"]["name"], "resourceVersion": str(self.version)}
        self.record.see(kind, deepcopy(body))

    def wait(self, beats=RACE + 1):
        self.record.beats += range(self.version + 1, self.version + beats + 1)
        self.version += beats

    def input(self, action="drain", app=None, node=None):
        self.version += 1
        self.record.inputs.append(Input(action, action, self.version, self.version, {app}, {node}))

    def workload(self, name, replicas, kind="Deployment", template="old", **spec):
        self.show(kind, apps.workload(kind, name, template, replicas=replicas, **spec))

    def create(self, name, subnet, template="old", priority=0):
        app = name.partition("-")[0]
        pod = apps.workload("Deployment", app, template, {"priority": priority})["spec"]["template"]
        pod["metadata"] |= {"name": name, "ownerReferences": [{"kind": "ReplicaSet", "uid": app}]}
        self.pods[name], self.subnets[name] = pod | {"status": {"phase": "Pending"}}, subnet
        self.show("Pod", self.pods[name])
        self.allocate(name, None)

    def allocate(self, name, node):
        results = [{"driver": "nic", "pool": node, "device": "eth1"}]
        claim = {
            "metadata": {"name": name, "ownerReferences": [{"uid": name}]},
            "spec": {"devices": {"config": [{"opaque": {"parameters": {"subnet": self.subnets[name]}}}]}},
            "status": {"allocation": {"devices": {"results": results}}} if node else {},
        }
        self.show("ResourceClaim", claim)

    def condition(self, name, kind, second=0, **fields):
        stamp = f"2026-01-01T00:00:{second:02}Z"
        self.pods[name]["status"]["conditions"] = [
            {"type": kind, "status": "True", "lastTransitionTime": stamp, **fields}
        ]
        self.show("Pod", self.pods[name])

    def run(self, name, node):
        self.allocate(name, node)
        self.pods[name]["spec"]["nodeName"], self.pods[name]["status"]["phase"] = node, "Running"
        self.condition(name, "Ready")

    def end(self, name, reason="EvictionByEvictionAPI"):
        self.pods[name]["metadata"]["deletionTimestamp"] = "2026-01-01T00:01:00Z"
        self.condition(name, "DisruptionTarget", 30, reason=reason)
        self.allocate(name, None)

    def begin_move(self, waiter="new-1", subnet="c"):
        self.create(waiter, subnet, "new")
        plan = {"node": "n1", "devices": [["nic", "n1", "eth1"]], "victims": ["web-1"]}
        self.condition(waiter, PLAN, message=json.dumps(plan))
        self.end("web-1")
        self.create("web-3", "a")

    def move(self, waiter="new-1", subnet="c"):
        self.begin_move(waiter, subnet)
        self.run("web-3", "n2")
        self.run(waiter, "n1")

    def verdict(self):
        """Return the broken promises, each with its excuse or None."""
        return {promise: one.excuse and one.excuse.name for promise, one in breaches(self.record)}


@pytest.fixture
def story():
    return Story()


def test_a_good_move(story):
    story.move()
    assert story.verdict() == {}
    assert any(line.endswith("web-1: EVICTED from n1") for line in timeline(story.record))


def test_mixed_keys(story):
    story.create("db-2", "b")
    story.run("db-2", "n1")
    assert story.verdict() == {"keys_never_mix": None}


def test_only_a_drain_evicts_without_a_plan(story):
    story.end("web-1")
    assert story.verdict() == {"evictions_have_plans": None}
    story.record.drained.add("web-1")
    assert story.verdict() == {}


@pytest.mark.parametrize(
    "harm",
    [
        lambda story: story.condition("web-2", "Ready", status="False"),
        lambda story: story.workload("web", 3),
        lambda story: story.workload("web", 2, minReadySeconds=31),
        lambda story: story.workload("web", 2, template="new"),
    ],
    ids=["unready", "missing", "not-yet-available", "another-revision"],
)
@pytest.mark.parametrize("races", [False, True])
def test_a_move_from_a_workload_that_is_not_whole(story, harm, races):
    harm(story)
    story.wait(0 if races else RACE + 1)
    story.input("scale_down", "web")
    story.move()
    assert story.verdict() == {WHOLE: "an input that raced hit the victim's workload" if races else None}


@pytest.mark.parametrize(
    ("hit", "excuse"),
    [
        ({"app": "web", "action": "prune"}, "a later input hit the victim's workload"),
        ({"app": "web", "action": "scale_up"}, None),
        ({"app": "web", "node": "n2"}, None),
        ({"node": "n1"}, "a later input hit the plan's node"),
        ({"node": "n2"}, None),
        ({"app": "new"}, None),
    ],
)
def test_a_replacement_that_does_not_run(story, hit, excuse):
    story.begin_move()
    story.input(**hit)
    story.run("new-1", "n1")
    assert story.verdict() == {AGAIN: excuse}


def test_nothing_makes_up_for_a_device_that_the_waiter_has_taken(story):
    story.begin_move()
    story.run("new-1", "n1")
    story.wait(STAYS_PENDING + 1)
    story.input("scale_down", "web")
    story.run("web-3", "n2")
    assert story.verdict() == {AGAIN: None}


@pytest.mark.parametrize(
    ("hit", "excuse"),
    [
        ({"app": "new"}, "a later input hit the waiter's workload"),
        ({"node": "n2"}, "a later input hit a node for replacements"),
        ({"node": "n3"}, None),
        ({"app": "db"}, None),
        ({}, None),
    ],
)
def test_a_waiter_that_does_not_run(story, hit, excuse):
    story.begin_move()
    story.input(**hit)
    story.run("web-3", "n1")
    assert story.verdict() == {SERVE: excuse}


@pytest.mark.parametrize(("priority", "excuse"), [(1, "a later input hit the plan's node"), (0, None)])
def test_only_a_more_important_pod_may_end_a_plan(story, priority, excuse):
    story.begin_move()
    story.run("web-3", "n2")
    story.input("start", "rival")
    story.create("rival-1", "d", priority=priority)
    story.condition("new-1", PLAN, status="False")
    story.run("rival-1", "n1")
    assert story.verdict() == {SERVE: excuse}


def test_inputs_before_and_after_a_plan_excuse_nothing(story):
    story.input("prune", "web")
    story.wait()
    story.begin_move()
    story.condition("new-1", PLAN, status="False")
    story.input("cordon", node="n2")
    assert story.verdict() == {AGAIN: None, SERVE: None}


@pytest.mark.parametrize(
    ("unavailable", "subnet", "verdict"), [(1, "b", {COMING: None}), ("25%", "b", {}), (1, "c", {})]
)
def test_a_move_for_a_rollout(story, unavailable, subnet, verdict):
    story.workload("db", 1, template="new", strategy={"rollingUpdate": {"maxUnavailable": unavailable}})
    story.move("db-2", subnet)
    assert story.verdict() == verdict


def test_a_move_while_another_device_is_being_freed(story):
    story.end("db-1", reason="")
    story.move()
    assert story.verdict() == {COMING: None}


def test_exceptions_in_the_log():
    bad = ['{"event": "planning failed"}', "Traceback (most recent call last):"]
    assert complaints_about_log(['{"event": "pod evicted"}', *bad]) == bad


def test_a_seed_decides_the_steps():
    assert draw(1) == draw(1)
    steps = [step for seed in range(40) for step in draw(seed).steps]
    assert {step.value.kind for step in steps if step.action == "start"} == set(WORKLOADS)
    assert {step.action for step in steps} == {
        step.action for seed in range(300) for step in draw(seed).steps
    }


def test_the_judge_imports_nothing_of_the_product():
    code = "import sys; sys.modules['sharing_affinity'] = None; import harness.real_controllers.judge"
    subprocess.run([sys.executable, "-c", code], cwd=Path(__file__).parents[1], check=True)
