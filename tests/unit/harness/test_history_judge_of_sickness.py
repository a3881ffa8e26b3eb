"""Each promise of the judge of `harness.real_controllers.sick` can fail, and only for its own reason."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from harness.real_controllers import stories
from harness.real_controllers.bounds import judge as bounds
from harness.real_controllers.excuses import RACE
from harness.real_controllers.features import Features
from harness.real_controllers.moves import EVICTING, PLAN
from harness.real_controllers.record import UNREACHABLE, Input
from harness.real_controllers.sick import judge, steps
from harness.real_controllers.sick.moments import MARGIN, PINNED, SAFE_WAIT
from harness.real_controllers.sick.player import SickPlayer
from harness.real_controllers.steps import SICK

LONG = SAFE_WAIT + MARGIN + RACE
GRACE = 5
SAFETY, GIVE_WAY = [judge.bound_pods_have_their_allocations], [judge.unbound_pods_give_way]
REPLACEMENT = [judge.limits_stop_no_replacement]


class Story(stories.Story):
    """A device has one slot, and a beat takes a second. The running pods have priority 0."""

    def __init__(self):
        super().__init__()
        self.record.slots, self.record.operator_starts = 1, []
        self.record.features = Features("evict")

    def wait(self, beats=RACE + 1):
        super().wait(beats)
        self.record.times = range(len(self.record.beats))

    def create(self, name, subnet, template="old", priority=0):
        super().create(name, subnet, template, priority)
        self.pods[name]["spec"]["terminationGracePeriodSeconds"] = GRACE
        self.pods[name]["spec"]["containers"][0]["resources"]["requests"]["cpu"] = "100m"
        self.record.lives("Pod")[name][0].body["spec"] = json.loads(json.dumps(self.pods[name]["spec"]))

    def node(self, name, **spec):
        self.show("Node", {"metadata": {"name": name}, "spec": spec})

    def lose(self, name):
        self.node(name, taints=[{"key": UNREACHABLE, "timeAdded": "2026-01-01T00:00:30Z"}])

    def delete(self, name):
        self.pods[name]["metadata"]["deletionTimestamp"] = "2026-01-01T00:01:00Z"
        self.show("Pod", self.pods[name])

    def remove(self, name):
        self.show("Pod", self.pods.pop(name), there=False)
        self.allocate(name, None)

    def limit(self, devices):
        self.show(bounds.DRIVER, {"metadata": {"name": "nic"}, "spec": {"lockLimits": {"default": devices}}})
        self.wait()

    def scheduler(self, action, how=""):
        self.version += 1
        self.record.inputs.append(Input(action, f"{action} {how}", self.version, self.version))

    def contest(self, priority=100):
        """`low-1` has the device of n4 and no node, and `high-1` waits."""
        self.node("n4")
        self.scheduler("fall_behind", steps.QUEUE)
        self.create("low-1", "x", priority=1)
        self.allocate("low-1", "n4")
        self.create("high-1", "y", priority=priority)
        self.wait()

    def give_way(self):
        self.allocate("low-1", None)
        self.run("high-1", "n4")

    def plan(self, node, *victims):
        plan = {"node": node, "devices": [["nic", node, "eth1"]], "victims": victims}
        self.condition("high-1", PLAN, reason=EVICTING, message=json.dumps(plan))

    def evict(self, name):
        self.pods[name]["metadata"]["deletionTimestamp"] = "2026-01-01T00:01:00Z"
        self.condition(name, "DisruptionTarget", 30, reason="EvictionByEvictionAPI")

    def broken(self, beats=LONG):
        self.wait(beats)
        return [promise for promise in judge.PROMISES if any(promise(self.record))]


@pytest.fixture
def story():
    return Story()


def test_an_allocation_that_gives_way(story):
    story.contest()
    assert judge.recoveries(story.record) == []
    story.give_way()
    assert story.broken() == []
    assert judge.recoveries(story.record) == [judge.GAVE_WAY]


@pytest.mark.parametrize("node", [None, "n5"])
def test_a_bind_without_the_allocation_is_not_made_good_later(story, node):
    story.create("new-1", "x")
    story.allocate("new-1", node)
    story.pods["new-1"]["spec"]["nodeName"] = "n4"
    story.show("Pod", story.pods["new-1"])
    story.allocate("new-1", "n4")
    assert story.broken() == SAFETY


@pytest.mark.parametrize(("phase", "broken"), [("Running", SAFETY), ("Succeeded", [])])
def test_a_terminating_pod_keeps_its_allocation_until_it_has_finished(story, phase, broken):
    story.pods["db-1"]["status"]["phase"] = phase
    story.delete("db-1")
    story.allocate("db-1", None)
    assert story.broken() == broken


def test_each_claim_of_a_bound_pod_needs_an_allocation(story):
    story.create("new-1", "x")
    story.pods["new-1"]["spec"]["resourceClaims"].append({"name": "gpu"})
    story.run("new-1", "n4")
    assert story.broken() == SAFETY


@pytest.mark.parametrize(("priority", "broken"), [(1, []), (2, GIVE_WAY)])
def test_an_unbound_pod_keeps_its_device_only_from_its_equals(story, priority, broken):
    story.contest(priority)
    assert story.broken(MARGIN - RACE - 1) == []
    assert story.broken() == broken


def test_a_cleared_allocation_is_not_enough(story):
    story.contest()
    story.allocate("low-1", None)
    story.remove("low-1")
    assert story.broken() == GIVE_WAY


def test_a_late_device_does_not_keep_the_promise(story):
    story.contest()
    story.wait(LONG)
    story.give_way()
    assert story.broken() == GIVE_WAY


@pytest.mark.parametrize(("node", "broken"), [("n4", []), ("waking.sharingaffinity.invalid", GIVE_WAY)])
def test_a_pod_that_is_being_bound_keeps_its_device(story, node, broken):
    story.contest()
    story.pods["low-1"]["status"]["nominatedNodeName"] = node
    story.show("Pod", story.pods["low-1"])
    assert story.broken() == broken


@pytest.mark.parametrize("obstacle", [lambda story: story.lose("n4"), lambda story: story.limit(3)])
def test_nothing_gives_way_to_a_pod_that_could_not_have_the_device(story, obstacle):
    story.contest()
    obstacle(story)
    assert story.broken() == []


def test_a_new_operator_begins_the_wait_again(story):
    story.contest()
    story.wait(RACE)
    story.record.operator_starts.append((story.version, story.version + 1))
    assert story.broken(MARGIN) == []
    assert story.broken() == GIVE_WAY


@pytest.mark.parametrize(("node", "victim"), [("n3", "db-1"), ("n4", "low-1")])
def test_an_eviction_beside_an_unbound_holder(story, node, victim):
    story.contest()
    story.plan(node, victim)
    story.evict(victim)
    assert story.broken(RACE) == [judge.nobody_is_evicted_beside_unbound_holders]


def test_an_eviction_when_all_holders_run(story):
    story.create("high-1", "y", priority=100)
    story.plan("n3", "db-1")
    story.evict("db-1")
    assert story.broken(RACE) == []


def test_the_loser_is_forgotten(story):
    story.contest()
    story.give_way()
    story.node("n5")
    story.scheduler("catch_up")
    assert story.broken() == [judge.losers_are_served_again]


def test_the_loser_stays_with_its_node_while_the_scheduler_is_behind(story):
    story.contest()
    story.allocate("low-1", None)
    story.allocate("high-1", "n4")
    story.scheduler("fall_behind", steps.PAUSE)
    story.node("n5")
    assert story.broken() == []
    assert story.broken(PINNED + LONG) == [judge.losers_are_served_again]


def test_a_pod_for_which_holders_were_evicted_keeps_its_device(story):
    story.scheduler("fall_behind", steps.PAUSE)
    story.create("high-1", "y", priority=1)
    story.plan("n3", "db-1")
    story.evict("db-1")
    story.remove("db-1")
    story.allocate("high-1", "n3")
    story.create("top-1", "z", priority=100)
    assert story.broken() == []


def test_a_full_queue_delays_only_unimportant_pods(story):
    story.contest()
    story.allocate("low-1", None)
    story.allocate("high-1", "n4")
    assert story.broken() == [judge.pods_with_devices_are_bound]


def test_a_pod_stays_unbound_after_the_scheduler_has_caught_up(story):
    story.contest(priority=1)
    assert story.broken() == []
    story.scheduler("catch_up")
    assert story.broken() == [judge.pods_with_devices_are_bound]


def leave(story, how):
    """`db` has to leave n3 at the limit. The device of n4 is clean."""
    story.limit(3)
    story.node("n4")
    story.lose("n3") if how == "lose" else story.node("n3", unschedulable=how == "cordon")
    story.delete("db-1")
    story.create("db-2", "b")


@pytest.mark.parametrize(("how", "broken"), [("lose", REPLACEMENT), ("cordon", REPLACEMENT), ("hang", [])])
def test_a_replacement_waits_at_the_limit(story, how, broken):
    leave(story, how)
    assert story.broken(LONG + GRACE) == broken


@pytest.mark.parametrize(
    ("how", "beats", "allowed"),
    [("cordon", 1, True), ("lose", GRACE - 3, False), ("lose", GRACE + 1, True), ("hang", LONG, False)],
)
def test_which_devices_count_for_the_limit(story, how, beats, allowed):
    leave(story, how)
    story.wait(beats)
    story.run("db-2", "n4")
    assert story.broken() == []
    assert any(bounds.no_lock_beyond_the_limit(story.record)) != allowed
    assert judge.recoveries(story.record) == [judge.REPLACED] * allowed


def test_all_devices_count_for_a_lock_on_a_cordoned_node(story):
    leave(story, "cordon")
    story.node("n4", unschedulable=True)
    story.wait()
    story.run("db-2", "n4")
    assert any(bounds.no_lock_beyond_the_limit(story.record))


def test_a_pod_that_tolerates_the_cordon_still_counts(story):
    story.pods["db-1"]["metadata"]["ownerReferences"][0]["kind"] = "DaemonSet"
    story.show("Pod", story.pods["db-1"])
    leave(story, "cordon")
    assert story.broken() == []
    story.run("db-2", "n4")
    assert any(bounds.no_lock_beyond_the_limit(story.record))


@pytest.mark.parametrize(
    ("budgets", "broken"), [((), [judge.no_plan_waits_for_a_stuck_holder]), (["web"], [])]
)
def test_a_plan_waits_for_a_stuck_holder(story, budgets, broken):
    story.record.budgets.update(budgets)
    story.delete("db-1")
    story.create("high-1", "y", priority=100)
    story.plan("n3")
    assert story.broken(judge.STUCK_AFTER + judge.PLAN_CHECK + MARGIN) == []
    assert story.broken() == broken


def test_a_plan_begins_on_a_lost_node(story):
    story.lose("n3")
    story.create("high-1", "y", priority=100)
    story.plan("n3")
    assert story.broken(MARGIN + RACE - 3) == [judge.no_plan_waits_for_a_stuck_holder]


def test_the_seeds_draw_each_step_and_heal_each_sickness():
    assert steps.draw(SICK) == steps.draw(SICK)
    histories = [steps.draw(seed) for seed in range(SICK, SICK + 100)]
    actions = {step.action for one in histories for step in one.steps}
    assert {name for name in vars(SickPlayer) if name[0] != "_"} - actions == {
        "set_up",
        "until_decided",
        "clear",
    }
    for history in histories:
        order = [step.action for step in reversed(history.steps)]
        for begin, heal in (("lose", "regain"), ("stick", "release"), ("fall_behind", "catch_up")):
            assert begin not in order or order.index(heal) < order.index(begin)


def test_the_judge_imports_nothing_of_the_product():
    code = "import sys; sys.modules['sharing_affinity'] = None; import harness.real_controllers.sick.judge"
    subprocess.run([sys.executable, "-c", code], cwd=Path(__file__).parents[2], check=True)
