"""A plan names all devices whose holders have to go, so that its check finds what its planner found."""

from harness.builders import objects as o
from harness.closed_loop import workloads
from harness.engine.preempting import Preempting

from sharing_affinity.api.stored.plans import StoredPlan, storing


def two_holders(mode):
    """The holder of eth2 has most of the CPU."""
    w = Preempting(mode, *o.equipped("node-a"))
    w.start("small", "A", **o.cpu("100m"))
    w.start("large", "B", **o.cpu("6"))
    return w


def test_preemptor_closes_the_device_whose_pod_uses_the_cpu_that_it_needs():
    w = two_holders("close")
    w.start("waiter", "C", 10, **o.cpu("4"))
    (plan,) = w.engine.preemption.described()
    assert not w.start("later", "B")
    w.wait(60)
    assert (w.closed(), w.engine.preemption.described()) == ({"eth2": "waiter"}, (plan,))
    w.end("large")
    assert w.devices("waiter") == ["eth2"]


def test_preemptor_evicts_the_pod_that_uses_the_shared_counters_that_it_needs():
    split = workloads.slices("node-a", workloads.Machine({"half-0": 1, "half-1": 1, "whole": 2}))
    w = Preempting("evict", o.node(), *workloads.setting()[:2], *split)
    w.show(o.allocated(o.claim("holder", "A"), "whole"), o.pod("holder", nodeName="node-a"))
    w.start("waiter", "B", 1000)
    assert (w.closed(), w.evicted) == ({"whole": "waiter"}, ["holder"])
    w.end("holder")
    assert w.devices("waiter")


def needing_both():
    """Each holder has CPU that the preemptor needs."""
    w = Preempting("close", *o.equipped("node-a"))
    w.start("first", "A", **o.cpu("3"))
    w.start("second", "B", **o.cpu("3"))
    w.start("waiter", "C", 10, **o.cpu("7"))
    w.wait(4)
    return w


def test_new_leader_keeps_a_device_closed_that_is_emptied_only_to_free_cpu():
    w = needing_both()
    (plan,) = w.engine.preemption.described()
    w.fail_over()
    w.wait(30)
    assert (w.closed(), w.engine.preemption.described()) == ({"eth1": "waiter", "eth2": "waiter"}, (plan,))


def test_emptied_device_stays_closed_until_the_second_device_of_the_plan_is_empty():
    w = needing_both()
    w.end("first")
    w.wait(30)
    assert not w.start("later", "A", **o.cpu("3"))
    w.end("second")
    assert w.devices("waiter")


def test_forged_plan_closes_no_device_that_the_preemptor_does_not_need():
    w = two_holders("close")
    both = tuple((o.DRIVER, "node-a", name) for name in ("eth1", "eth2"))
    status = storing(StoredPlan(w.now, "node-a", both), "")["status"]
    w.show(o.claim("waiter", "C"), o.pod("waiter", status=status))
    w.wait(4)
    assert len(w.closed()) == 1


def test_a_new_leader_makes_no_second_plan_for_an_equal_pod():
    w = Preempting("close", *o.equipped("node-a"), closed_share=1.0)
    for name, subnet in (("first", "A"), ("second", "B"), ("waiter", "C"), ("twin", "C")):
        w.start(name, subnet)
    w.wait(4)
    w.fail_over()
    list(w.engine.run_until_settled(w.now, w.new_uuid))
    assert [*w.closed().values()] == ["waiter"]
