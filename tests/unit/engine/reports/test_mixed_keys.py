"""Holders with different keys: who is told, who is odd, and what is no proof."""

from harness.builders import objects as o
from harness.engine.worlds import announced, nics

from sharing_affinity.commands.explain.odd_holders import mixed_with
from sharing_affinity.engine.reports.mixed_keys import mixed_devices


def foreign(name, subnet, when=o.EPOCH):
    claim = o.allocated(o.claim(name, subnet))
    claim["status"]["allocation"]["allocationTimestamp"] = when
    return claim, o.pod(name, nodeName="node-a")


def order(w):
    return [holder.name for holder in w.lock("eth1").holders]


def test_each_pod_on_a_mixed_device_is_warned_without_values_or_claims_of_others():
    w = nics(*foreign("one", "secret-a"), *foreign("two", "secret-a"), *foreign("zed", "secret-b"))
    (mixed,) = mixed_devices(w.engine.state)
    told = {notice.name: notice.message for notice in mixed.notices}
    assert list(told) == order(w) == ["zed", "one", "two"]
    assert [name for name, text in told.items() if "delete this pod" in text] == ["zed"]
    assert "secret" not in str(told)
    assert "zed" not in told["one"]
    w.release("zed")
    assert mixed_devices(w.engine.state) == ()


def test_claims_allocated_by_others_are_blamed_for_a_mixed_device_even_as_the_majority():
    w = nics()
    w.place("a", "A")
    w.show(*foreign("b-1", "B"), *foreign("b-2", "B"))
    assert order(w) == order(w.restarted()) == ["b-1", "b-2", "a"]


def test_advice_for_a_mixed_device_counts_the_claims_that_violate_the_lock():
    w = nics()
    w.place("a", "A")
    w.show(*foreign("b-1", "B"), *foreign("b-2", "B"))
    assert "the 2 claim(s) that are named first" in mixed_with(w.engine, ("default", "b-1")).advice


def test_later_of_two_foreign_allocations_is_blamed_for_a_mixed_device():
    assert order(nics(*foreign("a", "B"), *foreign("b", "A", "2026-01-02T00:00:00Z"))) == ["b", "a"]


def test_claim_with_unknown_keys_is_listed_first_but_does_not_make_a_device_mixed():
    w = nics(*foreign("a", "A"), *foreign("legacy", None))
    assert (order(w), mixed_devices(w.engine.state)) == (["legacy", "a"], ())
    w.show(*foreign("b", "B"))
    assert len(mixed_devices(w.engine.state)) == 1


def test_leftover_allocation_record_of_an_ended_pod_does_not_make_a_device_mixed():
    (write,) = nics().assume("ended", "A").writes
    w = nics(announced(o.claim("ended", "A"), write), *foreign("b", "B"))
    assert (w.locks(), mixed_devices(w.engine.state)) == ({"eth1": "Unreconstructable"}, ())
