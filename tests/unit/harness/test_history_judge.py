"""Each promise of the judge of `harness.real_controllers` can fail, and only a fitting input excuses that."""

import subprocess
import sys
from pathlib import Path

import pytest
from harness.real_controllers import stories
from harness.real_controllers.excuses import RACE
from harness.real_controllers.judge import STAYS_PENDING, breaches, complaints_about_log
from harness.real_controllers.moves import PLAN
from harness.real_controllers.record import WORKLOADS
from harness.real_controllers.steps import draw
from harness.real_controllers.timeline import timeline

WHOLE, AGAIN, SERVE = "only_whole_workloads_move", "moved_replicas_run_again", "evictions_serve_a_pod"
COMING = "nothing_moves_for_room_that_is_coming"


class Story(stories.Story):
    def verdict(self):
        """Return the broken promises of repacking, each with its excuse or None."""
        found = {promise: one.excuse and one.excuse.name for promise, one in breaches(self.record)}
        return {
            promise: excuse for promise, excuse in found.items() if promise != "rollouts_finish_or_say_why"
        }


@pytest.fixture
def story():
    return Story()


def test_a_good_move(story):
    story.move()
    assert story.verdict() == {}
    assert any(line.endswith("web-1: EVICTED from n1") for line in timeline(story.record))


@pytest.mark.parametrize("verdict", ["", "the rollout cannot finish. "])
@pytest.mark.parametrize("place", range(3))
def test_the_timeline_leaves_out_the_nodes_of_other_histories(story, verdict, place):
    own = "1 node(s): device is locked"
    reasons = ["9 node(s) didn't match Pod's node affinity/selector", "2 node(s) were unschedulable"]
    reasons.insert(place, own)
    note = f"{verdict}0/12 nodes are available: {', '.join(reasons)}"
    event = {"metadata": {"name": "e"}, "regarding": {"name": "web-1"}, "reason": "Failed", "note": note}
    story.show("Event", event)
    assert timeline(story.record)[-1].endswith(f"web-1: Event Failed: {verdict}{own}")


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


@pytest.mark.parametrize(
    ("replicas", "priority", "verdict"),
    [(0, 0, {COMING: None}), (1, -1, {COMING: None}), (1, 0, {})],
    ids=["scaled down", "restarts with a lower priority", "restarts"],
)
def test_a_move_while_another_device_is_being_freed(story, replicas, priority, verdict):
    story.workload("db", replicas)
    story.pods["db-1"]["spec"]["priority"] = priority
    story.end("db-1", reason="")
    story.move()
    assert story.verdict() == verdict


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
    subprocess.run([sys.executable, "-c", code], cwd=Path(__file__).parents[2], check=True)
