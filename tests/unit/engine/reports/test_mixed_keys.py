"""Holders with different keys: who is told, who is odd, and what is no proof."""

from __future__ import annotations

from harness.builders import objects as o
from harness.engine.worlds import announced, nics

from sharing_affinity.commands.explain.odd_holders import mixed_with


def foreign(name, subnet, when=o.EPOCH):
    claim = o.allocated(o.claim(name, subnet))
    claim["status"]["allocation"]["allocationTimestamp"] = when
    return claim, o.pod(name, nodeName="node-a")


def order(w):
    return [holder.name for holder in w.lock("eth1").holders]


def test_every_pod_is_told_without_values_or_claims_of_others():
    w = nics(*foreign("one", "secret-a"), *foreign("two", "secret-a"), *foreign("zed", "secret-b"))
    (mixed,) = w.engine.mixed_devices()
    told = {notice.name: notice.message for notice in mixed.notices}
    assert list(told) == order(w) == ["zed", "one", "two"]
    assert [name for name, text in told.items() if "delete this pod" in text] == ["zed"]
    assert "secret" not in str(told)
    assert "zed" not in told["one"]
    w.release("zed")
    assert w.engine.mixed_devices() == ()


def test_intruders_are_odd_even_if_they_are_the_majority():
    w = nics()
    w.place("a", "A")
    w.show(*foreign("b-1", "B"), *foreign("b-2", "B"))
    assert order(w) == order(w.restarted()) == ["b-1", "b-2", "a"]


def test_the_advice_counts_the_odd_claims():
    w = nics()
    w.place("a", "A")
    w.show(*foreign("b-1", "B"), *foreign("b-2", "B"))
    assert "the 2 claim(s) that are named first" in mixed_with(w.engine, ("default", "b-1")).advice


def test_of_two_foreign_holders_the_later_one_is_odd():
    assert order(nics(*foreign("a", "B"), *foreign("b", "A", "2026-01-02T00:00:00Z"))) == ["b", "a"]


def test_unknown_keys_come_first_but_raise_no_alarm():
    w = nics(*foreign("a", "A"), *foreign("legacy", None))
    assert (order(w), w.engine.mixed_devices()) == (["legacy", "a"], ())
    w.show(*foreign("b", "B"))
    assert len(w.engine.mixed_devices()) == 1


def test_the_record_of_a_pod_that_has_ended_raises_no_alarm():
    (write,) = nics().assume("ended", "A").writes
    w = nics(announced(o.claim("ended", "A"), write), *foreign("b", "B"))
    assert (w.locks(), w.engine.mixed_devices()) == ({"eth1": "Unreconstructable"}, ())
