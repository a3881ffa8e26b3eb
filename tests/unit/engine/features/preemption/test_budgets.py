"""Budgets count as the Eviction API counts them, and are named where they are in the way."""

import pytest
from harness.engine.preempting import Preempting, budget

UNREADY = {"conditions": [{"type": "Ready", "status": "False"}]}
ALWAYS = {"unhealthyPodEvictionPolicy": "AlwaysAllow"}


def guarded(holder=None, spec=None, healthy=(0, 0), namespace="default", budgets=1):
    w = Preempting("evict")
    for name in ("pdb", "second")[:budgets]:
        raw = budget(name, 0, selector={})
        raw["spec"] |= spec or {}
        raw["status"] |= dict(zip(("currentHealthy", "desiredHealthy"), healthy, strict=True))
        w.show(raw)
    w.start("holder", "A")
    w.change(("default", "holder"), "status", **holder or {})
    w.start("waiter", "B", 10, namespace=namespace)
    return w


@pytest.mark.parametrize(
    ("situation", "evicted"),
    [
        ({"spec": ALWAYS, "healthy": (1, 1)}, False),
        ({"holder": {"phase": "Pending"}, "budgets": 2}, True),
        ({"holder": UNREADY, "spec": ALWAYS}, True),
        ({"holder": UNREADY, "spec": ALWAYS, "budgets": 2}, False),
        ({"holder": UNREADY, "healthy": (2, 2)}, True),
        ({"holder": UNREADY, "healthy": (1, 2)}, False),
        ({"holder": UNREADY, "healthy": (0, 0)}, False),
    ],
    ids=["ready", "pending", "always", "two budgets", "enough healthy", "too few healthy", "none desired"],
)
def test_exhausted_budget_blocks_eviction_only_where_the_eviction_api_would(situation, evicted):
    assert guarded(**situation).evicted == ["holder"] * evicted


@pytest.mark.parametrize(
    ("namespace", "named"),
    [("default", "PodDisruptionBudget pdb"), ("other", "a PodDisruptionBudget of another namespace")],
)
def test_preemptor_message_names_the_blocking_budget_only_in_its_own_namespace(namespace, named):
    w = guarded(namespace=namespace)
    assert f"1 holder(s) remain; {named} does not allow their eviction" in w.answers["waiter"].message


def test_explain_names_the_blocking_budget_after_the_closed_device_has_reopened():
    w = guarded()
    w.wait(310)
    said = w.engine.explain(("default", "waiter"), w.now)
    assert said.outlook is None
    assert str(said.advice).endswith("PodDisruptionBudget default/pdb does not allow their eviction")


def test_eviction_refused_event_names_a_budget_that_was_added_after_planning():
    w = Preempting("evict")
    w.refusing = {"holder"}
    w.start("holder", "A")
    w.start("waiter", "B", 10)
    w.show(budget("pdb", 0, selector={}))
    w.wait(130)
    ((reason, _, message),) = w.events
    assert (reason, message.endswith("PodDisruptionBudget pdb does not allow it")) == (
        "EvictionRefused",
        True,
    )


def test_no_pod_is_evicted_while_a_budget_that_has_shrunk_covers_only_some_victims():
    """Each dry run would pass, because a dry run uses no budget."""
    w = Preempting("evict")
    w.show(budget("pdb", 2, selector={}))
    w.start("first", "A")
    w.start("second", "A")
    w.refusing = {"first", "second"}
    w.start("waiter", "B", 10)
    assert w.objects["Pod", "default", "waiter"]["status"]["conditions"][0]["reason"] == "EvictingHolders"
    w.show(budget("pdb", 1, selector={}))
    w.refusing = set()
    w.wait(10)
    assert w.evicted == []
    w.show(budget("pdb", 2, selector={}))
    w.wait(10)
    assert w.evicted == ["first", "second"]
