"""The watch shows another allocation than the assumed one. The locks follow the stored allocation."""

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World, nics, written


def by_another_leader(w):
    elsewhere = World(*w.objects.values())
    elsewhere.place("earlier", "C")
    return written(w.objects["ResourceClaim", "default", "raced"], elsewhere.assume_for("raced").writes[0])


def by_another_allocator(w):
    return o.allocated(w.objects["ResourceClaim", "default", "raced"], "eth2")


@pytest.mark.parametrize("allocated", [by_another_leader, by_another_allocator])
def test_the_lock_moves_to_the_device_that_the_claim_really_got(allocated):
    w = nics()
    w.assume("raced", "A")
    assert w.locks() == {"eth1": "subnet=A"}
    w.show(allocated(w))
    assert w.locks() == w.restarted().locks() == {"eth2": "subnet=A"}
    assert w.place("other", "B") == ["eth1"]
