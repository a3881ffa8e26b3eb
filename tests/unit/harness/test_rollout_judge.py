"""Each promise of the judge of `harness.real_controllers.rollouts` can fail."""

import json

import pytest
from harness.real_controllers.features import Features
from harness.real_controllers.moves import PLAN
from harness.real_controllers.rollouts import judge, releases, trials
from harness.real_controllers.rollouts.remedies import OUTRANKED, remedies_in
from harness.real_controllers.rollouts.situations import (
    HIGH,
    IMAGE,
    LOW,
    RECREATE,
    SETTING,
    USUAL,
    Situation,
    draw,
    rolling,
)
from harness.real_controllers.steps import BY_DEVICE, Step
from harness.real_controllers.stories import Story

ORDINARY = "0/3 nodes are available: 3 node(s) have devices locked to other values."
HEADING = "the rollout of Deployment web cannot finish: old pods stay"
ADVICE = f"{HEADING}; add 1 clean device(s), or set maxUnavailable to 2 (up to 2 replica(s) down)"
NAMED = f"{ADVICE}. {ORDINARY}"
BLAMED = "old pods of Deployment web are in the way, and its rollout cannot finish; run `explain`"
RECREATE_BOTH = " and ".join(f"use the strategy Recreate for Deployment {name}" for name in ("web", "db"))
BOTH = {"web": "c", "db": "c"}


class Rollout(Story):
    """`web` changes to subnet c, and its first new pod is pending. `simulate` has warned."""

    def __init__(self, before=lambda story: None, **expected):
        super().__init__()
        before(self)
        if "release" in expected:
            self.workload("db", 1, strategy={"type": "Recreate"})
        self.workload("web", 2, template="new", strategy=rolling(1, 1))
        situation = Situation(0, 4, (), **expected)
        self.trial = trials.Trial(situation, "the rollout stops", self.version, [("web", ADVICE)])
        self.create("web-3", "c", "new")

    def event(self, note, pod="web-3"):
        self.show("Event", {"metadata": {"name": note}, "regarding": {"uid": pod}, "note": note})

    def tell(self, message=NAMED, pod="web-3"):
        self.refuse(pod, message)
        self.event(message, pod)

    def carry_out(self, advice):
        (self.trial.remedy,) = remedies_in(f"{HEADING}; {advice}", self.record.workload("web"))
        self.trial.decided = self.trial.remedied = self.version + 1
        self.wait(1)

    def recreate_db(self):
        self.workload("db", 1, template="new", strategy={"type": "Recreate"})
        self.remove("db-1")
        self.create("db-2", "c", "new")

    def finish(self):
        self.remove("web-1")
        self.run("web-3", "n1")
        self.remove("web-2")
        self.create("web-4", "c", "new")
        self.run("web-4", "n1")

    def broken(self):
        return {promise for promise, _ in judge.breaches(self.record, self.trial)}


@pytest.fixture
def rollout():
    return Rollout()


def test_simulate_has_to_foresee_a_stop(rollout):
    rollout.tell()
    assert not rollout.broken()
    rollout.trial.forecast = ""
    assert rollout.broken() == {"a_promised_end_comes"}


@pytest.mark.parametrize(("condition", "event"), [(ORDINARY, NAMED), (NAMED, ORDINARY)])
def test_condition_and_event_name_the_rollout(rollout, condition, event):
    rollout.refuse("web-3", condition)
    rollout.event(event)
    assert rollout.broken() == {"a_stopped_rollout_is_told_why"}


@pytest.mark.parametrize("late", ["condition", "Event"])
def test_a_late_message(rollout, late):
    early = {"condition": lambda: rollout.refuse("web-3", NAMED), "Event": lambda: rollout.event(NAMED)}
    delayed = early.pop(late)
    early.popitem()[1]()
    rollout.wait(judge.TOLD_WITHIN + 1)
    delayed()
    ((_, breach),) = judge.breaches(rollout.record, rollout.trial)
    assert breach.text.startswith(f"the {late} came more than")


@pytest.mark.parametrize(
    "explanation", [ORDINARY, HEADING, ADVICE.replace("2", "3"), f"{ADVICE}, or wait until they end"]
)
def test_explain_names_the_same_remedies(rollout, explanation):
    rollout.tell()
    rollout.trial.explanations = [("web", explanation)]
    assert rollout.broken() == {"explain_agrees"}


@pytest.mark.parametrize("advice", ["wait until they end", "delete its 2 old pod(s) at once"])
def test_advice_that_is_no_remedy(rollout, advice):
    rollout.tell(f"{HEADING}; {advice}. {ORDINARY}")
    assert "the_advice_is_a_remedy" in rollout.broken()


@pytest.mark.parametrize(
    "advice",
    [
        "use the strategy Recreate (up to 2 replica(s) down), or add 1 clean device(s)",
        "use the strategy Recreate (up to 2 replica(s) down), or "
        "set maxUnavailable to 1 (up to 1 replica(s) down)",
        "add 1 clean device(s), or use the strategy Recreate",
    ],
)
def test_earlier_advice_that_hides_its_downtime(rollout, advice):
    rollout.refuse("web-3", f"{HEADING}; {advice}. {ORDINARY}")
    rollout.tell()
    assert rollout.broken() == {"downtime_is_named_and_comes_last"}


@pytest.mark.parametrize("where", ["nowhere", "condition", "Event", "explain", "another workload"])
def test_a_rollout_that_finishes_by_itself(rollout, where):
    rollout.trial.explanations = [("web", ADVICE.replace(" ", "\n  "))] if where == "explain" else []
    rollout.refuse("web-3", NAMED if where == "condition" else ORDINARY)
    rollout.event(NAMED if where == "Event" else ORDINARY)
    rollout.create("db-2", "c")
    rollout.refuse("db-2", BLAMED if where == "another workload" else ORDINARY)
    rollout.tell(ORDINARY)
    rollout.finish()
    assert rollout.broken() == (set() if where == "nowhere" else {"no_false_alarm"})


def test_a_remedy_has_to_finish_the_rollout(rollout):
    rollout.tell()
    rollout.carry_out("add 1 clean device(s)")
    assert rollout.broken() == {"the_remedy_works"}
    rollout.finish()
    assert not rollout.broken()


@pytest.mark.parametrize("priority", [USUAL, HIGH])
@pytest.mark.parametrize("advice", [ADVICE, f"{HEADING}; add 1 clean device(s)"])
def test_the_advice_to_keep_the_old_pods(advice, priority):
    rollout = Rollout(lambda story: story.create("waiter-1", "d", priority=priority))
    rollout.tell(f"{advice}{OUTRANKED}. {ORDINARY}")
    is_right = priority == HIGH and advice != ADVICE
    assert rollout.broken() == (set() if is_right else {"old_pods_are_kept_only_beside_a_higher_priority"})


def test_a_remedy_that_leaves_no_replica(rollout):
    rollout.create("waiter-1", "d", priority=HIGH)
    rollout.tell()
    rollout.carry_out("use the strategy Recreate (up to 2 replica(s) down)")
    rollout.workload("web", 2, template="new", strategy=RECREATE)
    rollout.remove("web-1")
    rollout.remove("web-2")
    rollout.run("waiter-1", "n1")
    ((promise, breach),) = judge.breaches(rollout.record, rollout.trial)
    assert promise == "the_remedy_works"
    assert breach.text.endswith("has 0 available replica(s)")


@pytest.mark.parametrize("priority", [USUAL, HIGH])
def test_only_a_higher_priority_takes_the_device_after_a_job(priority):
    def before(story):
        story.create("batch-1", "a")
        story.run("batch-1", "n1")
        story.create("waiter-1", "d", priority=priority)

    rollout = Rollout(before)
    rollout.workload("web", 2, template="new", strategy=RECREATE)
    for name in ("web-1", "web-2", "batch-1"):
        rollout.remove(name)
    rollout.run("waiter-1", "n1")
    assert ("a_restart_outlasts_a_job" in rollout.broken()) == (priority == USUAL)


def test_a_pod_that_is_said_to_have_never_started(rollout):
    rollout.tell()
    rollout.trial.explanations.insert(0, ("web", "1 pod(s) that hold n1/eth1 never\n  started"))
    assert rollout.broken() == {"no_pod_is_said_to_have_never_started"}


@pytest.mark.parametrize(("locks", "broken"), [(1, set()), (2, {"the_example_ends_as_written"})])
def test_an_example_counts_the_new_locks(locks, broken):
    rollout = Rollout(new_locks=locks)
    rollout.trial.explanations = []
    rollout.finish()
    assert rollout.broken() == broken


def test_a_remedy_has_to_finish_each_rollout_that_it_names(rollout):
    rollout.workload("db", 1, template="new", strategy=rolling(1, 0))
    rollout.tell()
    rollout.carry_out("use the strategy Recreate for Deployment db (up to 1 replica(s) down)")
    rollout.finish()
    assert rollout.broken() == {"the_remedy_works"}


@pytest.mark.parametrize(("beats", "broken"), [(0, set()), (judge.BEHIND + 1, {"no_false_alarm"})])
def test_a_verdict_after_a_remedy_that_works(rollout, beats, broken):
    rollout.tell()
    rollout.carry_out("add 1 clean device(s)")
    rollout.wait(beats)
    rollout.refuse("web-3", NAMED.replace("add 1", "add 2"))
    rollout.finish()
    assert rollout.broken() == broken


@pytest.mark.parametrize(
    ("advice", "is_kept"),
    [
        ("set maxUnavailable to 2 (up to 2 replica(s) down)", True),
        ("set maxUnavailable to 2 (up to 1 replica(s) down)", False),
        ("set maxUnavailable to 2", False),
        (f"{RECREATE_BOTH} (up to 3 replica(s) down)", True),
        (f"{RECREATE_BOTH} (up to 2 replica(s) down)", False),
    ],
)
def test_the_replicas_that_a_remedy_takes_down(advice, is_kept):
    rollout = Rollout(release=BOTH)
    rollout.recreate_db()
    rollout.carry_out(advice)
    rollout.remove("web-1")
    rollout.remove("web-2")
    assert ("the_remedy_takes_no_more_down_than_it_says" not in rollout.broken()) == is_kept


@pytest.mark.parametrize(
    ("message", "broken"),
    [
        (BLAMED, set()),
        (BLAMED.replace("cannot finish", "is under way"), {"a_stopped_rollout_is_told_why"}),
        (BLAMED.replace("web", "gone"), {"a_stopped_rollout_is_told_why", "explain_agrees"}),
    ],
)
def test_a_rollout_that_waits_for_another(message, broken):
    rollout = Rollout(release=BOTH)
    rollout.recreate_db()
    rollout.tell()
    rollout.tell(f"{message}. {ORDINARY}", "db-2")
    rollout.trial.explanations.append(("db", BLAMED))
    assert rollout.broken() == broken


def test_starting_pods_and_jobs_are_under_way(rollout):
    assert not trials.is_under_way(rollout.record)
    rollout.run("web-3", "n1")
    rollout.condition("web-3", "Ready", status="False")
    assert trials.is_under_way(rollout.record)
    rollout.condition("web-3", "Ready")
    rollout.create("batch-1", "b")
    assert not trials.is_under_way(rollout.record)
    rollout.run("batch-1", "n3")
    assert trials.is_under_way(rollout.record)


def test_a_closed_device_is_under_way_until_it_has_opened(rollout):
    rollout.condition("web-3", PLAN, message=json.dumps({"devices": [["nic", "n3", "eth1"]]}))
    rollout.wait(100)
    assert trials.is_under_way(rollout.record)
    rollout.tell()
    rollout.wait(100)
    assert not trials.is_under_way(rollout.record)


@pytest.mark.parametrize(
    "expected", [{"finishes": True}, {"remedy": "use_recreate"}, {"says": {"web": "uncordon"}}]
)
def test_an_example_that_ends_differently(expected):
    rollout = Rollout(**expected)
    rollout.tell()
    assert rollout.broken() == {"the_example_ends_as_written"}


def test_too_few_replicas_are_available(rollout):
    rollout.remove("web-1")
    assert "availability_follows_the_strategy" not in rollout.broken()
    rollout.remove("web-2")
    assert "availability_follows_the_strategy" in rollout.broken()


@pytest.mark.parametrize("victim", ["web-1", "db-1"])
def test_an_eviction(rollout, victim):
    rollout.end(victim)
    assert "nothing_is_evicted" in rollout.broken()


@pytest.mark.parametrize(
    ("mode", "priority", "may_go"), [("evict", LOW, True), ("evict", USUAL, False), ("close", LOW, False)]
)
def test_the_eviction_of_a_job(mode, priority, may_go):
    rollout = Rollout(features=Features(preemption=mode))
    rollout.create("batch-1", "b", priority=priority)
    rollout.end("batch-1")
    assert ("nothing_is_evicted" not in rollout.broken()) == may_go


@pytest.mark.parametrize(
    ("annotations", "broken"),
    [
        ([{BY_DEVICE: "true", trials.COST: cost} for cost in "12"], set()),
        ([{BY_DEVICE: "true", trials.COST: "1"}] * 2, {"each_device_has_one_cost"}),
        ([{trials.COST: cost} for cost in "12"], {"each_device_has_one_cost"}),
        ([{BY_DEVICE: "true"}] * 2, {"the_workloads_start"}),
    ],
)
def test_deletion_costs(annotations, broken):
    def annotate(story):
        for name, own in zip(("web-1", "web-2"), annotations, strict=True):
            story.pods[name]["metadata"]["annotations"] = own
            story.show("Pod", story.pods[name])

    rollout = Rollout(annotate)
    rollout.tell()
    assert rollout.broken() == broken


@pytest.mark.parametrize(
    ("costs", "broken"), [("1234", set()), ("1243", {"workloads_leave_devices_in_one_order"})]
)
def test_the_costs_of_workloads_that_share_devices(costs, broken):
    def share(story):
        for name, node in (("api-1", "n1"), ("api-2", "n2")):
            story.create(name, "a")
            story.run(name, node)
        for name, cost in zip(("web-1", "web-2", "api-1", "api-2"), costs, strict=True):
            story.pods[name]["metadata"]["annotations"] = {BY_DEVICE: "true", trials.COST: cost}
            story.show("Pod", story.pods[name])

    rollout = Rollout(share)
    rollout.tell()
    assert rollout.broken() == broken


def read(advice, kind):
    return remedies_in(f"...; {advice}. {ORDINARY}", {"kind": kind, "metadata": {"name": "web"}})


def test_a_list_of_nodes_is_one_remedy():
    advice = "set maxSurge to 0 and maxUnavailable to 1, or add 2 clean device(s) on node(s) a, b"
    assert [remedy.steps for remedy in read(advice, "DaemonSet")] == [
        (Step("stop_surging", "web"),),
        (Step("add_devices_on", "web", (2, ("a", "b"))),),
    ]


def test_the_annotation_belongs_to_each_remedy():
    first, second = read(
        f"annotate the pods of Deployment web and Deployment api with {BY_DEVICE}=true; once they have a "
        "deletion cost, uncordon device(s) a/eth1, a/eth2 and add 3 clean device(s) on 2 new node(s), or set "
        "maxUnavailable of Deployment api to 4 and delete the 2 old pod(s) of StatefulSet db at once "
        "(up to 7 replica(s) down)",
        "Deployment",
    )
    assert first.annotated == second.annotated == ("web", "api")
    assert first.steps == (
        Step("uncordon_devices", "web", ("a/eth1", "a/eth2")),
        Step("add_nodes", "web", (3, 2)),
    )
    assert second.steps == (Step("set_max_unavailable", "api", 4), Step("delete_old_pods", "db", 2))
    assert (first.down, second.down, second.finishes) == (None, 7, {"web", "api", "db"})


@pytest.mark.parametrize("drawing", [draw, releases.draw])
def test_a_seed_fixes_the_situation(drawing):
    assert list(map(drawing, range(100))) == list(map(drawing, range(100)))


def test_the_seeds_vary_the_change_and_the_devices_of_a_node():
    drawn = {(one.changes, one.devices) for one in map(draw, range(100))}
    assert drawn == {((change,), devices) for change in (SETTING, IMAGE) for devices in (1, 2)}
