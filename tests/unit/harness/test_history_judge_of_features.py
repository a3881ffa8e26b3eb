"""Each promise of the judge of `harness.real_controllers.together` can fail, and only for its own reason."""

import json
import subprocess
import sys
from dataclasses import fields
from pathlib import Path

import pytest
from harness.control_plane import labelled
from harness.real_controllers import stories
from harness.real_controllers.bounds.judge import DRIVER
from harness.real_controllers.excuses import RACE
from harness.real_controllers.features import Features
from harness.real_controllers.judge import EVICTIONS_END
from harness.real_controllers.labels.steps import draw as draw_with_labels
from harness.real_controllers.moves import EVICTING, PLAN
from harness.real_controllers.record import PLACEHOLDER
from harness.real_controllers.steps import WITH_LABELS
from harness.real_controllers.together import judge
from harness.real_controllers.together.player import TogetherPlayer
from harness.real_controllers.together.restarts import restarts_get_their_replicas_back
from harness.real_controllers.together.steps import draw

BACK = [restarts_get_their_replicas_back]


class Story(stories.Story):
    """A device has two slots, and a beat takes a second."""

    def __init__(self):
        super().__init__()
        self.record.slots, self.record.operator_starts = 2, []

    def wait(self, beats=RACE + 1):
        super().wait(beats)
        self.record.times = range(len(self.record.beats))

    def create(self, name, subnet, template="old", priority=0):
        super().create(name, subnet, template, priority)
        self.pods[name]["spec"]["terminationGracePeriodSeconds"] = 60
        self.pods[name]["spec"]["containers"][0]["resources"]["requests"]["cpu"] = "100m"
        self.show("Pod", self.pods[name])

    def start(self, name, subnet, node, priority=0, device="eth1"):
        self.create(name, subnet, priority=priority)
        self.run(name, node, device)

    def delete(self, *names):
        for name in names:
            self.pods[name]["metadata"]["deletionTimestamp"] = "2026-01-01T00:01:00Z"
            self.show("Pod", self.pods[name])

    def stop(self, *names):
        self.delete(*names)
        for name in names:
            self.remove(name)

    def limit(self, devices):
        self.show(DRIVER, {"metadata": {"name": "nic"}, "spec": {"lockLimits": {"default": devices}}})
        self.wait()

    def new_operator(self):
        self.record.operator_starts.append((self.version + 1, self.version + 2))
        self.version += 2

    def broken(self):
        self.wait()
        return [promise for promise in judge.PROMISES if any(promise(self.record))]


@pytest.fixture
def story():
    return Story()


def test_a_replica_that_waits_beside_its_free_device(story):
    story.stop("db-1")
    story.create("db-2", "c")
    assert story.broken() == BACK
    story.run("db-2", "n3")
    assert story.broken() == []


@pytest.mark.parametrize("device", ["eth1", "half0"])
@pytest.mark.parametrize(("priority", "broken"), [(-1, BACK), (0, BACK), (1, [])])
def test_only_a_higher_priority_takes_the_place(story, device, priority, broken):
    story.stop("db-1")
    story.start("rival-1", "x", "n3", priority, device)
    story.create("db-2", "b")
    assert story.broken() == broken


@pytest.mark.parametrize(("priority", "broken"), [(0, BACK), (1, [])])
def test_only_a_higher_priority_closes_the_device(story, priority, broken):
    story.create("rival-1", "x", priority=priority)
    story.condition("rival-1", PLAN, message=json.dumps({"node": "n3"}))
    story.stop("db-1")
    story.condition("rival-1", PLAN, message=json.dumps({"node": "n3"}))
    story.create("db-2", "b")
    assert story.broken() == broken


def test_a_pod_with_the_same_setting_takes_the_slot(story):
    story.start("other-1", "b", "n3")
    story.stop("db-1")
    story.start("moved-1", "b", "n3")
    story.create("db-2", "b")
    assert story.broken() == BACK


def test_a_device_with_another_holder_cannot_change_its_setting(story):
    story.start("other-1", "b", "n3")
    story.stop("db-1")
    story.create("db-2", "c")
    assert story.broken() == []


def test_further_replicas_are_not_promised(story):
    story.workload("db", 3)
    story.stop("db-1")
    story.start("db-2", "b", "n4")
    story.start("rival-1", "x", "n3")
    story.create("db-3", "b")
    assert story.broken() == []


def test_a_cordoned_node_serves_no_replica(story):
    story.stop("db-1")
    story.show("Node", {"metadata": {"name": "n3"}, "spec": {"unschedulable": True}})
    story.create("db-2", "b")
    assert story.broken() == []


@pytest.mark.parametrize(
    ("slowest", "min_ready", "broken"), [("web-2", 0, BACK), (None, 0, []), (None, 20, BACK)]
)
def test_a_share_is_reserved_while_the_restart_makes_progress(story, slowest, min_ready, broken):
    story.workload("web", 2, minReadySeconds=min_ready)
    story.delete("web-1", "web-2")
    for name in {"web-1", "web-2"} - {slowest}:
        story.remove(name)
    story.wait(40)
    story.start("rival-1", "x", "n1")
    story.start("rival-2", "x", "n1")
    if slowest:
        story.remove(slowest)
    story.start("web-3", "a", "n2")
    story.create("web-4", "c")
    assert story.broken() == broken


@pytest.mark.parametrize(("known", "broken"), [("nothing", []), ("old pod", BACK), ("successor", BACK)])
def test_a_new_operator_knows_of_pods_that_end_or_wait(story, known, broken):
    story.delete("db-1")
    if known != "old pod":
        story.remove("db-1")
    if known == "successor":
        story.create("db-2", "b")
    story.new_operator()
    if known == "old pod":
        story.wait(RACE + 2)
        story.remove("db-1")
    story.start("rival-1", "x", "n3")
    if known != "successor":
        story.create("db-2", "b")
    assert story.broken() == broken


@pytest.mark.parametrize(("limit", "priority", "broken"), [(3, 0, BACK), (3, 1, []), (2, 0, [])])
def test_a_share_keeps_its_part_of_the_lock_limit(story, limit, priority, broken):
    story.limit(limit)
    story.stop("db-1")
    story.start("colleague-1", "z", "n4", priority)
    story.create("db-2", "b")
    assert story.broken() == broken


@pytest.mark.parametrize(("priority", "subnet", "broken"), [(0, "c", []), (-1, "c", BACK), (-1, "b", [])])
def test_only_the_highest_priority_on_a_device_changes_its_setting(story, priority, subnet, broken):
    story.start("api-1", "b", "n3", priority)
    story.stop("db-1", "api-1")
    story.start("api-2", subnet, "n3", priority)
    story.create("db-2", "d")
    assert story.broken() == broken


@pytest.mark.parametrize(("is_forgotten", "broken"), [(False, BACK), (True, [])])
def test_a_workload_takes_the_share_of_another(story, is_forgotten, broken):
    story.start("api-1", "b", "n3")
    story.stop("db-1", "api-1")
    story.create("db-2", "c")
    if is_forgotten:
        story.new_operator()
    story.start("api-2", "c", "n3")
    story.start("api-3", "c", "n3")
    assert story.broken() == broken


@pytest.mark.parametrize(
    ("mode", "priority", "broken"),
    [
        ("evict", 1, []),
        ("evict", 0, [judge.only_lower_priorities_are_evicted]),
        ("close", 1, [judge.only_features_that_are_on_evict]),
    ],
)
def test_an_eviction_by_priority(story, mode, priority, broken):
    story.record.features = Features(mode)
    story.create("rival-1", "x", priority=priority)
    plan = {"node": "n3", "devices": [["nic", "n3", "eth1"]], "victims": ["db-1"]}
    story.condition("rival-1", PLAN, reason=EVICTING, message=json.dumps(plan))
    story.end("db-1")
    assert story.broken() == broken


@pytest.mark.parametrize(("beats", "broken"), [(1, []), (EVICTIONS_END + 1, ["evictions_come_to_an_end"])])
def test_a_move_long_after_the_last_input(story, beats, broken):
    story.input("start", "new")
    story.wait(beats)
    story.move()
    assert [promise for promise, _ in judge.breaches(story.record)] == broken


def test_a_move_without_repacking(story):
    story.record.features = Features(repack=False)
    story.move()
    assert story.broken() == [judge.only_features_that_are_on_evict]


def test_a_card_is_used_whole_or_in_halves(story):
    story.start("one-1", "x", "n4", device="half0")
    story.start("two-1", "y", "n4", device="half1")
    assert story.broken() == []
    story.start("three-1", "b", "n3", device="half0")
    assert story.broken() == [judge.cards_are_shared_safely]


@pytest.mark.parametrize(("share_within", "broken"), [(False, []), (True, [judge.cards_are_shared_safely])])
def test_two_namespaces_on_a_device(story, share_within, broken):
    story.record.features = Features(share_within=share_within)
    story.start("other-1", "b", "n3")
    story.record.lives("ResourceClaim")["other-1"][-1].body["metadata"]["namespace"] = "other"
    assert story.broken() == broken


@pytest.mark.parametrize(("most", "broken"), [(4, []), (3, [judge.no_node_is_requested_beyond_the_maximum])])
def test_a_request_for_a_node(story, most, broken):
    story.show(judge.GROUP, {"metadata": {"name": "nics"}, "spec": {"maxNodes": most}})
    story.show(
        PLACEHOLDER, {"metadata": {"name": "ask", "labels": {"sharingaffinity.dev/placeholder": "ask"}}}
    )
    assert story.broken() == broken


def test_the_seeds_draw_each_pair_of_features_and_each_step():
    assert draw(1) == draw(1)
    histories, names = [draw(seed) for seed in range(300)], [one.name for one in fields(Features)]
    names.remove("labels")  # only the later seeds draw it
    with_labels = [draw_with_labels(seed).features for seed in range(WITH_LABELS, WITH_LABELS + 100)]
    for first in names:
        pairs = {(getattr(one, first), one.labels) for one in with_labels}
        assert len(pairs) == len(labelled.SOURCES) * (3 if first == "preemption" else 2)
        for second in set(names) - {first}:
            pairs = {(getattr(one.features, first), getattr(one.features, second)) for one in histories}
            assert len(pairs) == (6 if "preemption" in (first, second) else 4)
    actions = {step.action for one in histories for step in one.steps}
    assert {name for name in vars(TogetherPlayer) if name[0] != "_"} - {"breaches", "clear"} <= actions


def test_the_judge_imports_nothing_of_the_product():
    code = (
        "import sys; sys.modules['sharing_affinity'] = None; import harness.real_controllers.together.judge"
    )
    subprocess.run([sys.executable, "-c", code], cwd=Path(__file__).parents[2], check=True)


@pytest.mark.parametrize(
    ("features", "broken"),
    [
        (Features(repack=False, spreads=True), [judge.no_pod_moves_while_moves_are_off]),
        (Features(repack=False, spreads=True, takes_back=True), []),
        (Features(repack=True), []),
    ],
)
def test_a_pod_is_released_only_while_moves_are_on(story, features, broken):
    story.record.features = features
    story.pods["db-1"]["metadata"].setdefault("labels", {})["sharingaffinity.dev/moving"] = "true"
    story.show("Pod", story.pods["db-1"])
    assert story.broken() == broken
