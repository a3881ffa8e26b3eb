"""Beyond its bounds, a namespace closes no device, evicts and moves no pod, and adds no node."""

import pytest
from harness.builders import objects as o
from harness.closed_loop.situations import WAITER, outcome, spread, start
from harness.engine.bounds import OTHER, Bounded, bounded
from harness.engine.node_groups import Scaling, node_group

from sharing_affinity.engine.reports.lock_table import lock_table


def full(limit, mode):
    """Another namespace holds three devices, and the limited one the fourth."""
    w = Bounded(bounded(limit), mode=mode, closed_share=1.0)
    assert all(w.start(value, value, namespace=OTHER) for value in "abc")
    assert w.start("own", "d", 100)
    return w


def planned(w):
    return sorted(
        row.closed_for[1] for table in lock_table(w.engine.state) for row in table.devices if row.closed_for
    )


@pytest.mark.parametrize("mode", ["close", "evict"])
@pytest.mark.parametrize("limit", [1, 2, 3])
def test_all_preemption_plans_of_a_namespace_together_stay_within_its_lock_limit(mode, limit):
    w = full(limit, mode)
    for value in "xyz":
        w.start(value, value, 10)
    w.fail_over()
    w.wait(24)
    assert planned(w) == [*"xyz"][: limit - 1]
    assert len(w.evicted) == (limit - 1) * (mode == "evict")


def test_explain_advises_no_preemption_at_the_lock_limit():
    w = full(1, "off")
    w.start("waiter", "x", 10)
    assert w.engine.explain(("default", "waiter"), w.now).advice is None
    w.apply(bounded(2))
    assert "--lock-preemption=evict" in w.engine.explain(("default", "waiter"), w.now).advice.advice


@pytest.mark.parametrize("new_leader", [False, True])
@pytest.mark.parametrize("driver", [bounded(1), bounded(2, accepted="abcd")], ids=["limit", "values"])
def test_stored_plan_ends_when_a_new_lock_limit_or_accepted_values_forbid_it(driver, new_leader):
    w = full(2, "evict")
    w.refusing = set("abc")
    w.start("waiter", "x", 10)
    assert planned(w) == ["waiter"]
    w.show(driver)
    w.refusing = set()
    if new_leader:
        w.fail_over()
    w.wait(120)
    assert (planned(w), w.evicted) == ([], [])


def test_preemptor_that_has_evicted_keeps_its_part_of_the_lock_limit():
    w = full(2, "evict")
    w.start("waiter", "x", 10, nodeSelector={"kubernetes.io/hostname": "n0"})
    w.show(*o.equipped("late"))
    w.wait(20)
    assert not w.start("rival", "y", 10)
    w.end(*w.evicted, OTHER)
    assert w.devices("waiter")


def test_evictions_for_a_lower_priority_pod_leave_the_lock_limit_to_a_higher_priority():
    w = full(2, "evict")
    w.start("waiter", "x", 10, nodeSelector={"kubernetes.io/hostname": "n0"})
    w.show(*o.equipped("late"))
    w.wait(20)
    assert (planned(w), len(w.evicted)) == (["waiter"], 1)
    assert w.start("urgent", "y", 11)


@pytest.mark.parametrize(("limit", "nodes"), [(None, 3), (0, 0), (2, 1), (3, 2)])
def test_nodes_are_added_only_up_to_the_lock_limit(limit, nodes):
    w = Scaling(node_group(), bounded(limit))
    w.remember()
    pods = w.want(*"abcdef")
    assert len(w.wishes()) == nodes
    for number in range(nodes):
        w.boot(f"new-{number}")
    assert not w.wishes()
    w.wait(24)
    assert sum(bool(w.devices(pod)) for pod in pods) == (6 if limit is None else limit)
    assert not w.wishes()


@pytest.mark.parametrize(("limit", "nodes"), [(0, 0), (1, 1), (5, 2)])
def test_requests_for_unknown_node_types_count_for_the_lock_limit(limit, nodes):
    w = Scaling(node_group(), bounded(limit))
    for size in "ab":
        w.want(size, nodeSelector={"size": size})
    assert len(w.wishes()) == nodes


@pytest.mark.parametrize("has_node", [False, True])
def test_no_node_is_added_for_a_value_that_is_not_accepted(has_node):
    w = Scaling(node_group(), bounded(accepted="abc"))
    if has_node:
        w.boot("present")
        w.wait(12)
        w.want("a", "b")
    else:
        w.remember()
    w.want("typo")
    assert not w.wishes()
    w.want("c")
    assert len(w.wishes()) == 1


@pytest.mark.parametrize(
    ("limit", "accepted", "moves"),
    [(4, "aw", 2), (3, "aw", 0), (4, "w", 0), (4, "a", 0)],
    ids=["below the limit", "at the limit", "a replacement is not accepted", "the waiter is not accepted"],
)
def test_repacking_moves_pods_only_within_the_lock_limit_and_accepted_values(limit, accepted, moves):
    cluster = spread()
    cluster.show(bounded(limit, accepted, [o.SUBNET]))
    start(cluster, WAITER)
    assert outcome(cluster) == (moves, [] if moves else ["waiter"])
