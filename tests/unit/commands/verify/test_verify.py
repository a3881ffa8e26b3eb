"""`sharing-affinity verify` before it creates anything."""

import asyncio
import io
import json
import signal
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, cast

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World

from sharing_affinity.commands.verify import planning, trial
from sharing_affinity.engine.reports.lock_table import lock_table
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import FEEDS
from sharing_affinity.process.command_errors import CommandError

NIC = Path(__file__).parents[4] / "examples/nic-subnet.yaml"
A, B = o.nic("a"), o.nic("b")
CORDONED: dict[str, Any] = {
    "unschedulable": True,
    "taints": [{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}],
}


def cluster(*more: dict[str, Any], pools: tuple[str, ...] = ("node-a",)) -> list[dict[str, Any]]:
    """Nodes with two shared NICs each."""
    found = [o.device_class(), *more]
    for pool in pools:
        found += [o.node(pool), o.device_slice(pool=pool), o.metadata_slice(pool=pool)]
    return found


def test_verify_prefers_a_schedulable_node_whose_devices_are_all_free() -> None:
    """Node a has a pod on one of its devices, and node b is cordoned."""
    held = o.allocated(o.claim("real", "x"), "eth2")
    objects = [*cluster(held, pools=("node-a", "node-c")), *cluster(pools=("node-b",))[1:]]
    objects = [{**raw, "spec": CORDONED} if raw["metadata"]["name"] == "node-b" else raw for raw in objects]
    plan = planning.plan(objects, o.DRIVER, [A, A, B], None)
    assert (plan.node, plan.device_class, plan.configs) == ("node-c", o.CLASS, (A, B))


def test_verify_chooses_a_free_node_when_pools_have_node_selectors() -> None:
    """On another node they would get devices for other settings at once."""
    objects = [o.device_class(), o.affinity_driver(), o.fence_rule()]
    objects.append(o.allocated(o.claim("real", "x"), pool="rack-a"))
    for rack in ("a", "b"):
        term = {"matchExpressions": [{"key": "rack", "operator": "In", "values": [rack]}]}
        reached = {"nodeSelectorTerms": [term]}
        objects.append(o.node(f"node-{rack}", labels={"rack": rack}))
        objects.append(o.device_slice([o.device(fence=False)], pool=f"rack-{rack}", nodeSelector=reached))
    assert planning.plan(objects, o.DRIVER, [A, B], None).node == "node-b"


def test_a_rule_of_kubernetes_1_36_taints_the_devices_as_well() -> None:
    rule = {**o.fence_rule(), "apiVersion": "resource.k8s.io/v1beta2"}
    objects = [o.node(), o.device_class(), o.affinity_driver(), rule, o.device_slice([o.device(fence=False)])]
    assert planning.plan(objects, o.DRIVER, [A, B], None).node == "node-a"


def test_verify_can_use_a_drained_and_tainted_node() -> None:
    """The command asks to drain a node if none is free, and nodes with devices often have a taint."""
    own = {"key": "example.com/nic", "effect": "NoSchedule"}
    node = o.node(unschedulable=True, taints=[own, *CORDONED["taints"]])
    objects = [*cluster(pools=()), node, *cluster()[2:]]
    assert planning.plan(objects, o.DRIVER, [A, B], None).node == "node-a"


@pytest.mark.parametrize(
    ("objects", "configs", "said"),
    [
        (cluster(), [A, A], "different values for subnet: all have the same"),
        (cluster(), [A, {"kind": "Other"}], "configuration 2: no value for subnet"),
        (cluster(), [], f"none has one for driver {o.DRIVER}"),
        (cluster(o.device_class("also")), [A, B], "set --device-class to a DeviceClass .*: also, shared-nic"),
        (cluster(o.allocated(o.claim("real", "x"))), [A, B], "has pods that use them"),
        (cluster()[:2], [A, B], "no devices with sharing affinity; run 'sharing-affinity doctor"),
    ],
    ids=["equal", "no value", "none", "two classes", "in use", "no devices"],
)
def test_verify_explains_why_it_cannot_plan_a_test(objects: Any, configs: list[Any], said: str) -> None:
    with pytest.raises(CommandError, match=said):
        planning.plan(objects, o.DRIVER, configs, None)


def test_verify_reads_configs_from_claims_and_from_plain_parameter_files(tmp_path: Path) -> None:
    (tmp_path / "a.json").write_text(json.dumps(A))
    found = planning.read([str(NIC), str(tmp_path / "a.json")], "nic.example.com")
    assert [config.get("subnet") for config in found[:3]] == ["subnet-x", "subnet-y", None]
    assert found[3:] == [A]


def test_only_claims_outside_the_test_namespaces_count_as_other_users_of_a_device() -> None:
    ours = o.allocated(o.claim("one", "a", namespace="verify"))
    free = [ours, o.allocated(o.claim("two", "a"), "eth2"), o.claim("three", "a")]
    held = ours["status"]["allocation"]
    assert not planning.used_by_others(free, "verify", held)
    assert not planning.used_by_others(
        [o.allocated(o.claim("own", namespace="verify-other"))], "verify", held
    )
    assert planning.used_by_others([*free, o.allocated(o.claim("four", "a"))], "verify", held)


def test_the_conflicting_allocation_has_the_same_devices_and_other_settings() -> None:
    held = o.allocated(o.claim("other", "b"), requests=("nic", "more"))["status"]["allocation"]
    held["devices"]["config"].insert(0, {"source": "FromClass", **o.config(o.nic(mtu=9000))})
    made = planning.conflicting(held, A)
    assert planning.used_by_others(
        [{"metadata": {"namespace": ""}, "status": {"allocation": made}}], "x", held
    )
    shares = {result["shareID"] for found in (made, held) for result in found["devices"]["results"]}
    assert len(shares) == 4
    assert [entry["opaque"]["parameters"] for entry in made["devices"]["config"]] == [o.nic(mtu=9000), A]
    assert made["nodeSelector"] == held["nodeSelector"]


@pytest.mark.parametrize("made", [True, False])
def test_the_operator_still_uses_the_driver_after_the_conflicting_allocation(made: bool) -> None:
    """An allocation of today, without the operator's record, means that a scheduler ignores the taint."""
    open_slice = o.device_slice([o.device(fence=False)])
    w = World(o.node(), o.device_class(), o.affinity_driver(), o.fence_rule(), open_slice)
    w.now += 3600.0
    forced = o.allocated(o.claim("forced", "a"))
    held = {**forced["status"]["allocation"], "allocationTimestamp": "2026-01-01T01:00:00Z"}
    w.show({**forced, "status": {"allocation": planning.conflicting(held, A) if made else held}})
    (pool,) = lock_table(w.engine.state)
    assert pool.status is made


class Server:
    """A cluster, and the namespace of the test. ``disturb`` is called before each request, once the namespace
    is there."""

    def __init__(self, disturb: Callable[[], None]) -> None:
        self.objects = {kind.path: [raw for raw in cluster() if raw["kind"] == kind.kind] for kind in FEEDS}
        self.disturb = disturb
        self.namespace = ""

    async def request(self, method: str, path: str, body: Any = None, **_: Any) -> Any:
        if self.namespace:
            self.disturb()
        if path.endswith("accessreviews"):
            return {"status": {"allowed": True}}
        if method == "POST":
            self.namespace = body["metadata"]["name"]
        elif method == "DELETE":
            self.namespace = ""
        elif path.startswith("/api/v1/namespaces/") and not self.namespace:
            raise ApiError(404, "NotFound", "no such namespace")
        return {"metadata": {}, "items": self.objects.get(path), "resources": []}


def verify(server: Server) -> None:
    asyncio.run(trial.check(cast(Any, server), o.DRIVER, [A, B], device_class=None, image="pause", yes=False))


class Closed(io.StringIO):
    def write(self, _: str) -> int:
        raise BrokenPipeError


@pytest.fixture
def signals() -> Iterator[None]:
    numbers = (signal.SIGTERM, signal.SIGHUP)
    before = [signal.signal(number, signal.SIG_IGN) for number in numbers]
    yield
    for number, handler in zip(numbers, before, strict=True):
        signal.signal(number, handler)


def test_verify_pods_have_a_deadline_that_outlasts_the_longest_verify_run() -> None:
    pod = planning.plan(cluster(), o.DRIVER, [A, B], None).pod("first", "pause")
    assert 6 * trial.PATIENCE < pod["spec"]["activeDeadlineSeconds"] < 3600


@pytest.mark.usefixtures("signals")
def test_verify_deletes_its_namespace_after_a_short_api_server_outage() -> None:
    away = iter((True, True))

    def disturb() -> None:
        if next(away, False):
            raise NoAnswerError("cannot connect to the API server")

    server = Server(disturb)
    with pytest.raises(NoAnswerError):
        verify(server)
    assert not server.namespace


@pytest.mark.usefixtures("signals")
def test_verify_deletes_its_namespace_when_the_terminal_is_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    """The same happens to the messages if `head` or `grep -m1` reads them."""
    closed = iter((True,))

    def disturb() -> None:
        if next(closed, False):
            monkeypatch.setattr(sys, "stderr", Closed())
            signal.raise_signal(signal.SIGHUP)

    server = Server(disturb)
    with pytest.raises(KeyboardInterrupt):
        verify(server)
    assert not server.namespace
