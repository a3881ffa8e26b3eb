"""At the end of a history, a rollout has finished, or a pending pod says why not."""

import pytest
from harness.real_controllers.judge import rollouts_finish_or_say_why
from harness.real_controllers.stories import Story

ORDINARY = "0/3 nodes are available: 3 node(s) have devices locked to other values."
NAMED = f"the rollout of Deployment web cannot finish: old pods stay; use the strategy Recreate. {ORDINARY}"


@pytest.fixture
def story():
    """`web` changes to subnet c, and its first new pod is pending."""
    story = Story()
    story.workload("web", 2, template="new")
    story.create("web-3", "c", "new")
    return story


def verdict(story):
    return " ".join(one.text for one in rollouts_finish_or_say_why(story.record, []))


def test_a_workload_that_never_changed_has_no_rollout():
    story = Story()
    story.workload("web", 3)
    assert not verdict(story)


def test_a_rollout_finishes_with_its_last_pod(story):
    story.remove("web-1")
    story.run("web-3", "n1")
    assert "has not finished" in verdict(story)
    story.remove("web-2")
    assert "has not finished" in verdict(story)
    story.create("web-4", "c", "new")
    story.run("web-4", "n1")
    assert not verdict(story)


def test_a_pending_pod_needs_the_condition(story):
    assert "no pending pod has the operator's condition" in verdict(story)
    story.refuse("web-3", NAMED)
    assert not verdict(story)


def test_the_history_goes_on_while_a_pod_ends(story):
    story.refuse("web-3", NAMED)
    story.end("web-1", reason="")
    (breach,) = rollouts_finish_or_say_why(story.record, [])
    assert breach.may_heal


@pytest.mark.parametrize("message", [ORDINARY, NAMED.replace("web", "db")])
def test_old_pods_in_the_way_need_the_name_of_the_rollout(story, message):
    story.refuse("web-3", message)
    assert "waits for its own old pods" in verdict(story)


@pytest.mark.parametrize(("subnet", "in_the_way"), [("a", False), ("c", True)])
def test_old_pods_are_not_in_the_way_where_others_keep_the_lock(story, subnet, in_the_way):
    story.refuse("web-3", ORDINARY)
    story.show("Node", {"metadata": {"name": "n1"}, "spec": {"unschedulable": True}})
    story.create("db-2", subnet)
    story.run("db-2", "n2")
    assert bool(verdict(story)) == in_the_way


@pytest.mark.parametrize(("node", "may_free_a_device"), [("n4", True), ("n3", False), ("n1", False)])
def test_a_job_that_is_alone_on_its_device_defers_the_verdict(story, node, may_free_a_device):
    story.refuse("web-3", ORDINARY)
    story.show("Node", {"metadata": {"name": "n4"}, "spec": {}})
    story.create("batch-1", "j")
    story.pods["batch-1"]["metadata"]["ownerReferences"] = [{"kind": "Job", "uid": "batch"}]
    story.run("batch-1", node)
    assert bool(verdict(story)) != may_free_a_device


@pytest.mark.parametrize(("kind", "may_free_room"), [("Job", True), ("ReplicaSet", False)])
def test_a_job_with_the_setting_of_the_new_pod_defers_the_verdict(story, kind, may_free_room):
    story.refuse("web-3", ORDINARY)
    story.show("Node", {"metadata": {"name": "n4"}, "spec": {}})
    story.create("batch-1", "c")
    story.pods["batch-1"]["metadata"]["ownerReferences"] = [{"kind": kind, "uid": "batch"}]
    story.run("batch-1", "n4")
    assert bool(verdict(story)) != may_free_room


@pytest.mark.parametrize(
    ("ready", "course", "is_true"),
    [("False", "is under way", True), ("True", "is under way", False), ("False", "cannot finish", False)],
)
def test_a_rollout_in_the_way_defers_the_verdict_while_its_pods_are_unready(story, ready, course, is_true):
    story.workload("db", 1, template="new")
    story.create("db-2", "d", "new")
    story.run("db-2", "n4")
    story.condition("db-2", "Ready", status=ready)
    story.refuse("web-3", f"old pods of Deployment db are in the way, and its rollout {course}. {ORDINARY}")
    assert ("the rollout of web" in verdict(story)) != is_true


def break_image(story):
    containers = [{"name": "main", "image": "broken1"}]
    story.workload("web", 2, template="new", pod={"containers": containers})


@pytest.mark.parametrize(
    "hold",
    [
        lambda story: story.workload("web", 2, template="new", paused=True),
        lambda story: story.condition("web-1", "Ready", status="False"),
        lambda story: story.create("web-4", None, "new"),
        break_image,
    ],
    ids=["paused", "failing-probe", "no-claim", "broken-image"],
)
def test_a_rollout_that_its_owner_holds(story, hold):
    hold(story)
    assert not verdict(story)


@pytest.mark.parametrize("kind", ["StatefulSet", "DaemonSet"])
@pytest.mark.parametrize(("strategy", "judged"), [("OnDelete", False), ("RollingUpdate", True)])
def test_other_kinds(kind, strategy, judged):
    story = Story()
    for template in ("old", "new"):
        story.workload("agent", 1, kind, template, updateStrategy={"type": strategy})
    assert bool(verdict(story)) == judged
