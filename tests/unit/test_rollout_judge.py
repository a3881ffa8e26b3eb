"""Each promise of the judge of `harness.real_controllers.rollouts` can fail."""

import pytest
from harness.real_controllers.rollouts import judge
from harness.real_controllers.rollouts.remedies import remedies_in
from harness.real_controllers.rollouts.situations import Situation, draw, rolling
from harness.real_controllers.steps import BY_DEVICE, Step
from harness.real_controllers.stories import Story

ORDINARY = "0/3 nodes are available: 3 node(s) have devices locked to other values."
HEADING = "the rollout of Deployment web cannot finish: old pods stay"
ADVICE = f"{HEADING}; set maxUnavailable to 2, or add 1 clean device(s)"
NAMED = f"{ADVICE}. {ORDINARY}"


class Rollout(Story):
    """`web` changes to subnet c, and its first new pod is pending. `simulate` has warned."""

    def __init__(self, before=lambda story: None, **expected):
        super().__init__()
        before(self)
        self.workload("web", 2, template="new", strategy=rolling(1, 1))
        self.trial = judge.Trial(Situation(0, 4, (), **expected), "the rollout stops", self.version, ADVICE)
        self.create("web-3", "c", "new")

    def event(self, note, **fields):
        self.show("Event", {"metadata": {"name": note}, "regarding": {"uid": "web-3"}, "note": note} | fields)

    def tell(self, message=NAMED):
        self.refuse("web-3", message)
        self.event(message)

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
    rollout.trial.explanation = explanation
    assert rollout.broken() == {"explain_agrees"}


@pytest.mark.parametrize("advice", ["wait until they end", "delete its 2 old pod(s) at once"])
def test_advice_that_is_no_remedy(rollout, advice):
    rollout.tell(f"{HEADING}; {advice}. {ORDINARY}")
    assert "the_advice_is_a_remedy" in rollout.broken()


@pytest.mark.parametrize(("message", "broken"), [(ORDINARY, set()), (NAMED, {"no_false_alarm"})])
def test_a_rollout_that_finishes_by_itself(rollout, message, broken):
    rollout.tell(message)
    rollout.finish()
    assert rollout.broken() == broken


def test_a_remedy_has_to_finish_the_rollout(rollout):
    rollout.tell()
    rollout.trial.decided, rollout.trial.remedy = rollout.version + 1, Step("add_devices", "web", 1)
    assert rollout.broken() == {"the_remedy_works"}
    rollout.finish()
    assert not rollout.broken()


@pytest.mark.parametrize("expected", [{"finishes": True}, {"remedy": "use_recreate"}])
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
    ("annotations", "broken"),
    [
        ([{BY_DEVICE: "true", judge.COST: cost} for cost in "12"], set()),
        ([{BY_DEVICE: "true", judge.COST: "1"}] * 2, {"each_device_has_one_cost"}),
        ([{judge.COST: cost} for cost in "12"], {"each_device_has_one_cost"}),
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


def test_a_list_of_nodes_is_one_remedy():
    advice = "set maxSurge to 0 and maxUnavailable to 1, or add 2 clean device(s) on node(s) a, b"
    assert remedies_in(f"...; {advice}. {ORDINARY}", {"kind": "DaemonSet", "metadata": {"name": "web"}}) == [
        Step("stop_surging", "web"),
        Step("add_devices_on", "web", (2, ("a", "b"))),
    ]


def test_a_seed_fixes_the_situation():
    assert list(map(draw, range(100))) == list(map(draw, range(100)))
