"""A restart also reserves the devices that draw on the counters of its own device."""

import pytest
from harness.builders import objects as o
from harness.engine.rollouts import Rolling

HALF, WHOLE = 1, 2


def partition(name, units):
    drawn = [{"counterSet": "card", "counters": {"units": {"value": str(units)}}}]
    return o.device(name, "4", consumesCounters=drawn, attributes={"units": {"int": units}})


def sized(units):
    selector = o.cel(f'device.attributes["{o.DRIVER}"].units == {units}')
    return {"requests": [o.request(slots="1", selectors=[selector])]}


def restarting(units, priority):
    """The pod of a Deployment has just left a whole card. Another pod waits for ``units`` of that card."""
    devices = [partition("half-0", HALF), partition("half-1", HALF), partition("whole", WHOLE)]
    card = [{"name": "card", "counters": {"units": {"value": str(WHOLE)}}}]
    world = Rolling(
        o.node("n1"),
        o.metadata_slice(pool="n1", count=3),
        o.device_slice(devices, pool="n1", count=2),
        o.device_slice(name="n1-counters", pool="n1", count=2, sharedCounters=card),
    )
    world.declare("Deployment", replicas=1)
    assert world.replica("web-0", "a", 10, claim=sized(WHOLE)) == ["whole"]
    assert not world.start("waiter", "w", priority, claim=sized(units))
    world.wait(20)
    world.terminate("web-0")
    world.end("web-0")
    world.wait(12)
    return world


@pytest.mark.parametrize("priority", [0, 10], ids=["lower", "equal"])
@pytest.mark.parametrize("units", [WHOLE, HALF], ids=["whole", "half"])
def test_pending_pod_gets_no_partition_of_a_card_reserved_for_a_restart(units, priority):
    world = restarting(units, priority)
    assert not world.devices("waiter")
    assert world.replica("web-1", "a", 10, claim=sized(WHOLE)) == ["whole"]


def test_higher_priority_pod_gets_a_partition_of_a_card_reserved_for_a_restart():
    assert restarting(HALF, 11).devices("waiter")


def test_partitions_of_a_reserved_card_become_free_when_no_replacement_comes():
    world = restarting(HALF, 0)
    world.wait(32)
    assert world.devices("waiter")
