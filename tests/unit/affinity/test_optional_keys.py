"""Keys with a default in a SharingAffinitySlice, while the pool's driver changes its version."""

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World, nics

OPTIONAL = {**o.PKEY, "default": "0xffff"}
CLOSED = {"eth1": "Unreconstructable"}


def publish(w, *extractors):
    w.show(o.metadata_slice(extractors, generation=2), o.device_slice(generation=2))
    assert w.locks() == w.restarted().locks()


def wants(pkey=None):
    return {"configs": [o.config(o.nic("A", **({"ibPKey": pkey} if pkey else {})))]}


def test_a_claim_without_the_key_shares_with_the_default_and_no_other_value():
    w = nics(extractors=[o.SUBNET, OPTIONAL])
    assert w.place("unset", **wants()) == w.place("default", **wants("0xffff")) == ["eth1"]
    assert w.place("other", **wants("0x8001")) == ["eth2"]
    assert "key pkey" in w.refuse("third", **wants("0x8002")).message
    assert w.locks() == {"eth1": "subnet=A", "eth2": "pkey=0x8001,subnet=A"}


def test_the_class_counts_unless_the_claim_sets_the_key():
    pool = o.metadata_slice([o.SUBNET, OPTIONAL]), o.device_slice()
    w = World(o.node(), o.device_class(config=[o.nic(ibPKey="0x8001")]), *pool)
    w.place("of-class", **wants())
    w.place("own", **wants("0xffff"))
    assert w.locks() == {"eth1": "pkey=0x8001,subnet=A", "eth2": "subnet=A"}


def test_a_pool_with_only_optional_keys_is_locked_too():
    w = nics(extractors=[OPTIONAL])
    w.place("unset")
    assert w.locks() == {"eth1": "pkey=0xffff"}
    publish(w, OPTIONAL, {**o.SUBNET, "default": "D"})
    assert w.place("joins") == ["eth1"]


@pytest.mark.parametrize("pkey", [None, "0x8001"])
def test_a_further_optional_key_closes_no_device(pkey):
    w = nics()
    w.place("old", **wants(pkey))
    publish(w, o.SUBNET, OPTIONAL)
    assert w.place("new", **wants(pkey)) == ["eth1"]
    assert w.place("other", **wants("0x8002")) == ["eth2"]


def test_holders_that_differ_in_the_further_key_close_their_device():
    w = nics()
    assert w.place("one", **wants("0x8001")) == w.place("two", **wants("0x8002"))
    publish(w, o.SUBNET, OPTIONAL)
    assert w.locks() == CLOSED
    w.release("two")
    assert w.locks() == {"eth1": "pkey=0x8001,subnet=A"}


@pytest.mark.parametrize(
    ("before", "pkey", "after", "locks"),
    [
        ([OPTIONAL], None, [], {"eth1": "subnet=A"}),
        ([o.PKEY], "0x8001", [OPTIONAL], {"eth1": "pkey=0x8001,subnet=A"}),
        ([OPTIONAL], "0xffff", [{**OPTIONAL, "default": "0x1"}], {"eth1": "pkey=0xffff,subnet=A"}),
        ([OPTIONAL], "0x8001", [], CLOSED),
        ([OPTIONAL], None, [{**OPTIONAL, "default": "0x1"}], CLOSED),
        ([], "0x8001", [o.PKEY], CLOSED),
    ],
    ids=["rollback", "made optional", "unused default", "removed in use", "other default", "required"],
)
def test_only_a_key_that_really_changes_closes_the_device(before, pkey, after, locks):
    w = nics(extractors=[o.SUBNET, *before])
    w.place("holder", **wants(pkey))
    publish(w, o.SUBNET, *after)
    assert w.locks() == locks
