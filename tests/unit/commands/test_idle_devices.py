"""`locks` and `capacity` count only devices that a pod can get as idle, and `locks` says why they are."""

import itertools

import pytest
from harness.builders import objects as o
from harness.engine.node_groups import POOL, node_group
from harness.engine.placements import HOST
from harness.engine.spreading import CARD, HALF, JOB, SPREAD, WHOLE, Cards, Gpus

from sharing_affinity.api.sharing.node_groups import parse_node_group
from sharing_affinity.api.sharing.placeholders import Placeholders
from sharing_affinity.engine import idle_devices
from sharing_affinity.engine.state.devices import device_index

SIT_BADLY = "Some pods share a device, although another is clean."


def locks(cli, w, *flags, without=()):
    objects = (raw for raw in w.objects.values() if raw["kind"] not in without)
    code, out, err = cli.run("locks", "-f", cli.file(*objects), *flags)
    assert code == 0, err
    return " ".join(out.split()), err


def reason(cli, w, **options):
    return locks(cli, w, **options)[0].rpartition(" shared. ")[2]


def test_locks_distinguishes_the_limit_from_pods_that_share_needlessly(cli):
    w = Gpus(1, 4, (o.SUBNET,), spec={})
    w.start(3)
    assert reason(cli, w) == SIT_BADLY
    w.show(o.affinity_driver(**SPREAD))
    assert reason(cli, w) == SIT_BADLY
    w.start()
    w.release("job-0")
    assert reason(cli, w) == "2 stay clean for other values (maxExtraDevices: 25%)."
    w.show(o.affinity_driver(**SPREAD, maxExtraDevices=2))
    assert reason(cli, w) == SIT_BADLY


@pytest.mark.parametrize("kind", ["Pod", "DeviceClass", "Node"])
def test_locks_gives_no_reason_for_idle_devices_when_a_kind_is_missing(cli, kind):
    w = Gpus(1, 2, (o.SUBNET,))
    w.start(2)
    assert reason(cli, w, without=[kind]) == SIT_BADLY


def test_locks_says_that_a_device_is_idle_as_a_reserve_for_whole_device_claims(cli):
    w = Gpus(1, 8)
    w.start(requests=WHOLE)
    w.start(7)
    assert reason(cli, w) == "1 stays clean as a reserve for claims of a whole device."


def test_locks_names_the_pending_pod_for_which_devices_stay_idle(cli):
    w = Gpus(1, 4)
    w.start(**JOB)
    (large,) = w.queue(requests=[o.request(slots="4", count=4)])
    w.turns()
    w.start(2, **JOB)
    assert reason(cli, w) == f"3 stay clean for pending pod default/{large}."
    w.release(large)
    assert reason(cli, w) == SIT_BADLY


def test_locks_says_that_devices_are_idle_because_of_a_lock_limit(cli):
    w = Gpus(1, 8, (o.SUBNET,), spec=SPREAD | {"lockLimits": {"default": 2}})
    w.start(3)
    assert reason(cli, w) == "7 stay clean because of a lock limit."


def test_locks_explains_idle_devices_on_a_node_being_removed_and_on_an_unselected_node(cli):
    w = Gpus(3, 2, labels=POOL)
    w.show(group := node_group(autoscaler="ClusterAutoscaler", consolidate=True))
    w.show(o.node("n002"), Placeholders().pod_on(parse_node_group(group), "n000", "block") | {"status": {}})
    w.start(nodeSelector={HOST: "n000"})
    w.start(3, nodeSelector=POOL)
    assert reason(cli, w) == (
        "1 stays clean on a node that is about to be removed. "
        "2 stay clean because the sharing pods need or prefer others."
    )


@pytest.mark.parametrize("policy", ["Pack", "Spread"])
@pytest.mark.parametrize(("requests", "idle", "overlapped"), [(CARD, 0, 2), (HALF, 1, 1)])
def test_a_partition_that_overlaps_one_in_use_is_not_idle(cli, policy, requests, idle, overlapped):
    w = Cards(1, spec={})
    w.start(2, requests=requests)
    w.show(o.affinity_driver([], allocationPolicy=policy))
    out, _ = locks(cli, w)
    assert f"3 devices: {idle} clean, 1 shared, {overlapped} overlapped." in out
    assert (out.count(" Overlapped "), out.endswith(SIT_BADLY)) == (overlapped, bool(idle))
    (driver,) = cli.answer("capacity", "-f", cli.file(*w.objects.values()))["drivers"]
    assert (driver["devices"]["clean"], driver["unusable"]) == (idle, {"Overlapped": overlapped})


@pytest.mark.parametrize("command", ["locks", "capacity", "simulate"])
def test_a_dump_without_the_claims_of_running_pods_gets_a_warning(cli, command):
    running = o.pod("chat", nodeName="n000", status={"phase": "Running"})
    ended = o.pod("job", nodeName="n000", status={"phase": "Succeeded"})
    _, _, err = cli.run(command, "-f", cli.file(*Gpus(1, 2).objects.values(), running, ended))
    assert "lack 1 ResourceClaim(s) of running pods, so their devices look unused: default/chat." in err


def test_a_device_whose_claims_consume_nothing_does_not_look_empty(cli):
    w = Gpus(1, 2, device=o.device(slots="4", default="0"), spec={})
    w.start(5)
    assert "d0 Locked 5 claim(s)" in locks(cli, w)[0]
    assert "d1 Clean ░░░░ 0/4" in locks(cli, w)[0]


def test_search_for_idle_reasons_ends_after_few_rounds_with_many_devices(cli, monkeypatch):
    w = Gpus(3, 4)
    for node, apps in (("n000", "abcde"), ("n001", "f"), ("n002", "g")):
        for app in apps:
            w.start(app=app, nodeSelector={HOST: node})
    w.queue(3, requests=[o.request(slots="4", count=2, selectors=[o.cel("true")])])
    rounds, ask = itertools.count(), idle_devices.idle_reasons

    def counted(*arguments):
        assert next(rounds) < 5
        return ask(*arguments)

    monkeypatch.setattr(idle_devices, "idle_reasons", counted)
    monkeypatch.setattr(device_index, "AT_ONCE", 4)
    assert reason(cli, w) == "6 stay clean because the sharing pods need or prefer others."
