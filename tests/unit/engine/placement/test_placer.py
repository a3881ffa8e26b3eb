"""Every device that a lock or a missing key takes out of a decision is counted, visited or not."""

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World, nics

from sharing_affinity.engine import Excluded


def many_nodes(count: int) -> World:
    """Nodes with two NICs each; more of them than a diagnosis looks at."""
    nodes = [raw for number in range(count) for raw in o.equipped(f"node-{number:02}")]
    return World(o.device_class(), *nodes)


def test_decision_counts_devices_with_other_locks_as_conflicts() -> None:
    w = nics()
    assert w.assume("a", "A").excluded == Excluded()
    assert w.assume("a2", "A").excluded == Excluded()
    assert w.assume("b", "B").excluded == Excluded(conflicts=1)


def test_devices_with_the_same_lock_count_as_reused() -> None:
    w = nics()
    both = [o.request(count=2)]
    found = w.assume("a", "A"), w.assume("a2", "A"), w.assume("wide", "A", requests=both)
    assert [placed.reused for placed in found] == [0, 1, 1]


@pytest.mark.parametrize("nodes", [1, 40])
def test_refusal_counts_conflicting_devices_on_all_nodes(nodes: int) -> None:
    w = many_nodes(nodes)
    for number in range(2 * nodes):
        w.place(f"p{number}", f"net-{number}")
    assert w.refuse("late", "other").excluded == Excluded(conflicts=2 * nodes)


@pytest.mark.parametrize("nodes", [1, 40])
def test_claim_without_a_key_value_counts_every_device_as_excluded(nodes: int) -> None:
    assert many_nodes(nodes).refuse("keyless").excluded == Excluded(no_keys=2 * nodes)


def test_deallocated_device_no_longer_counts_as_a_conflict() -> None:
    w = nics()
    w.place("a", "A")
    w.show(o.claim("a", "A"))
    assert w.assume("b", "B").excluded == Excluded()


def test_cel_evaluations_are_counted_once_for_each_distinct_config() -> None:
    """Two extractors over one config are two; the same config asked again is none."""
    w = nics(extractors=[o.SUBNET, {"name": "kind", "expression": "object.kind"}])
    counted = []
    for name, subnet in (("a", "A"), ("a2", "A"), ("b", "B")):
        w.place(name, subnet)
        counted.append(w.engine.state.extractions.evaluations)
    assert counted == [2, 2, 4]
