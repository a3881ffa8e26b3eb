"""The metrics by driver follow the cluster, and their labels are bounded."""

import pytest
from harness.builders import objects as o
from harness.builders.outages import set_taints, taints
from harness.engine.capacity import holder, samples
from harness.engine.worlds import World, nics
from harness.runtime.controllers import controller
from prometheus_client import generate_latest

from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.engine import Applied, Changes, Decided
from sharing_affinity.engine.features.node_groups.scale_up import ScaleUp
from sharing_affinity.engine.reports.lock_table import affinity_pools, lock_table
from sharing_affinity.kube.kinds import NODES, PODS
from sharing_affinity.kube.reflector import Upsert
from sharing_affinity.runtime.reporting import capacity_metrics, reporter, waits
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.runtime.reporting.statuses import pool_status

POOL = (o.DRIVER, "node-a")


class Leader:
    def __init__(self, world):
        self.engine, self.metrics = world.engine, Metrics()
        self.reporting = controller(world.engine, metrics=self.metrics).reporting
        self.reporting.lead(affinity_pools(self.engine.state))
        self.update()

    def update(self, *pools):
        self.reporting.changed(Changes(pools=frozenset(pools)))
        self.reporting.show(self.reporting.due(busy=False).look_up(self.engine, float("inf")))

    def __getitem__(self, name):
        """The series above zero, without the driver."""
        return {labels[1:]: value for labels, value in samples(self.metrics, name).items() if value}

    @property
    def text(self):
        return generate_latest(self.metrics.registry).decode()


@pytest.fixture(autouse=True)
def always_due(monkeypatch):
    monkeypatch.setattr(reporter, "VIEWS", 0.0)


@pytest.mark.parametrize(("slots", "stranded", "free"), [("0", 0, 32), ("1", 31, 0)])
def test_a_capacity_is_stranded_only_if_a_claim_consumes_it(cli, slots, stranded, free):
    world = nics(
        o.allocated(o.claim("a", "A"), slots="0"), o.allocated(o.claim("b", "B"), "eth2", slots=slots)
    )
    series, file = Leader(world)["capacity"], cli.file(*world.objects.values())
    (driver,) = cli.answer("capacity", "-f", file)["drivers"]
    for use, amount in ("stranded", stranded), ("free", free):
        assert series.get(("slots", use), 0) == int(driver["capacity"]["slots"][use]) == amount
    assert sum(int(lock["capacity"]["slots"]["stranded"]) for lock in driver["locks"]) == stranded


def test_device_counts_only_while_a_class_selects_it():
    devices = [o.device("eth1"), o.device("eth2", attributes={"spare": {"bool": True}})]
    world = World(o.node(), o.metadata_slice(), o.device_slice(devices), o.device_class())
    leader = Leader(world)
    assert leader["devices"] == {("clean",): 2}
    narrower = o.device_class(selectors=[o.cel(f"!('spare' in device.attributes['{o.DRIVER}'])")])
    leader.update(*world.engine.observe(Applied(narrower), 0.0).pools)
    assert (leader["devices"], leader["capacity"]) == ({("clean",): 1}, {("slots", "free"): 16})
    (locks,) = lock_table(world.engine.state)
    assert pool_status(locks)["counts"]["clean"] == 1


def test_capacity_metrics_follow_pool_changes_and_are_removed_with_the_last_pool():
    world = nics(*holder("a", "secret", slots="3"))
    leader = Leader(world)
    assert leader["devices"] == {("locked",): 1, ("clean",): 1}
    assert leader["capacity"] == {("slots", "used"): 3, ("slots", "stranded"): 13, ("slots", "free"): 16}
    assert "secret" not in leader.text

    world.release("a")
    leader.update(POOL)
    assert (leader["devices"], leader["capacity"]) == ({("clean",): 2}, {("slots", "free"): 32})

    for kind, _, name in [key for key in world.objects if key[0].endswith("Slice")]:
        world.gone(kind, name)
    leader.update(POOL)
    assert o.DRIVER not in leader.text


def test_cordoning_a_node_updates_the_unusable_devices_metric():
    world = nics()
    leader = Leader(world)
    for cordoned, wanted in ((True, {("CordonedNode",): 2}), (False, {})):
        world.show(node := o.node(unschedulable=cordoned))
        leader.reporting.observed(NODES, [Upsert(node)])
        leader.update()
        assert leader["unusable_devices"] == wanted


def test_device_metrics_follow_a_node_that_goes_down_and_returns():
    world = nics()
    leader = Leader(world)
    for found, state in ((taints(), "unusable"), ([], "clean")):
        leader.update(*set_taints(world, "node-a", found).pools)
        assert leader["devices"] == {(state,): 2}
        assert leader["unusable_devices"] == ({("DownNode",): 2} if found else {})


def test_waiting_pods_metric_is_computed_in_steps_and_only_by_the_leader(monkeypatch):
    monkeypatch.setattr(waits, "SLICE", 0.0)
    world = nics(*holder("a", "A"), devices=[o.device("eth1")])
    for name, subnet in (("b", "B"), ("c", "C"), ("keyless", None)):
        world.add(name, subnet)
    world.turns()
    leader = Leader(world)
    for _ in range(3):
        assert leader["waiting_pods"] == {}
        leader.update()
    assert leader["waiting_pods"] == {("shortage", "LOCKED"): 2, ("user", "NO_KEYS"): 1}
    leader.reporting.stand_by()
    assert o.DRIVER not in leader.text


def test_drivers_beyond_the_limit_share_one_metric_label_until_a_driver_is_removed(monkeypatch):
    monkeypatch.setattr(capacity_metrics, "DRIVERS", 2)
    world = World(*(o.device_slice(name=name, driver=name) for name in "abcd"))
    leader = Leader(world)

    def unusable():
        return {key[0]: number for key, number in samples(leader.metrics, "devices").items() if number}

    assert unusable() == {"a": 2, "b": 2, "(other)": 4}
    world.gone("ResourceSlice", "a")
    leader.update(("a", "node-a"))
    assert unusable() == {"b": 2, "c": 2, "(other)": 2}


def test_number_of_capacity_names_in_metrics_is_limited():
    device = o.device("eth1", capacity={f"c{n}": {"value": "1Ki"} for n in range(20)})
    capacities = Leader(nics(devices=[device]))["capacity"]
    assert list(capacities.values()) == [1024] * capacity_metrics.CAPACITIES


def test_pod_wait_metric_measures_from_pod_creation_to_the_written_allocation(monkeypatch):
    world = nics()
    leader, placed = Leader(world), world.assume("web", "A")
    pod = o.pod("web", created=format_time(world.now - 90))
    monkeypatch.setattr(reporter.time, "time", lambda: world.now)
    leader.reporting.observed(PODS, [Upsert(pod)])
    # The second allocation repairs a claim of the bound pod.
    for _ in range(2):
        decision = leader.reporting.placed(Decided(placed.pod, placed, {}))
        leader.reporting.observed(PODS, [Upsert({**pod, "spec": {**pod["spec"], "nodeName": "node-a"}})])
        leader.reporting.allocated(placed, decision)
    assert (leader["pod_wait_seconds_count"], leader["pod_wait_seconds_sum"]) == ({(): 1}, {(): 90})


def test_pod_wait_sample_is_kept_until_the_pool_of_its_driver_is_reported_deleted():
    """Pools are looked up later while pods are being placed."""
    metrics = Metrics()
    metrics.capacity.count_wait([o.DRIVER], 90)
    metrics.capacity.note_scale_up(ScaleUp())
    metrics.capacity.show()
    assert samples(metrics, "pod_wait_seconds_sum") == {(o.DRIVER,): 90}
    metrics.capacity.note_pool(POOL, None)
    metrics.capacity.show()
    assert samples(metrics, "pod_wait_seconds_sum") == {}


def test_surplus_devices_metric_counts_devices_that_packing_would_free():
    world = nics(*holder("a", "A", slots="8"), *holder("b", "A", "node-a/eth2", "8"))
    leader = Leader(world)
    assert leader["surplus_devices"] == {(): 1}
    world.show(*holder("c", "A"))
    leader.update(POOL)
    assert leader["surplus_devices"] == {}
