"""A device on which no pod starts attracts no pod, and stays usable."""

import pytest
from harness.builders import objects as o
from harness.engine.placements import HOST, Zones, prefers_node
from harness.engine.worlds import devices

from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.engine.placement.ranking import avoidance, node_choice
from sharing_affinity.engine.state.unstartable_devices import starts_no_pod

GRACE = 120


def bound_since(moment):
    condition = {"type": "PodScheduled", "status": "True", "lastTransitionTime": format_time(moment)}
    return {"phase": "Pending", "conditions": [condition]}


def not_ready(claim, status="False", **other):
    (result,) = claim["status"]["allocation"]["devices"]["results"]
    entry = {key: result[key] for key in ("driver", "pool", "device")} | other
    entry["conditions"] = [{"type": "Ready", "status": status}]
    return {**claim, "status": {**claim["status"], "devices": [entry]}}


class Starts(Zones):
    """Pods stay Pending after their bind, until a test lets them run."""

    def start(self, app="web", running=False, **spec):
        """Place and bind a pod. Returns its node and device."""
        placed = self.allocate(app, **spec)
        self.last = placed.pod[1]
        raw = self.objects["Pod", *placed.pod]
        status = {"phase": "Running"} if running else bound_since(self.now)
        self.show({**raw, "spec": {**raw["spec"], "nodeName": placed.node}, "status": status})
        return placed.node, *devices(placed)

    def hold(self, *nodes, **spec):
        for node in nodes:
            self.start(nodeSelector={HOST: node}, **spec)
        return self

    def report(self, **entry):
        self.show(not_ready(self.objects["ResourceClaim", "default", self.last], **entry))


def stuck(size=4, nodes=("n000",), **options):
    w = Starts(size, **options).hold(*nodes)
    w.now += GRACE
    return w


@pytest.mark.parametrize("size", [4, 120])
@pytest.mark.parametrize("replica", [False, True])
def test_new_pods_avoid_a_device_whose_pods_never_started(size, replica):
    w = stuck(size)
    landed = [w.start(replica=replica) for _ in range(8)]
    assert ("n000", "eth1") not in landed
    assert len(set(landed)) == (3 if replica else 1)
    assert w.lock("eth1", "n000").keys == (("subnet", "A"),)


@pytest.mark.parametrize("size", [4, 120])
def test_node_gains_no_packing_advantage_from_a_device_whose_pods_never_started(size):
    w = Starts(size).hold("n000", **o.cpu("6"))
    w.now += GRACE
    assert w.start()[0] != "n000"


@pytest.mark.parametrize("replica", [False, True])
def test_pod_in_a_large_cluster_finds_the_only_locked_device_on_which_pods_start(replica):
    w = Starts(120, spread_devices=1)
    w.hold(*w.names[:40], replica=replica).hold("n077", running=True, replica=replica, **o.cpu("6"))
    w.now += GRACE
    assert {w.start(replica=replica) for _ in range(8)} == {("n077", "eth1")}


def test_device_is_avoided_only_after_its_pod_has_been_starting_for_the_grace_period():
    w = Starts(4).hold("n002")
    w.now += GRACE - 1
    assert w.start() == ("n002", "eth1")
    w.now += 1
    assert w.start() != ("n002", "eth1")  # the younger holder does not clear the device


def test_time_before_the_bind_does_not_count_towards_the_start_grace_period():
    w = Starts(4)
    w.now += 10 * GRACE
    assert w.hold("n002").start() == ("n002", "eth1")


@pytest.mark.parametrize(
    ("entry", "joins"), [({}, False), ({"status": "True"}, True), ({"device": "eth2"}, True)]
)
def test_device_is_avoided_at_once_when_its_driver_reports_it_not_ready(entry, joins):
    w = Starts(4).hold("n002")
    w.report(**entry)
    assert (w.start() == ("n002", "eth1")) == joins


def test_device_is_not_avoided_if_one_of_its_pods_has_started():
    w = Starts(4).hold("n002").hold("n002", running=True)
    w.report()
    w.now += GRACE
    assert w.start() == ("n002", "eth1")


def test_device_is_no_longer_avoided_when_its_pod_starts():
    w = stuck(nodes=["n002"])
    w.show({**w.objects["Pod", "default", w.last], "status": {"phase": "Running"}})
    assert w.start() == ("n002", "eth1")


def test_device_is_not_avoided_if_a_claim_on_it_belongs_to_an_unknown_pod():
    w = stuck(nodes=["n002"])
    claim = o.allocated(o.claim("extended", "A"), pool="n002")
    claim["status"]["reservedFor"] = [{"resource": "pods", "name": "old", "uid": "old"}]
    w.show(claim)
    assert w.start() == ("n002", "eth1")


@pytest.mark.parametrize(
    ("options", "spec", "device"),
    [
        ({}, {}, "eth2"),
        ({"packing": False}, {}, "eth2"),
        ({}, {"status": {"nominatedNodeName": "n000"}}, "eth2"),
        ({}, {"priority": 9, **o.cpu("8")}, "eth2"),
        ({"scoring": False}, {}, "eth1"),
    ],
    ids=["packing", "scores alone", "nominated", "preempting", "first fit"],
)
def test_pod_takes_another_device_of_the_node_instead_of_one_on_which_no_pod_starts(options, spec, device):
    w = stuck(1, **options)
    w.pod("batch", nodeName="n000", **o.cpu("1"))
    assert w.start(**spec) == ("n000", device)


def test_device_on_which_no_pod_starts_is_still_used_if_no_other_fits():
    w = stuck(1)
    assert w.start(subnet="B") == ("n000", "eth2")
    assert w.start() == ("n000", "eth1")


def test_preferred_node_affinity_outranks_avoiding_a_device_on_which_no_pod_starts():
    w = stuck().hold("n001", running=True)
    assert devices(w.ask("web", **prefers_node(HOST, "n000"))) == ["eth2"]
    w.hold("n000", subnet="B")
    assert w.start(**prefers_node(HOST, "n000")) == ("n000", "eth1")


def test_first_available_order_outranks_avoiding_a_device_on_which_no_pod_starts():
    w = stuck(1)
    ways = [{"name": name, "deviceClassName": name} for name in ("first", "second")]
    for name, device in (("first", "eth1"), ("second", "eth2")):
        w.show(o.device_class(name, selectors=[o.cel(f'device.attributes["{o.DRIVER}"].id == "{device}"')]))
    named = [o.device(name, attributes={"id": {"string": name}}) for name in ("eth1", "eth2")]
    w.show(o.device_slice(named, pool="n000"))
    assert w.start(claim={"requests": [{"name": "nic", "firstAvailable": ways}]}) == ("n000", "eth1")


@pytest.mark.parametrize(("size", "locked"), [(2, 3), (6, 6)])
def test_setting_whose_pods_never_start_does_not_lock_the_reserve_of_clean_devices(size, locked):
    w, landed = Starts(size), set()
    for _ in range(12):
        landed.add(w.start())
        w.report()
    assert len(landed) == locked


def test_same_device_is_avoided_after_an_operator_restart():
    w = stuck()
    name = w.pod("web")
    before, after = w.decide(name), w.restarted().decide(name)
    assert (after.node, devices(after)) == (before.node, devices(before)) != ("n000", ["eth1"])


def test_ranking_explains_that_a_device_was_avoided_because_no_pod_starts_on_it():
    ranking = stuck(ranked=True).ask("web").ranking
    assert ranking.why == "packing: no pod starts on the device that it would have shared on n000"
    assert ranking.nodes[0].new_locks == 1


def test_placement_on_a_healthy_device_checks_only_that_device_and_is_not_repeated(monkeypatch):
    w = Starts(120)
    w.hold(*w.names[:30], running=True)
    checked = []
    monkeypatch.setattr(
        avoidance, "starts_no_pod", lambda *args: checked.append(args) or starts_no_pod(*args)
    )
    monkeypatch.setattr(node_choice, "Avoidance", None)
    w.ask("web")
    assert len(checked) == 1


def simulated(cli, age, phase="Pending"):
    """The devices in use after eight new pods, beside a holder that was bound ``age`` seconds earlier."""
    came = 1_800_000_000
    status = {**bound_since(came - age), "phase": phase}
    holder = o.pod("holder", nodeName="node-a", status=status, created=format_time(came - age))
    names = [f"web-{number}" for number in range(8)]
    new = [raw for n in names for raw in (o.claim(n, "A"), o.pod(n, created=format_time(came)))]
    held = o.allocated(o.claim("holder", "A"))
    file = cli.file(o.device_class(), *o.equipped("node-a"), held, holder, *new)
    return {d["device"] for d in cli.answer("simulate", "-f", file)["devices"] if d["state"] == "Locked"}


def test_simulate_takes_the_newest_pod_in_its_files_as_now_to_detect_stuck_pods(cli):
    assert simulated(cli, GRACE) == {"eth1", "eth2"}
    assert simulated(cli, GRACE // 2) == simulated(cli, GRACE, "Running") == {"eth1"}


def init_status(kind, now):
    def ended(code, ago):
        return {"terminated": {"exitCode": code, "finishedAt": format_time(now - ago)}}

    running = {"running": {"startedAt": format_time(now - GRACE)}}
    state, ready = {
        "downloading": (running, False),
        "just done": (ended(0, 10), True),
        "long done": (ended(0, GRACE), True),
        "just failed": (ended(1, 10), False),
        "waiting": ({"waiting": {"reason": "PodInitializing"}}, False),
        "sidecar": (running, True),
    }[kind]
    return {"name": kind.replace(" ", "-"), "state": state, "ready": ready}


@pytest.mark.parametrize(
    ("containers", "joins"),
    [
        (["downloading"], True),
        (["sidecar", "long done", "downloading"], True),
        (["just done", "waiting"], True),
        (["long done"], False),
        (["waiting"], False),
        (["sidecar", "just failed"], False),
    ],
    ids=str,
)
def test_device_is_not_avoided_while_the_init_containers_of_its_pod_make_progress(containers, joins):
    w = stuck()
    raw = w.objects["Pod", "default", w.last]
    statuses = [init_status(kind, w.now) for kind in containers]
    w.show({**raw, "status": {**raw["status"], "initContainerStatuses": statuses}})
    assert (w.start() == ("n000", "eth1")) == joins
