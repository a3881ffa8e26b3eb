"""A key that the driver does not see is required while pods with different values share a device."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import workload
from harness.builders.running import LABEL, PREFERRED, TIER
from harness.engine.preempting import Preempting

from sharing_affinity.engine import Applied
from sharing_affinity.engine.reports.lock_table import lock_table
from sharing_affinity.runtime.reporting.statuses import pool_status

REQUIRED = {"label": o.affinity_driver([TIER]), "namespace": o.affinity_driver([], shareWithin="Namespace")}


class Mixed(Preempting):
    """Each device has two shares. A pod's workload is the first word of its name, and also its tier."""

    def __init__(self, key="label", devices=("gpu0",), slots="2", before=(PREFERRED,)):
        self.key = key
        shares = [o.device(name, slots, fence=False) for name in devices]
        super().__init__(
            "off", o.node(), o.device_slice(shares[:1]), o.affinity_driver(before), o.fence_rule()
        )
        self.shares = shares

    def require(self):
        self.show(o.device_slice(self.shares), REQUIRED[self.key])

    def where(self, name):
        return name.partition("-")[0] if self.key == "namespace" else "default"

    def replica(self, name, tier="", subnet=None):
        app = name.partition("-")[0]
        made = workload("StatefulSet", app, "nic", replicas=1)
        self.show({**made, "metadata": o.meta(app, self.where(name))})
        labels = {LABEL: tier or app}
        return self.start(name, subnet, owner=f"StatefulSet/{app}", labels=labels, namespace=self.where(name))

    def delete(self, name):
        self.end(name, self.where(name))

    def relabel(self, name, tier):
        self.change(("default", name), "metadata", labels={LABEL: tier})


def shared(key="label", **options):
    world = Mixed(key, **options)
    assert world.replica("chat-0") == world.replica("batch-0") == ["gpu0"]
    world.require()
    return world


@pytest.mark.parametrize("key", REQUIRED)
def test_replacement_pod_returns_to_the_mixed_device_that_its_predecessor_left(key):
    world = shared(key)
    world.delete("chat-0")
    assert world.replica("chat-1") == ["gpu0"]


@pytest.mark.parametrize("key", REQUIRED)
def test_early_replacement_gets_the_mixed_device_once_the_old_pod_is_gone(key):
    world = shared(key)
    assert not world.replica("chat-1")
    world.delete("chat-0")
    world.wait(12)
    assert world.devices("chat-1", world.where("chat-1")) == ["gpu0"]


@pytest.mark.parametrize("key", REQUIRED)
def test_two_workloads_that_restart_together_both_return_to_their_mixed_device(key):
    world = shared(key)
    world.delete("chat-0")
    world.delete("batch-0")
    assert world.replica("chat-1") == world.replica("batch-1") == ["gpu0"]


@pytest.mark.parametrize("key", REQUIRED)
def test_replacement_pod_prefers_a_clean_device_to_its_old_mixed_device(key):
    world = shared(key, devices=("gpu0", "gpu1"))
    world.delete("chat-0")
    assert world.replica("chat-1") == ["gpu1"]


def test_a_workload_that_has_found_another_place_does_not_mix_its_old_device_again():
    world = shared(devices=("gpu0", "gpu1"))
    world.delete("chat-0")
    assert not world.start("chat-huge", None, owner="StatefulSet/chat", slots="3")  # the restart goes on
    assert world.replica("chat-1") == world.replica("chat-2") == ["gpu1"]
    assert not world.replica("chat-3")


def test_pods_return_to_their_mixed_device_after_a_long_drain():
    world = shared()
    world.show(o.node(unschedulable=True))
    world.delete("chat-0")
    world.delete("batch-0")
    assert not world.replica("chat-1") + world.replica("batch-1")
    world.wait(3600)
    world.show(o.node())
    world.wait(12)
    assert world.devices("chat-1") == world.devices("batch-1") == ["gpu0"]


def test_next_pod_of_a_job_returns_to_the_mixed_device_after_the_longest_back_off():
    world = Mixed()
    job = {"owner": "Job/train", "labels": {LABEL: "batch"}}
    assert world.replica("chat-0") == world.start("train-0", None, **job) == ["gpu0"]
    world.require()
    world.delete("train-0")
    world.wait(360)
    assert world.start("train-1", None, **job) == ["gpu0"]


def test_later_scale_up_does_not_mix_a_device_that_the_workload_has_left():
    world = shared()
    world.delete("chat-0")
    world.wait(3600)
    assert not world.replica("chat-1")


def web(world, name, revision):
    labels = {LABEL: "web", "pod-template-hash": revision}
    return world.start(name, None, owner=f"ReplicaSet/web-{revision}", labels=labels)


def rolled_off_a_mixed_device():
    """The new pod of `web` has gpu1, which is full. Its old pod has left gpu0."""
    world = Mixed(devices=("gpu0", "gpu1"))
    assert web(world, "web-a", "1") == world.replica("batch-0") == ["gpu0"]
    world.require()
    assert web(world, "web-b", "2") == ["gpu1"]
    assert world.start("filler", None, labels={LABEL: "web"}) == ["gpu1"]
    world.delete("web-a")
    return world


def test_next_rollout_does_not_mix_the_device_that_the_last_rollout_has_left():
    assert not web(rolled_off_a_mixed_device(), "web-c", "3")


def test_replacement_does_not_mix_the_device_that_the_last_rollout_has_left():
    world = rolled_off_a_mixed_device()
    world.change(("default", "web-b"), "metadata", deletionTimestamp=o.EPOCH)
    assert not web(world, "web-c", "2")


def test_further_new_pod_of_a_rollout_gets_the_mixed_device_that_an_old_pod_has_left():
    assert web(rolled_off_a_mixed_device(), "web-c", "2") == ["gpu0"]


def test_surge_pod_joins_the_mixed_device_of_its_workload_but_another_workload_cannot():
    world = shared(slots="4")
    assert not world.replica("other-0", "chat")
    assert world.replica("chat-1") == ["gpu0"]


def test_replacement_with_a_new_label_value_does_not_return_to_the_mixed_device():
    world = shared()
    world.delete("chat-0")
    assert not world.replica("chat-1", "test")


def test_replacement_does_not_return_to_a_device_that_got_a_new_label_value_since():
    world = shared()
    world.delete("chat-0")
    world.delete("batch-0")
    assert world.replica("batch-1", "test") == ["gpu0"]
    assert not world.replica("chat-1")


def test_replacement_of_a_relabelled_pod_does_not_mix_its_device():
    world = Mixed()
    world.require()
    assert world.replica("chat-0", "batch") == world.replica("batch-0") == ["gpu0"]
    world.relabel("chat-0", "chat")
    world.delete("chat-0")
    assert not world.replica("chat-1")


def test_relabelled_pod_brings_no_new_value_to_a_mixed_device():
    world = shared(slots="4")
    world.relabel("chat-0", "test")
    assert not world.replica("chat-1", "test")
    assert world.replica("chat-2") == ["gpu0"]


def test_replacement_returns_to_a_mixed_device_whose_other_pod_was_relabelled():
    world = shared()
    world.relabel("batch-0", "chat")
    world.delete("chat-0")
    world.relabel("batch-0", "test")
    assert world.replica("chat-1") == ["gpu0"]


def test_replacement_with_another_subnet_does_not_return_to_the_mixed_device():
    world = Mixed(before=(o.SUBNET,))
    assert world.replica("chat-0", subnet="a") == world.replica("batch-0", subnet="a") == ["gpu0"]
    world.show(o.affinity_driver([o.SUBNET, TIER]))
    world.delete("chat-0")
    assert not world.replica("chat-1", subnet="b")
    assert world.replica("chat-2", subnet="a") == ["gpu0"]


@pytest.mark.parametrize(("subnet", "state"), [("a", "subnet=a"), ("b", "Unreconstructable")])
def test_new_key_makes_a_shared_device_unusable_only_if_its_claims_differ_in_the_key(subnet, state):
    world = Mixed(before=(), slots="4")
    assert world.replica("chat-0", subnet="a") == world.replica("chat-1", subnet=subnet)
    world.show(o.affinity_driver([o.SUBNET]))
    assert world.locks() == world.restarted().locks() == {"gpu0": state}


def test_a_device_stays_usable_when_a_key_of_an_adopted_driver_is_removed():
    world = Mixed(before=(o.SUBNET,))
    assert world.replica("chat-0", subnet="a")
    world.show(o.affinity_driver([]))
    assert world.replica("batch-0", subnet="b") == ["gpu0"]


# --- a key without a default ---

STRICT = {"name": "tier", "podLabel": LABEL}


def with_an_unlabelled_pod(neighbours=("chat-0",), **options):
    world = Mixed(**options)
    assert world.start("plain-0", None, owner="StatefulSet/plain") == ["gpu0"]
    assert all(world.replica(name) == ["gpu0"] for name in neighbours)
    world.show(o.device_slice(world.shares), o.affinity_driver([STRICT]))
    return world


def test_neighbour_of_a_pod_without_the_label_returns_to_its_device():
    world = with_an_unlabelled_pod()
    world.delete("chat-0")
    assert not world.replica("other-0")
    assert world.replica("chat-1") == ["gpu0"]


@pytest.mark.parametrize("neighbours", [(), ("chat-0",)])
def test_workload_that_runs_without_the_label_replaces_its_pod_again_and_again(neighbours):
    world = with_an_unlabelled_pod(neighbours)
    for number in range(3):
        world.delete(f"plain-{number}")
        assert not world.start(f"new-{number}", None, owner="StatefulSet/new")
        assert world.start(f"plain-{number + 1}", None, owner="StatefulSet/plain") == ["gpu0"]
        world.fail_over()


def test_pod_without_the_label_takes_a_clean_device_and_no_other_workload_joins_it():
    world = with_an_unlabelled_pod(devices=("gpu0", "gpu1"))
    assert world.start("plain-1", None, owner="StatefulSet/plain") == ["gpu1"]
    assert world.lock("gpu1").keys == (("tier", "(none)"),)
    assert not world.replica("other-0") + world.start("new-0", None, owner="StatefulSet/new")


def test_default_that_is_added_later_counts_for_the_replacement_of_a_pod_without_the_label():
    world = with_an_unlabelled_pod(())
    world.delete("plain-0")
    assert world.start("plain-1", None, owner="StatefulSet/plain") == ["gpu0"]
    world.show(REQUIRED["label"])
    assert world.start("new-0", None, owner="StatefulSet/new") == ["gpu0"]


# --- while no operator runs ---


def restart_without(world, *pods):
    """Let pods end while no process runs. The next process reads what the last one has stored."""
    (locks,) = lock_table(world.engine.state)
    spec = {"driver": locks.driver, "pool": locks.pool}
    view = {"kind": "SharingAffinityPool", "spec": spec, "status": pool_status(locks)}
    for name in pods:
        for kind in ("Pod", "ResourceClaim"):
            del world.objects[kind, world.where(name), name]
    world.fail_over()
    return lambda: (world.engine.observe(Applied(view), world.now), world.wait(12))


@pytest.mark.parametrize("key", REQUIRED)
def test_pod_that_left_while_no_operator_ran_returns_also_after_a_second_restart(key):
    world = shared(key)
    restart_without(world, "chat-0")()
    restore = restart_without(world)
    assert not world.replica("other-0") + world.replica("chat-1")
    restore()
    assert world.devices("chat-1", world.where("chat-1")) == ["gpu0"]


@pytest.mark.parametrize("key", REQUIRED)
def test_all_pods_that_left_a_mixed_device_while_no_operator_ran_return(key):
    world = shared(key)
    restart_without(world, "chat-0", "batch-0")()
    assert world.replica("chat-1") == world.replica("batch-1") == ["gpu0"]


def test_no_pod_takes_the_only_place_of_another_after_an_outage(monkeypatch):
    world = Mixed(devices=("gpu0", "gpu1"))
    assert world.replica("chat-0", "online") == world.replica("batch-0") == ["gpu0"]
    world.require()
    assert world.replica("web-0", "online") == world.replica("shop-0", "online") == ["gpu1"]
    restore = restart_without(world, "chat-0", "web-0")
    with monkeypatch.context() as before_it_leads:
        before_it_leads.setattr(world, "run", lambda: None)
        for name in ("new-0", "chat-1", "web-1"):
            world.replica(name, "online")
    restore()
    assert [world.devices(name) for name in ("new-0", "chat-1", "web-1")] == [[], ["gpu0"], ["gpu1"]]


def test_pod_without_the_label_that_left_while_no_operator_ran_is_replaced():
    world = with_an_unlabelled_pod(())
    restart_without(world, "plain-0")()
    assert world.start("plain-1", None, owner="StatefulSet/plain") == ["gpu0"]


def test_stored_way_back_leads_to_no_device_that_got_a_new_value():
    world = shared()
    restore = restart_without(world, "chat-0", "batch-0")
    assert world.replica("other-0") == ["gpu0"]
    restore()
    assert not world.replica("chat-1")


def test_device_that_a_rollout_has_left_is_not_mixed_again_after_an_outage():
    world = rolled_off_a_mixed_device()
    restore = restart_without(world, "web-b")
    world.show(o.node(unschedulable=True))
    assert not web(world, "web-c", "2")
    restore()
    world.show(o.node())
    world.wait(12)
    assert world.devices("web-c") == ["gpu1"]


def test_pool_is_written_again_when_its_pod_is_replaced_elsewhere():
    world = shared()
    world.delete("chat-0")
    pod = o.pod("chat-1", nodeName="node-b")
    pod["metadata"]["ownerReferences"] = [{"kind": "StatefulSet", "name": "chat", "controller": True}]
    assert (o.DRIVER, "node-a") in world.show(pod).pools
    assert lock_table(world.engine.state)[0].devices[0].ways_back == ()


def test_restart_gives_no_way_back_to_a_pod_that_has_not_left():
    world = shared()
    restart_without(world)()
    assert not world.engine.state.departures


@pytest.mark.parametrize("entry", [None, "text", {"kind": 1}, {"kind": "Job", "pods": "many"}], ids=repr)
def test_damaged_way_back_is_ignored(entry):
    world = shared()
    status = {"devices": [{"name": "gpu0", "mayReturn": [entry]}]}
    view = {"kind": "SharingAffinityPool", "spec": {"driver": o.DRIVER, "pool": "node-a"}, "status": status}
    world.engine.observe(Applied(view), world.now)
    assert not world.engine.state.departures
