"""A claim with a record but no allocation holds devices, because the announced write may still succeed."""

from typing import Any

from harness.builders import objects as o
from harness.engine import memory
from harness.engine.worlds import World, announced, attempt, nics

from sharing_affinity.engine import NotServed, Placed, Reason
from sharing_affinity.engine.reports.lock_table import lock_table

JSON = dict[str, Any]


def by_another(w: World, name: str = "lost") -> JSON:
    """Return a pod's claim to which another leader has added its record, but not yet the allocation."""
    elsewhere = World(*w.objects.values())
    return announced(o.claim(name, "A"), elsewhere.assume(name, "A").writes[0])


def test_a_write_with_unknown_outcome_keeps_its_device_locked_and_its_capacity_used() -> None:
    w = nics()
    w.show(by_another(w), o.pod("lost"))
    assert w.locks() == {"eth1": "subnet=A"}
    [(_, consumed, _)] = lock_table(w.engine.state)[0].devices[0].capacity
    assert consumed != "0"
    assert w.place("other", "B") == ["eth2"]
    waits = w.decide("lost")
    assert isinstance(waits, NotServed)
    assert waits.reason is Reason.WAITING


def test_removing_the_record_frees_the_devices_and_the_pod_is_tried_again() -> None:
    w = nics()
    w.show(by_another(w), o.pod("lost"))
    w.turns()
    assert list(w.engine.state.unsettled().values()) == [("default", "lost")]
    w.show(o.claim("lost", "A"))
    assert w.locks() == {}
    assert w.engine.state.unsettled() == {}
    assert w.turns() == {"lost"}


def test_a_pod_keeps_its_queue_position_when_its_unanswered_write_turns_out_failed() -> None:
    """The pod's keys are extracted while it waits for the outcome of the write."""
    w = nics(devices=[o.device("eth1")])
    w.show(by_another(w), o.pod("lost"), o.claim("other", "B"), o.pod("other"))
    w.turns()
    w.show(o.claim("lost", "A"))
    decided = w.engine.work(w.now + 10.0, w.new_uuid)
    assert [d.pod[1] for d in decided if isinstance(d.decision, Placed)] == ["lost"]


def test_an_unanswered_write_that_succeeds_keeps_its_device_locked() -> None:
    w = nics()
    raw = by_another(w)
    w.show(raw)
    w.show(o.allocated(raw, "eth1"))
    assert w.locks() == {"eth1": "subnet=A"}
    assert w.engine.state.unsettled() == {}


def test_the_record_of_a_deallocated_claim_holds_no_devices() -> None:
    """The watch has shown the allocation, so the write is no longer in flight."""
    w = nics()
    w.place("pod", "A")
    raw = w.objects["ResourceClaim", "default", "pod"]
    w.gone("Pod", "pod", "default")
    w.show({key: value for key, value in raw.items() if key != "status"})
    assert w.locks() == {}
    assert w.engine.state.unsettled() == {}
    assert list(w.engine.state.old_records().values()) == [("default", "pod")]


def test_a_newer_version_of_the_claim_frees_the_device_of_an_unanswered_write() -> None:
    """The write was made for the version before."""
    w = nics()
    raw = by_another(w)
    w.show(raw)
    assert w.locks()
    w.show(raw)
    assert w.locks() == {}


def test_an_invalid_record_holds_no_devices() -> None:
    w = nics(o.claim("lost", "A", annotations={"sharingaffinity.dev/allocation": "{"}), o.pod("lost"))
    assert w.locks() == {}
    assert w.turns() == {"lost"}


def test_a_failed_write_frees_its_device() -> None:
    """Also when the record is seen later, and a webhook keeps it from being removed."""
    w = nics()
    placed = w.assume("pod", "A")
    [write] = placed.writes
    w.engine.forget(write.uid, attempt(write))
    w.show(announced(w.objects["ResourceClaim", "default", "pod"], write))
    assert w.locks() == {}
    assert w.engine.state.unsettled() == {}


def test_a_write_without_an_answer_keeps_its_device() -> None:
    w = nics()
    [write] = w.assume("pod", "A").writes
    w.engine.doubt(write.uid)
    assert w.locks() == {"eth1": "subnet=A"}
    assert isinstance(w.decide("pod"), NotServed)
    assert list(w.engine.state.unsettled().values()) == [("default", "pod")]
    w.engine.forget(write.uid)
    assert w.locks() == {}
    assert "pod" in w.turns()


def test_a_late_failure_of_an_earlier_write_does_not_free_the_device_of_a_later_write() -> None:
    w = nics()
    [first] = w.assume("pod", "A").writes
    w.engine.doubt(first.uid)
    lost = w.engine.state.lost(first.uid)
    w.engine.refuted(first.uid, lost)
    assert w.locks() == {}

    [second] = w.assume_for("pod").writes
    w.engine.doubt(second.uid)
    w.engine.refuted(second.uid, lost)
    assert w.locks() == {"eth1": "subnet=A"}


def test_audit_and_rebuild_count_the_devices_of_writes_with_unknown_outcome() -> None:
    w = nics()
    w.show(by_another(w))
    claims = [raw for (kind, _, _), raw in w.objects.items() if kind == "ResourceClaim"]
    assert memory.differences(w.engine, claims) == ()
    before = memory.fingerprint(w.engine)
    memory.rebuild(w.engine)
    assert memory.fingerprint(w.engine) == before
    assert memory.fingerprint(w.restarted().engine) == before
