"""`shareWithin: Namespace`: the namespace of a claim is part of the lock."""

import json
from collections.abc import Sequence
from typing import Any

import pytest
from harness.builders import objects as o
from harness.cli.commands import Cli
from harness.engine import memory
from harness.engine.node_groups import Scaling, node_group
from harness.engine.preempting import Preempting, budget
from harness.engine.worlds import announced

from sharing_affinity.affinity.extraction import CelEvaluator, environment
from sharing_affinity.api import Extractor, parse_claim
from sharing_affinity.api.extractors import extractor_problems
from sharing_affinity.api.keys import NAMESPACE_KEY
from sharing_affinity.cli.extractors import printing
from sharing_affinity.commands.extractors.impact import impact
from sharing_affinity.commands.preflight.adoption import Proposal, findings
from sharing_affinity.engine import Options, Placed
from sharing_affinity.engine.adoption.replay import replay
from sharing_affinity.engine.reports.inventory import inventory
from sharing_affinity.engine.reports.lock_table import driver_statuses, lock_table
from sharing_affinity.engine.reports.mixed_keys import mixed_devices
from sharing_affinity.runtime.app.webhook import judging
from sharing_affinity.runtime.reporting.driver_conditions import driver_view
from sharing_affinity.runtime.reporting.statuses import pool_status

Json = dict[str, Any]
RED, BLUE, GREEN = "team-red", "team-blue", "team-green"
RECORD = "sharingaffinity.dev/allocation"
ON, OFF = o.affinity_driver(shareWithin="Namespace"), o.affinity_driver()
JOINS = {"labels": {"sharingaffinity.dev/strategy": "NeverSetLock"}}


def cluster(driver: Json = ON, devices: int = 2, mode: str = "off", **options: Any) -> Preempting:
    nics = [o.device(f"eth{number + 1}") for number in range(devices)]
    return Preempting(mode, o.node(), driver, o.device_slice(nics), **options)


def shared_before(devices: int = 1, mode: str = "off") -> Preempting:
    """Pods `red` and `blue` shared eth1 when the field was set."""
    w = cluster(OFF, devices, mode)
    assert w.start("red", "A", namespace=RED) == w.start("blue", "A", namespace=BLUE) == ["eth1"]
    w.show(ON)
    w.run()
    return w


def locks(w: Preempting) -> dict[str, str]:
    """The locks, which a new process must find as well."""
    assert memory.fingerprint(w.engine) == memory.fingerprint(w.restarted().engine)
    return w.locks()


def unhealthy(w: Preempting) -> list[str]:
    w.show(o.fence_rule())  # the operator makes it, and Ready waits for it
    (status,) = driver_statuses(w.engine.state, w.now)
    conditions = driver_view(status, rules_served=True)["conditions"]
    return [condition["type"] for condition in conditions if condition["status"] == "False"]


def with_record_keys(claim: Json, keys: Json) -> Json:
    record = json.loads(claim["metadata"]["annotations"][RECORD])
    record["results"][0]["keys"] = keys
    return {**claim, "metadata": {**claim["metadata"], "annotations": {RECORD: json.dumps(record)}}}


@pytest.mark.parametrize("scoring", [False, True])
@pytest.mark.parametrize(("extractors", "rest"), [([o.SUBNET], ",subnet=A"), ([], "")])
def test_only_claims_of_one_namespace_share(extractors: Sequence[Json], rest: str, scoring: bool) -> None:
    w = cluster(o.affinity_driver(extractors, shareWithin="Namespace"), scoring=scoring)
    namespaces = (RED, BLUE, RED, BLUE, GREEN)
    found = [w.start(f"pod-{n}", "A", namespace=namespace) for n, namespace in enumerate(namespaces)]
    assert found == [["eth1"], ["eth2"], ["eth1"], ["eth2"], []]
    assert locks(w) == {"eth1": f"@namespace={RED}{rest}", "eth2": f"@namespace={BLUE}{rest}"}
    w.end("pod-0", RED)
    w.end("pod-2", RED)
    w.wait(10)
    assert w.devices("pod-4", GREEN) == ["eth1"]


def test_other_keys_still_count_within_a_namespace() -> None:
    w = cluster(devices=1)
    w.start("first", "A", namespace=RED)
    assert w.start("second", "B", namespace=RED) == []
    assert "other values of sharing affinity key subnet." in w.answers["second"].message


@pytest.mark.parametrize("subnet", ["A", "B"])
def test_a_waiter_learns_neither_the_other_namespace_nor_its_settings(subnet: str) -> None:
    w = cluster(devices=1)
    w.start("holder", "A", namespace=RED)
    w.start("waiter", subnet, namespace=BLUE)
    message = w.answers["waiter"].message
    assert "device is in use by pods of another namespace." in message
    assert RED not in message


def test_a_claim_with_two_requests_joins_only_its_own_namespace() -> None:
    w = cluster(devices=3, scoring=True)
    w.start("red", "A", namespace=RED)
    w.start("blue", "A", namespace=BLUE)
    two = {"requests": [o.request(count=2)]}
    assert w.start("two", "A", namespace=BLUE, claim=two) == ["eth2", "eth3"]


def test_pools_with_extractors_of_their_own_keep_namespaces_apart() -> None:
    w = Preempting("off", *o.equipped("node-a"), o.affinity_driver([], shareWithin="Namespace"))
    assert (w.start("red", "A", namespace=RED), w.start("blue", "A", namespace=BLUE)) == (["eth1"], ["eth2"])
    assert locks(w)["eth1"] == f"@namespace={RED},subnet=A"
    w.gone("SharingAffinityDriver", o.DRIVER)
    assert locks(w) == {"eth1": "subnet=A", "eth2": "subnet=A"}


def test_admin_access_passes() -> None:
    w = cluster(devices=1)
    w.start("holder", "A", namespace=RED)
    admin = {"requests": [o.request(adminAccess=True)]}
    assert w.start("monitor", None, namespace=BLUE, claim=admin) == ["eth1"]


def test_an_unknown_value_fails_closed() -> None:
    w = cluster(o.affinity_driver(shareWithin="Team"))
    assert w.start("pod", "A") == []
    assert "spec.shareWithin: Team" in w.answers["pod"].message


def test_no_extractor_can_supply_the_namespace(cli: Cli) -> None:
    assert extractor_problems([Extractor(NAMESPACE_KEY, '"x"')])
    for owner in (o.affinity_driver, o.metadata_slice):
        assert cli.run("lint", "-f", cli.file(owner([{**o.SUBNET, "name": NAMESPACE_KEY}])))[0] == 1
    w = cluster(o.affinity_driver([{**o.SUBNET, "name": "namespace"}], shareWithin="Namespace"), devices=1)
    w.start("holder", RED, namespace=RED)
    assert w.start("intruder", RED, namespace=BLUE) == []
    assert locks(w) == {"eth1": f"@namespace={RED},namespace={RED}"}


def test_the_record_is_the_same_with_and_without_the_field() -> None:
    def record(driver: Json) -> list[Json]:
        w = cluster(driver)
        w.start("pod", "A", namespace=RED)
        stored = w.objects["ResourceClaim", RED, "pod"]["metadata"]["annotations"][RECORD]
        return [result["keys"] for result in json.loads(stored)["results"]]

    assert record(ON) == record(OFF) == [{"subnet": "A"}]


def test_an_edited_record_opens_the_device_to_no_other_namespace() -> None:
    w = cluster(devices=1)
    w.start("holder", "A", namespace=RED)
    w.show(with_record_keys(w.objects["ResourceClaim", RED, "holder"], {NAMESPACE_KEY: BLUE, "subnet": "A"}))
    assert w.start("blue", "A", namespace=BLUE) == []
    assert locks(w) == {"eth1": f"@namespace={RED},subnet=A"}


@pytest.mark.parametrize("keys", [{"subnet": "A"}, {NAMESPACE_KEY: BLUE, "subnet": "A"}])
def test_a_write_that_may_still_arrive_holds_for_the_namespace_of_its_claim(keys: Json) -> None:
    w = cluster(devices=1)
    claim = o.claim("lost", "A", namespace=RED)
    w.show(claim, o.pod("lost", namespace=RED))
    placed = w.decide("lost", RED)
    assert isinstance(placed, Placed)
    w.show(with_record_keys(announced(claim, placed.writes[0]), keys))
    assert w.restarted().locks() == {"eth1": f"@namespace={RED},subnet=A"}


def test_turning_it_on_closes_a_shared_device_without_an_alarm_until_one_namespace_is_left() -> None:
    w = shared_before()
    assert locks(w) == {"eth1": "@namespace=(several),subnet=A"}
    for namespace in (RED, BLUE, GREEN):
        assert w.start(f"new-{namespace}", "A", namespace=namespace) == []
    w.wait(60)
    assert (mixed_devices(w.engine.state), w.events, unhealthy(w)) == ((), [], ["PodsSeparated"])
    assert not w.engine.deallocations(w.now)
    status = pool_status(*lock_table(w.engine.state))
    assert (status["counts"]["locked"], status["counts"]["blocked"]) == (1, 0)
    assert "takes no other workload" in status["devices"][0]["message"]
    assert replay(inventory(w.engine.state), [], {o.DRIVER}).effects == ()

    w.end("blue", BLUE)
    w.wait(10)
    assert [bool(w.devices(f"new-{name}", name)) for name in (RED, BLUE, GREEN)] == [True, False, False]
    assert locks(w) == {"eth1": f"@namespace={RED},subnet=A"}


def test_turning_it_off_lets_the_waiters_in() -> None:
    w = shared_before()
    assert w.start("green", "A", namespace=GREEN) == []
    w.show(OFF)
    w.wait(10)
    assert w.devices("green", GREEN) == ["eth1"]
    assert locks(w) == {"eth1": "subnet=A"}


def test_different_settings_still_raise_the_alarm() -> None:
    w = shared_before()
    w.show(o.allocated(o.claim("odd", "B", namespace=RED)), o.pod("odd", namespace=RED, nodeName="node-a"))
    (mixed,) = mixed_devices(w.engine.state)
    assert [notice.name for notice in mixed.notices if "delete this pod" in notice.message] == ["odd"]
    assert all("sharing affinity key subnet;" in notice.message for notice in mixed.notices)
    assert (locks(w), unhealthy(w)) == ({"eth1": "Unreconstructable"}, ["KeysConsistent", "PodsSeparated"])
    assert w.lock("eth1").holders[0].name == "odd"


def test_a_holder_with_unknown_keys_does_not_make_namespaces_a_mix() -> None:
    w = shared_before()
    w.show(o.allocated(o.claim("bare", namespace=RED)))
    assert (locks(w), mixed_devices(w.engine.state)) == ({"eth1": "Unreconstructable"}, ())


@pytest.mark.parametrize("extractors", [[o.SUBNET], []])
def test_a_claim_that_only_joins_waits_for_a_lock_of_its_namespace(extractors: Sequence[Json]) -> None:
    w = cluster(o.affinity_driver(extractors, shareWithin="Namespace"))
    w.start("red", "A", namespace=RED)
    assert w.start("batch", "A", namespace=BLUE, claim=JOINS) == []
    w.start("blue", "A", namespace=BLUE)
    w.wait(10)
    assert w.devices("batch", BLUE) == ["eth2"]


def test_a_gang_waits_whole_for_a_device_of_its_own() -> None:
    w = cluster(devices=1)
    w.start("red", "A", namespace=RED)
    group = {"apiVersion": "scheduling.k8s.io/v1beta1", "kind": "PodGroup", "metadata": o.meta("gang", BLUE)}
    w.show({**group, "spec": {"schedulingPolicy": {"gang": {"minCount": 2}}}})
    for name in "ab":
        w.start(name, "A", namespace=BLUE, schedulingGroup={"podGroupName": "gang"})
    assert [w.devices(name, BLUE) for name in "ab"] == [[], []]
    w.end("red", RED)
    w.wait(10)
    assert [w.devices(name, BLUE) for name in "ab"] == [["eth1"], ["eth1"]]


def test_preferred_keys_leave_the_reserve_of_clean_devices_to_other_namespaces() -> None:
    w = cluster(o.affinity_driver([{**o.SUBNET, "preferred": True}], shareWithin="Namespace"), scoring=True)
    assert w.start("a", "A", namespace=RED) == w.start("b", "B", namespace=RED) == ["eth1"]
    assert w.start("blue", "A", namespace=BLUE) == ["eth2"]


def test_preemption_evicts_only_the_other_namespace() -> None:
    w = shared_before(mode="evict")
    w.start("waiter", "A", 10, namespace=BLUE)
    assert w.evicted == ["red"]
    told = [w.answers["waiter"].message, str(w.objects["Pod", BLUE, "waiter"]["status"]["conditions"])]
    assert RED not in "".join(told).replace(w.objects["Pod", RED, "red"]["metadata"]["uid"], "")
    ((_, _, message),) = w.events
    assert BLUE not in message
    w.end("red", RED)
    assert w.devices("waiter", BLUE) == ["eth1"]
    assert locks(w) == {"eth1": f"@namespace={BLUE},subnet=A"}


def test_a_budget_of_another_namespace_stays_anonymous() -> None:
    w = cluster(devices=1, mode="evict")
    w.show(budget("pdb", 0, namespace=RED))
    w.start("holder", "A", namespace=RED, labels={"guard": "pdb"})
    w.start("waiter", "A", 10, namespace=BLUE)
    w.wait(10)
    assert (w.evicted, w.closed()) == ([], {"eth1": "waiter"})
    assert RED not in w.answers["waiter"].message


@pytest.mark.parametrize(("driver", "nodes"), [(OFF, 1), (ON, 2)])
def test_planned_nodes_keep_namespaces_apart(driver: Json, nodes: int) -> None:
    w = Scaling(node_group(), driver)
    w.remember()
    for namespace in (RED, BLUE, GREEN):
        w.want("A", "A", namespace=namespace)
    assert len(w.wishes()) == nodes
    for number in range(nodes):
        w.boot(f"new-{number}")
    w.wait(10)
    assert all(isinstance(answer, Placed) for answer in w.answers.values())


@pytest.mark.parametrize("devices", [2, 1])
def test_preflight_lists_shared_devices_and_finds_that_their_pods_can_return(devices: int) -> None:
    w = shared_before(devices)
    w.show(OFF)
    found = list(findings(w.objects.values(), Proposal((o.DRIVER,), (ON,)), Options(), "default"))
    assert any(f.verdict == "warning" and "mixed in key @namespace: node-a/eth1" in f.found for f in found)
    assert [f.verdict for f in found if f.check == "workloads"] == ["ok"]


def test_a_plan_of_extractors_shows_the_field(capsys: pytest.CaptureFixture[str]) -> None:
    claims = [parse_claim(raw) for raw in shared_before().objects.values() if raw["kind"] == "ResourceClaim"]
    same = {"node-a": (Extractor("subnet", o.SUBNET["expression"]),)}

    def plan(*by_namespace: bool) -> tuple[bool, str]:
        changes = impact(o.DRIVER, {"node-a": ["eth1"]}, same, same, claims, CelEvaluator(), by_namespace)
        assert not changes[0].breaks
        printing.show(changes, [])
        return printing.as_json(changes[0])["changes"], capsys.readouterr().out

    changes, told = plan(False, True)
    assert changes
    assert "sets shareWithin\n  device eth1: its pods stay" in told
    assert "Locked @namespace=(several),subnet=A" in told
    assert "removes shareWithin" in plan(True, False)[1]
    assert plan(True, True)[0] is False


def test_the_native_field_cannot_do_it(cli: Cli) -> None:
    file = cli.file(o.affinity_driver([], shareWithin="Namespace"))
    assert cli.run("lint", "-f", file)[0] == 0
    code, out, _ = cli.run("lint", "--target", "native", "-f", file, "-o", "json")
    assert (code, [found["path"] for found in json.loads(out)["findings"]]) == (1, ["spec.shareWithin"])


def test_the_webhook_accepts_the_field() -> None:
    assert judging.judge_driver(ON, OFF, environment()) == []


def test_the_commands_show_the_namespace_in_the_lock(cli: Cli) -> None:
    w = shared_before(devices=2)
    w.start("green", "A", namespace=GREEN)
    waiter = [o.claim("waiter", "A", namespace=RED), o.pod("waiter", namespace=RED)]
    held = [raw for raw in w.objects.values() if raw["kind"] != "Pod"]
    file = cli.file(*held, *waiter)
    expected = [{NAMESPACE_KEY: name, "subnet": "A"} for name in ("(several)", GREEN)]

    assert [
        device["lock"] for device in cli.answer("simulate", "-f", file, warning="eth1 is mixed")["devices"]
    ] == expected
    assert [device["lock"] for device in cli.answer("locks", "-f", file)["pools"][0]["devices"]] == expected
    assert [lock["lock"] for lock in cli.answer("capacity", "-f", file)["drivers"][0]["locks"]] == expected
    code, out, _ = cli.run("explain", "pod", "waiter", "-n", RED, "-f", file)
    assert (code, "@namespace" in out, GREEN in out) == (1, True, False)
