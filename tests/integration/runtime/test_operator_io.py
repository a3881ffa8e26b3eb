"""Client, reflector, writer and lease on a real API server, through a proxy that breaks things on purpose.

No engine here: orders to the writer are made by hand, so that every outcome can be forced.
"""

import asyncio
import itertools
import json
import random
import threading
import time
import uuid
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from harness.builders import objects as o
from harness.builders import real_pods
from harness.control_plane.background import in_background
from harness.control_plane.faults import FaultProxy, Rule
from harness.control_plane.operator import FINALIZER, MERGE, RECORD, SYSTEM, account
from structlog.testing import capture_logs

from e2e.cluster import PATIENCE, Cluster
from e2e.errors import ApiError as ClusterApiError
from sharing_affinity.api import parse_pod
from sharing_affinity.api.stored.marks import GUARD_ENTRY, guard_for
from sharing_affinity.api.stored.record import Record, RecordedResult, decode
from sharing_affinity.engine import ClaimWrite, Deallocation
from sharing_affinity.kube import wire
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.kube.kinds import CLAIMS, PODS, Kind
from sharing_affinity.kube.outcome import WriteOutcome
from sharing_affinity.kube.reflector import Change, ListBegun, ListEnded, Reflector, Removal, Upsert
from sharing_affinity.kubeconfig.login import Login
from sharing_affinity.process.clock import elapsed
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime import preflight
from sharing_affinity.runtime.leader.lease import Elector, Timing
from sharing_affinity.runtime.writes.claims_client import ClaimsClient
from sharing_affinity.runtime.writes.writer import Writer

pytestmark = [pytest.mark.integration, pytest.mark.faults]

PARAMETERS = {"kind": "NICConfig", "nested": {"list": [1, None], "none": None}, "raw": 1, "subnet": "a"}
#: As other clients send it: bytes that no JSON library of ours would write.
AWKWARD = (
    b'{ "url": "x?a=1\\u0026b","plain":"<&>","float":1.10,"big":1e21,"long":12345678901234567890,'
    b'"umlaut":"\\u00fc","null":null,"z":{"b":1,"a":[1.0,null]}}'
)

Object = dict[str, Any]


@pytest.fixture
def proxy(control_plane: Cluster) -> Iterator[FaultProxy]:
    with FaultProxy(control_plane.kubeconfig) as running:
        yield running


@pytest.fixture
async def client(kubeconfig: Path, proxy: FaultProxy, tmp_path: Path) -> AsyncIterator[Client]:
    async with Client(Login(str(proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig")))) as made:
        yield made


class Claims:
    """Claims in one namespace, made and looked at behind the proxy."""

    def __init__(self, cluster: Cluster, namespace: str) -> None:
        self.cluster, self.namespace = cluster, namespace
        self.path = f"/apis/resource.k8s.io/v1/namespaces/{namespace}/resourceclaims"

    def create(self, name: str) -> Object:
        spec = {
            "devices": {
                "requests": [{"name": "nic", "exactly": {"deviceClassName": "nic.example.com"}}],
                "config": [{"opaque": {"driver": "nic.example.com", "parameters": PARAMETERS}}],
            }
        }
        stored: Object = self.cluster.request("POST", self.path, {"metadata": {"name": name}, "spec": spec})
        return stored

    def get(self, name: str) -> Object:
        found: Object = self.cluster.request("GET", f"{self.path}/{name}")
        return found

    def touch(self, name: str) -> Object:
        change = {"metadata": {"labels": {"touched": uuid.uuid4().hex}}}
        return self.patch(name, change)

    def patch(self, name: str, change: Object) -> Object:
        stored: Object = self.cluster.request("PATCH", f"{self.path}/{name}", change, content_type=MERGE)
        return stored

    def delete(self, name: str) -> None:
        self.cluster.request("DELETE", f"{self.path}/{name}")


@pytest.fixture
def claims(control_plane: Cluster, namespace: str) -> Claims:
    return Claims(control_plane, namespace)


USER = str(uuid.uuid4())


def order(claim: Object, device: str = "eth1") -> ClaimWrite:
    """What an engine would decide for the claim."""
    allocation = o.allocated(claim, device, driver="nic.example.com")["status"]["allocation"]
    (given,) = allocation["devices"]["results"]
    meta, stamp = claim["metadata"], allocation["allocationTimestamp"]
    where = (given["request"], given["driver"], given["pool"], device, given["shareID"])
    result = RecordedResult(*where, (("subnet", "a"),))
    return ClaimWrite(
        meta["namespace"],
        meta["name"],
        meta["uid"],
        meta["resourceVersion"],
        allocation,
        Record("", stamp, (result,)),
        # Of a kind that kube-controller-manager does not know, so that it leaves the reservation alone.
        {"apiGroup": "example.com", "resource": "things", "name": "user", "uid": USER},
    )


def make_writer(client: Client, budget: float = 600.0, timeout: float = PATIENCE) -> Writer:
    until = time.monotonic() + budget
    return Writer(
        client,
        budget=lambda: until - time.monotonic(),
        pacer=Pacer(1000, 1000),
        new_id=lambda: uuid.uuid4().hex,
        random=random.Random(1),
        timeout=timeout,
    )


@asynccontextmanager
async def collect(
    client: Client, kind: Kind, **options: Any
) -> AsyncIterator[tuple[Reflector, list[Change]]]:
    seen: list[Change] = []

    async def deliver(kind: Kind, changes: list[Change]) -> None:
        seen.extend(changes)

    feed = Reflector(client, kind, deliver, random=random.Random(1), **options)
    async with in_background(feed.run()):
        yield feed, seen


async def until(what: str, probe: Any, seconds: float = PATIENCE) -> None:
    deadline = time.monotonic() + seconds
    while not probe():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        await asyncio.sleep(0.02)


# -- writer ---------------------------------------------------------------------------------------------


async def test_writer_stores_allocation_reservation_record_and_finalizer(
    client: Client, claims: Claims
) -> None:
    wanted = order(claims.create("c"))

    result = await make_writer(client).write(wanted)

    assert result.outcome is WriteOutcome.WRITTEN
    stored = claims.get("c")
    assert stored["metadata"]["resourceVersion"] == result.resource_version
    assert FINALIZER in stored["metadata"]["finalizers"]
    record = decode(stored["metadata"]["annotations"][RECORD])
    assert record is not None
    assert record.attempt
    assert record.results == wanted.record.results
    assert stored["status"]["allocation"] == wanted.allocation
    assert stored["spec"]["devices"]["config"][0]["opaque"]["parameters"] == PARAMETERS
    assert stored["status"]["reservedFor"] == [wanted.reserved_for]


async def test_opaque_parameters_that_json_encoding_would_change_are_preserved_byte_for_byte(
    control_plane: Cluster, client: Client, claims: Claims
) -> None:
    """The server refuses every patch of such a claim: its own JSON round trip changes the spec."""
    body = json.dumps(
        {
            "metadata": {"name": "c"},
            "spec": {
                "devices": {
                    "requests": [{"name": "nic", "exactly": {"deviceClassName": "nic.example.com"}}],
                    "config": [{"opaque": {"driver": "nic.example.com", "parameters": "HERE"}}],
                }
            },
        }
    )
    async with Client(Login(str(control_plane.kubeconfig))) as admin:
        await admin.exchange("POST", claims.path, body.encode().replace(b'"HERE"', AWKWARD))
        before = await admin.exchange("GET", f"{claims.path}/c", accept=wire.MEDIA_TYPE)
        assert AWKWARD in before
        claim = claims.get("c")
        writer = make_writer(client)

        result = await writer.write(order(claim))
        assert result.outcome is WriteOutcome.WRITTEN, result.message
        stored = await admin.exchange("GET", f"{claims.path}/c", accept=wire.MEDIA_TYPE)
        assert AWKWARD in stored
        await free(writer, claims, "c")

        after = wire.read_metadata(await admin.exchange("GET", f"{claims.path}/c", accept=wire.MEDIA_TYPE))
        assert after.finalizers == ()
        assert RECORD not in after.annotations


POD = {"resource": "pods", "name": "web.0", "uid": USER}


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ([guard_for(POD)], [POD]),
        ([guard_for(POD), POD], [POD]),
        ([POD, GUARD_ENTRY], [POD]),
        ([GUARD_ENTRY], None),
    ],
    ids=["for a pod", "without the policy", "of an earlier release", "for a gang"],
)
async def test_urgent_guard_removal_does_not_wait_for_the_rate_limit(client, claims, before, after):
    pacer = Pacer(1e-6, 1)
    await pacer.wait()
    writer = Writer(client, budget=lambda: 60, pacer=pacer, new_id=str, random=random.Random(1))
    claim = claims.create("c")
    # kube-controller-manager would remove the entry of a pod that does not exist.
    spec = {"containers": [{"name": "main", "image": "none"}], "schedulerName": "nobody"}
    pods = replace(PODS, within=claims.namespace).path
    pod = claims.cluster.request("POST", pods, {"metadata": {"name": POD["name"]}, "spec": spec})
    before, after = json.loads(json.dumps([before, after]).replace(USER, pod["metadata"]["uid"]))
    status = {"allocation": order(claim).allocation, "reservedFor": before}
    claims.patch("c/status", {"status": status})

    stored = await asyncio.wait_for(writer.unguard(claims.namespace, "c", urgent=True), 60)

    assert stored["status"].get("reservedFor") == after


async def test_guard_reservation_is_removed_from_a_claim_that_is_being_deleted(client, claims):
    writer = make_writer(client)
    await writer.write(replace(order(claims.create("c")), reserved_for=POD, guarded=True))
    assert claims.get("c")["status"]["reservedFor"] == [guard_for(POD)]
    claims.delete("c")

    assert "reservedFor" not in (await writer.unguard(claims.namespace, "c"))["status"]


async def test_guard_removal_fails_when_the_resource_version_of_the_claim_has_changed(client, claims):
    writer = make_writer(client)
    written = await writer.write(replace(order(claims.create("c")), reserved_for=POD, guarded=True))
    claims.touch("c")

    with pytest.raises(ApiError, match="the claim has changed"):
        await writer.unguard(claims.namespace, "c", version=written.resource_version)


async def test_write_ends_in_a_conflict_when_the_claim_changed_since_the_decision(
    client: Client, claims: Claims
) -> None:
    wanted = order(claims.create("c"))
    claims.touch("c")

    result = await make_writer(client).write(wanted)

    assert result.outcome is WriteOutcome.CONFLICT
    assert "allocation" not in claims.get("c").get("status", {})


async def test_claim_changed_between_metadata_and_status_write_ends_unallocated_and_clean(
    client: Client, claims: Claims, proxy: FaultProxy
) -> None:
    wanted, writer = order(claims.create("c")), make_writer(client)
    second = proxy.add(Rule("PUT", "/status", held=threading.Event(), times=1))
    writing = asyncio.create_task(writer.write(wanted))
    await until("the second write", lambda: second.hits)
    await asyncio.to_thread(claims.touch, "c")
    second.held.set()

    # The conflict may be the answer to an echo of a write that was applied.
    assert (await writing).outcome is WriteOutcome.UNKNOWN
    assert await writer.refute(claims.namespace, "c", wanted.uid) is True
    stored = claims.get("c")
    assert RECORD not in stored["metadata"].get("annotations", {})
    assert "finalizers" not in stored["metadata"]
    assert "allocation" not in stored.get("status", {})


async def test_nothing_is_allocated_if_the_decision_is_withdrawn_before_the_status_write(
    client: Client, claims: Claims
) -> None:
    wanted = iter((True, False))

    result = await make_writer(client).write(order(claims.create("c")), lambda: next(wanted))

    assert result.outcome is WriteOutcome.RETRY
    assert "allocation" not in claims.get("c").get("status", {})


async def test_a_deleted_or_replaced_claim_is_not_written(client: Client, claims: Claims) -> None:
    first, second = order(claims.create("gone")), order(claims.create("replaced"))
    claims.delete("gone")
    claims.delete("replaced")
    claims.create("replaced")
    writer = make_writer(client)

    assert (await writer.write(first)).outcome is WriteOutcome.GONE
    assert (await writer.write(second)).outcome in (WriteOutcome.GONE, WriteOutcome.CONFLICT)
    assert "allocation" not in claims.get("replaced").get("status", {})


async def test_existing_allocation_of_a_claim_is_not_overwritten(client: Client, claims: Claims) -> None:
    writer = make_writer(client)
    claims.create("c")
    other = order(claims.get("c"), "eth9")
    await writer.write(other)

    result = await writer.write(order(claims.get("c")))

    assert result.outcome is WriteOutcome.TAKEN
    assert claims.get("c")["status"]["allocation"] == other.allocation


async def test_allocation_is_found_stored_when_only_the_response_to_its_write_was_lost(
    client: Client, claims: Claims, proxy: FaultProxy
) -> None:
    proxy.add(Rule("PUT", "/status", reset="after", times=1))
    wanted, writer = order(claims.create("c")), make_writer(client)

    assert (await writer.write(wanted)).outcome is WriteOutcome.UNKNOWN
    assert await writer.refute(claims.namespace, "c", wanted.uid) is False
    assert claims.get("c")["status"]["allocation"] == wanted.allocation


@pytest.mark.parametrize(
    "fault", [{"reset": "before"}, {"answer": (500, "InternalError")}], ids=["reset", "500"]
)
async def test_status_write_with_unknown_outcome_is_resolved_by_removing_the_record_annotation(
    client: Client, claims: Claims, proxy: FaultProxy, fault: Object
) -> None:
    # Twice, since aiohttp sends a PUT again by itself when a connection that was kept alive turns out dead.
    proxy.add(Rule("PUT", "/status", times=2, **fault))
    wanted, writer = order(claims.create("c")), make_writer(client)

    assert (await writer.write(wanted)).outcome is WriteOutcome.UNKNOWN
    assert await writer.refute(claims.namespace, "c", wanted.uid) is True
    stored = claims.get("c")
    assert RECORD not in stored["metadata"].get("annotations", {})
    assert "finalizers" not in stored["metadata"]
    patches = [what for _, method, _, what in proxy.log if method == "PATCH"]
    assert patches == ["200", "200"], "the record was set and taken off again"


async def test_timed_out_status_write_fails_with_a_conflict_when_it_reaches_the_server_late(
    client: Client, claims: Claims, proxy: FaultProxy
) -> None:
    """The hard case: the PUT times out here and reaches the server later. It must fail there."""
    late = proxy.add(Rule("PUT", "/status", held=threading.Event(), times=1))
    wanted, writer = order(claims.create("c")), make_writer(client, timeout=2.0)

    assert (await writer.write(wanted)).outcome is WriteOutcome.UNKNOWN
    assert await writer.refute(claims.namespace, "c", wanted.uid) is True
    late.held.set()
    await until("the late PUT", lambda: any(method == "PUT" for _, method, _, _ in proxy.log))
    assert next(what for _, method, _, what in proxy.log if method == "PUT") == "409"
    assert "allocation" not in claims.get("c").get("status", {})


async def test_no_status_write_is_sent_when_the_response_to_the_metadata_write_is_lost(
    client: Client, claims: Claims, proxy: FaultProxy
) -> None:
    proxy.add(Rule("PATCH", "/resourceclaims/", reset="after", times=1))
    wanted = order(claims.create("c"))

    result = await make_writer(client).write(wanted)

    assert result.outcome is WriteOutcome.RETRY
    assert [method for _, method, _, _ in proxy.log] == ["PATCH"]


async def test_write_is_retried_after_http_429(client: Client, claims: Claims, proxy: FaultProxy) -> None:
    proxy.add(Rule("PUT", "/status", answer=(429, "TooManyRequests"), retry_after=1, times=1))
    started = time.monotonic()

    result = await make_writer(client).write(order(claims.create("c")))

    assert result.outcome is WriteOutcome.WRITTEN
    assert time.monotonic() - started >= 1.0


async def test_outcome_is_unknown_when_every_status_write_gets_http_429(
    client: Client, claims: Claims, proxy: FaultProxy
) -> None:
    """HTTP clients repeat a PUT by themselves if the connection drops."""
    proxy.add(Rule("PUT", "/status", answer=(429, "TooManyRequests")))

    assert (await make_writer(client).write(order(claims.create("c")))).outcome is WriteOutcome.UNKNOWN


async def test_writer_sends_no_request_without_the_lease(
    client: Client, claims: Claims, proxy: FaultProxy
) -> None:
    wanted = order(claims.create("c"))

    result = await make_writer(client, budget=-1.0).write(wanted)

    assert result.outcome is WriteOutcome.NO_LEASE
    assert proxy.log == []


async def test_no_status_write_is_sent_when_the_lease_expires_during_the_metadata_write(
    client: Client, claims: Claims, proxy: FaultProxy
) -> None:
    proxy.add(Rule("PATCH", "/resourceclaims/", delay_answer=0.6, times=1))
    wanted = order(claims.create("c"))

    result = await make_writer(client, budget=0.5, timeout=5).write(wanted)

    assert result.outcome in (WriteOutcome.NO_LEASE, WriteOutcome.RETRY)
    assert not any(method == "PUT" for _, method, _, _ in proxy.log)


async def test_slow_writes_in_one_namespace_do_not_delay_another_namespace(
    control_plane: Cluster, client: Client, claims: Claims, proxy: FaultProxy
) -> None:
    """A webhook makes every write of one namespace take as long as it may."""
    control_plane.request("POST", "/api/v1/namespaces", {"metadata": {"name": f"{claims.namespace}-x"}})
    others = Claims(control_plane, f"{claims.namespace}-x")
    webhook = proxy.add(Rule("PATCH", f"/namespaces/{claims.namespace}/", hang=3600))
    writer, orders = make_writer(client), [order(claims.create(f"c{number}")) for number in range(40)]

    async with in_background(*map(writer.write, orders)) as slow:
        await until("the slow writes", lambda: webhook.hits)
        assert (await writer.write(order(others.create("c")))).outcome is WriteOutcome.WRITTEN
        assert not any(task.done() for task in slow)
    control_plane.request("DELETE", f"/api/v1/namespaces/{others.namespace}")


async def test_a_missing_binding_permission_is_reported(
    control_plane: Cluster, client: Client, claims: Claims, proxy: FaultProxy, tmp_path: Path
) -> None:
    """The server answers 422 and not 403, which must not pass for bad data."""
    name = "no-binding"
    written = ["resourceclaims", "resourceclaims/status", "resourceclaims/binding"]
    rule = {"apiGroups": ["resource.k8s.io"], "resources": written, "verbs": ["*"]}
    kubeconfig = account(control_plane, claims.namespace, name, rule)
    policies = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies"
    policy = f"{policies}/sharing-affinity-record-claims"
    before = control_plane.request("GET", policy)["spec"]["variables"]
    named = f"request.userInfo.username == 'system:serviceaccount:{claims.namespace}:{name}'"
    operator = {"name": "operator", "expression": named}
    variables = [operator if variable["name"] == "operator" else variable for variable in before]
    control_plane.request("PATCH", policy, {"spec": {"variables": variables}}, content_type=MERGE)
    try:
        async with Client(Login(str(proxy.kubeconfig(kubeconfig, tmp_path / "limited")))) as limited:
            writer = make_writer(limited)
            for number in itertools.count():
                result = await writer.write(order(claims.create(f"c{number}")))
                # Until the server has loaded the policy and the role, it refuses for other reasons.
                if "resourceclaims/binding" in result.message or number > 50:
                    break
                await asyncio.sleep(0.2)
    finally:
        control_plane.request("PATCH", policy, {"spec": {"variables": before}}, content_type=MERGE)
        # The server follows its policies with a delay, and whatever comes after needs them as they were.
        for number in range(50):
            restored = await make_writer(client).write(order(claims.create(f"again{number}")))
            if restored.outcome is WriteOutcome.WRITTEN:
                break
            await asyncio.sleep(0.2)

    assert result.outcome is WriteOutcome.FORBIDDEN
    assert "resourceclaims/binding" in result.message


def deallocation(claim: Object, *pods: Object) -> Deallocation:
    """The next step for a claim as it is, for these pods and the one of `order`."""
    meta = claim["metadata"]
    names = {pod["metadata"]["uid"]: pod["metadata"]["name"] for pod in pods} | {USER: "user"}
    return Deallocation(
        meta["namespace"], meta["name"], meta["uid"], meta["resourceVersion"], "unused", names
    )


async def free(writer: Writer, claims: Claims, name: str) -> None:
    """Take an allocation back: the reservation first."""
    assert (await writer.release(deallocation(claims.get(name)))).outcome is WriteOutcome.WRITTEN
    status = claims.get(name)["status"]
    assert status["allocation"]
    assert "reservedFor" not in status
    assert (await writer.release(deallocation(claims.get(name)))).outcome is WriteOutcome.WRITTEN


async def test_deallocation_removes_allocation_record_and_finalizer(client: Client, claims: Claims) -> None:
    writer = make_writer(client)
    await writer.write(order(claims.create("c")))

    await free(writer, claims, "c")

    stored = claims.get("c")
    assert "allocation" not in stored.get("status", {})
    assert RECORD not in stored["metadata"].get("annotations", {})
    assert "finalizers" not in stored["metadata"]


async def test_claim_is_not_deallocated_when_it_is_in_use_or_has_changed(
    client: Client, claims: Claims
) -> None:
    writer = make_writer(client)
    await writer.write(order(claims.create("c")))
    claim = claims.get("c")

    for step in (
        replace(deallocation(claim), pods={}),
        replace(deallocation(claim), resource_version=claim["metadata"]["resourceVersion"] + "0"),
    ):
        assert (await writer.release(step)).outcome is WriteOutcome.CONFLICT
    assert claims.get("c")["status"] == claim["status"]


@pytest.mark.parametrize("how", ["bound", "nominated"])
async def test_claim_is_not_deallocated_while_its_pod_is_being_bound(
    control_plane: Cluster, client: Client, claims: Claims, how: str
) -> None:
    """The API server knows it first; the watch of pods may be late."""
    writer = make_writer(client)
    path = f"/api/v1/namespaces/{claims.namespace}/pods"
    spec = {"containers": [{"name": "main", "image": "none"}], "schedulerName": "nobody"}
    if how == "bound":
        spec["nodeName"] = "somewhere"
    pod = control_plane.request("POST", path, {"metadata": {"name": "p"}, "spec": spec})
    if how == "nominated":
        change = {"status": {"nominatedNodeName": "somewhere"}}
        control_plane.request("PATCH", f"{path}/p/status", change, content_type=MERGE)
    await writer.write(order(claims.create("c")))

    result = await writer.release(deallocation(claims.get("c"), pod))
    assert (result.outcome, result.message) == (WriteOutcome.CONFLICT, "pod p is being bound")
    assert claims.get("c")["status"]["reservedFor"]


async def test_unfinished_write_of_an_earlier_leader_cannot_succeed_after_its_record_is_removed(
    client: Client, claims: Claims
) -> None:
    writer = make_writer(client)
    started, finished = order(claims.create("started")), order(claims.create("finished"))
    prepared = await writer._prepare(started, "lost", 2.0)
    await writer.write(finished)

    assert await writer.refute(claims.namespace, "started", started.uid) is True
    assert await writer.refute(claims.namespace, "finished", finished.uid) is False
    assert await writer.refute(claims.namespace, "nothing", "x") is True
    # The predecessor's second write comes after all, and fails.
    prepared["status"] = {"allocation": started.allocation}
    with pytest.raises(Exception, match="409"):
        await writer._put_status(prepared, 2.0)
    assert "allocation" not in claims.get("started").get("status", {})


# -- reflector ------------------------------------------------------------------------------------------


def names_of(changes: list[Change], namespace: str) -> dict[str, str]:
    """The objects a consumer of these changes would have, name to uid."""
    state: dict[str, str] = {}
    for change in changes:
        if isinstance(change, Upsert) and change.raw["metadata"].get("namespace") == namespace:
            state[change.raw["metadata"]["name"]] = change.raw["metadata"]["uid"]
        elif isinstance(change, Removal) and change.namespace == namespace:
            state.pop(change.name, None)
    return state


def stored_names(claims: Claims) -> dict[str, str]:
    items = claims.cluster.request("GET", claims.path)["items"]
    return {item["metadata"]["name"]: item["metadata"]["uid"] for item in items}


async def test_reflector_delivers_a_paginated_list_and_then_watch_events(
    client: Client, claims: Claims
) -> None:
    for number in range(5):
        claims.create(f"c{number}")
    async with collect(client, CLAIMS, page=2) as (feed, seen):
        await until("the list", lambda: feed.synced)

        assert isinstance(seen[0], ListBegun)
        # Claims of namespaces that are still going away may follow.
        assert any(isinstance(change, ListEnded) for change in seen)
        assert len(names_of(seen, claims.namespace)) == 5
        claims.delete("c0")
        claims.create("c5")
        await until("the changes", lambda: "c5" in names_of(seen, claims.namespace))
        assert names_of(seen, claims.namespace) == stored_names(claims)


async def test_reflector_delivers_opaque_parameters_unchanged(client: Client, claims: Claims) -> None:
    uid = claims.create("c")["metadata"]["uid"]
    async with collect(client, CLAIMS) as (feed, seen):
        await until("the list", lambda: feed.synced)

        raw = next(c.raw for c in seen if isinstance(c, Upsert) and c.raw["metadata"]["uid"] == uid)
        assert raw["spec"]["devices"]["config"][0]["opaque"]["parameters"] == PARAMETERS


async def test_reflector_strips_pod_fields_that_the_operator_does_not_read(
    control_plane: Cluster, client: Client, namespace: str
) -> None:
    kind = replace(PODS, within=namespace)

    def create(index: int) -> Object:
        pod = real_pods.created(3, index)
        metadata = {key: pod["metadata"][key] for key in ("name", "labels", "annotations")}
        # No scheduler has this name, so the pod stays as it is.
        spec = pod["spec"] | {"serviceAccountName": "default", "schedulerName": "nobody"}
        stored: Object = control_plane.request("POST", kind.path, {"metadata": metadata, "spec": spec})
        return stored

    stored = [create(0), create(1)]
    async with collect(client, kind, page=1) as (feed, seen):
        await until("the list", lambda: feed.synced)
        stored.append(create(2))
        await until("the event", lambda: sum(isinstance(change, Upsert) for change in seen) == 3)

    delivered = [change.raw for change in seen if isinstance(change, Upsert)]
    assert list(map(parse_pod, delivered)) == list(map(parse_pod, stored))
    assert not any("env" in raw["spec"]["containers"][0] for raw in delivered)


async def test_disconnected_watch_resumes_without_a_relist(
    client: Client, claims: Claims, proxy: FaultProxy
) -> None:
    async with collect(client, CLAIMS) as (feed, seen):
        await until("the list", lambda: feed.status.watches == 1)
        proxy.drop_all()
        claims.create("while-away")
        await until("the event", lambda: "while-away" in names_of(seen, claims.namespace))

        assert feed.status.lists == 1
        assert feed.status.watches >= 2


async def test_no_event_is_lost_when_a_watch_is_cut_in_the_middle_of_an_object(
    client: Client, claims: Claims, proxy: FaultProxy
) -> None:
    proxy.add(Rule(watch=True, cut=1, times=3))
    async with collect(client, CLAIMS) as (feed, seen):
        await until("the list", lambda: feed.synced)
        for number in range(6):
            claims.create(f"c{number}")
            await asyncio.sleep(0.05)
        await until("all events", lambda: names_of(seen, claims.namespace) == stored_names(claims))


@pytest.mark.parametrize("fault", [{"error": 410}, {"answer": (410, "Expired")}], ids=["in-stream", "http"])
async def test_expired_resource_version_causes_a_relist_that_reports_missed_deletions(
    client: Client, claims: Claims, proxy: FaultProxy, fault: Object
) -> None:
    for number in range(3):
        claims.create(f"c{number}")
    async with collect(client, CLAIMS) as (feed, seen):
        await until("the list", lambda: feed.status.watches == 1)
        # Nothing gets through while the objects go, and then their versions are gone as well.
        closed = proxy.add(Rule(watch=True, answer=(503, "ServiceUnavailable")))
        proxy.drop_all()
        await until("the feed to notice", lambda: closed.hits > 0)
        for name in ("c0", "c2"):
            claims.delete(name)
        proxy.add(Rule(watch=True, times=1, **fault))
        closed.times = 0
        if "error" in fault:
            await until("the watch", lambda: feed.status.watches >= 2)
            claims.create("kick")
        # The second was due because the server had been away.
        await until("the relist", lambda: feed.status.lists >= 3 and feed.synced)

        assert names_of(seen, claims.namespace) == stored_names(claims)


async def test_duplicated_and_late_watch_events_report_a_deletion_only_once(
    client: Client, claims: Claims, proxy: FaultProxy
) -> None:
    proxy.add(Rule(watch=True, duplicate=True, late=0.02))
    async with collect(client, CLAIMS) as (feed, seen):
        await until("the list", lambda: feed.synced)
        first = claims.create("c")
        claims.touch("c")
        claims.delete("c")
        second = claims.create("c")
        await until(
            "the last event", lambda: names_of(seen, claims.namespace).get("c") == second["metadata"]["uid"]
        )

        ours = [c for c in seen if isinstance(c, Removal) and c.namespace == claims.namespace]
        assert ours == [Removal("ResourceClaim", claims.namespace, "c", first["metadata"]["uid"])]


async def test_a_silent_watch_is_noticed_and_renewed(
    client: Client, claims: Claims, proxy: FaultProxy
) -> None:
    """The connection stays open, and nothing arrives: a silent watch."""
    proxy.add(Rule(watch=True, silent=0, times=1))
    async with collect(client, CLAIMS, silence=3.0, stale_after=0.5) as (feed, seen):
        await until("the watch", lambda: feed.status.watches == 1)
        claims.create("unseen")
        await until("staleness", lambda: not feed.fresh)
        await until("recovery", lambda: "unseen" in names_of(seen, claims.namespace))

        # The server may have gone back to an earlier state, and a watch that resumes would not tell.
        await until("the list", lambda: feed.status.lists == 2)


@pytest.mark.parametrize(("missed", "warnings"), [(False, []), (True, ["feed interrupted"])])
async def test_silent_watch_logs_a_warning_only_if_a_change_was_missed(
    client: Client, claims: Claims, proxy: FaultProxy, missed: bool, warnings: list[str]
) -> None:
    """A quiet cluster is silent too."""
    proxy.add(Rule(watch=True, silent=0, times=1))
    ours = replace(CLAIMS, field_selector=f"metadata.namespace={claims.namespace}")
    claims.create("seen")
    with capture_logs() as log:
        async with collect(client, ours, silence=3.0) as (feed, _):
            await until("the watch", lambda: feed.status.watches == 1)
            if missed:
                claims.create("unseen")
            await until("the list", lambda: feed.status.lists == 2)
    assert [entry["event"] for entry in log if entry["log_level"] == "warning"] == warnings


REFUSALS = [{"answer": (code, "Fault")} for code in (403, 404, 429, 500, 503)]


@pytest.mark.parametrize("refusal", [*REFUSALS, {"reset": "before"}], ids=str)
async def test_reflector_recovers_from_http_errors_and_connection_resets(
    client: Client, claims: Claims, proxy: FaultProxy, refusal: Object
) -> None:
    fault = proxy.add(Rule("GET", "/resourceclaims", times=4, **refusal))
    claims.create("c")
    async with collect(client, CLAIMS) as (feed, seen):
        await until("some refusals", lambda: fault.hits > 0)
        assert not feed.fresh

        await until("the list", lambda: feed.synced)
        assert "c" in names_of(seen, claims.namespace)


async def test_watch_resumes_without_a_relist_after_an_error_other_than_410(
    client: Client, claims: Claims, proxy: FaultProxy
) -> None:
    proxy.add(Rule(watch=True, error=500, times=1))
    async with collect(client, CLAIMS) as (feed, seen):
        await until("the watch", lambda: feed.status.watches == 1)
        claims.create("c")
        await until("the event", lambda: "c" in names_of(seen, claims.namespace))

        assert feed.status.lists == 1


async def test_requested_relist_is_a_consistent_read_without_a_resource_version(
    client: Client, claims: Claims, proxy: FaultProxy
) -> None:
    proxy.add(Rule(watch=True, silent=0))
    async with collect(client, CLAIMS) as (feed, seen):
        await until("the watch", lambda: feed.status.watches == 1)
        claims.create("unseen")
        await feed.relist()

        assert "unseen" in names_of(seen, claims.namespace)
        lists = [path for _, method, path, _ in proxy.log if method == "GET" and "watch" not in path]
        assert all("resourceVersion" not in path for path in lists)


async def test_reflector_delivers_no_more_events_while_its_consumer_is_blocked(
    client: Client, claims: Claims
) -> None:
    ours = replace(CLAIMS, field_selector=f"metadata.namespace={claims.namespace}")
    taken, may_go_on = [], asyncio.Event()

    async def slow(kind: Kind, changes: list[Change]) -> None:
        taken.extend(change for change in changes if isinstance(change, Upsert))
        if taken:
            await may_go_on.wait()

    feed = Reflector(client, ours, slow, random=random.Random(1))
    async with in_background(feed.run()), collect(client, ours) as (_, seen):
        await until("the watch", lambda: feed.status.watches)
        for number in range(5):
            claims.create(f"c{number}")
        await until("another watch to have all", lambda: taken and len(names_of(seen, claims.namespace)) == 5)
        assert len(taken) == 1

        may_go_on.set()
        await until("the rest", lambda: len(taken) == 5)


async def test_optional_kind_that_the_api_server_does_not_serve_is_listed_as_empty(
    control_plane: Cluster,
) -> None:
    absent = Kind("Nothing", "resource.k8s.io/v1", "nothings", optional=True)
    async with Client(Login(str(control_plane.kubeconfig))) as admin, collect(admin, absent) as (feed, seen):
        await until("the decision", lambda: feed.synced)

        assert not feed.status.served
        # The list that failed had begun, too.
        assert {type(change) for change in seen} == {ListBegun, ListEnded}
        assert isinstance(seen[-1], ListEnded)


@pytest.mark.parametrize(
    "fault",
    [
        Rule("POST", "/selfsubjectaccessreviews", reset="after", times=2),
        Rule("GET", "/version", answer=(403, "Forbidden"), times=2),
    ],
    ids=["lost answer", "roles that the server does not know yet"],
)
async def test_startup_check_retries_after_a_lost_response_or_a_temporary_403(
    client: Client, proxy: FaultProxy, fault: Rule
) -> None:
    proxy.add(fault)

    assert (await preflight.check(client, SYSTEM))[0].startswith("v1.")


async def test_a_request_that_hangs_ends_at_its_deadline(client: Client, proxy: FaultProxy) -> None:
    proxy.add(Rule("GET", "/version", hang=3600))

    with pytest.raises(NoAnswerError, match=r"no answer in 0\.3 s"):
        await client.request("GET", "/version", within=0.3)


async def test_client_rereads_the_kubeconfig_when_its_token_is_rejected(
    control_plane: Cluster, kubeconfig: Path, proxy: FaultProxy, tmp_path: Path
) -> None:
    good = proxy.kubeconfig(kubeconfig, tmp_path / "kubeconfig")
    text = good.read_text()
    token = text.partition('"token": "')[2].partition('"')[0]
    good.write_text(text.replace(token, token[:-8] + "AAAAAAAA"))
    async with Client(Login(str(good))) as made:
        await made.login.credentials()
        good.write_text(text)

        assert (await made.request("GET", CLAIMS.path, params={"limit": "1"}))["kind"] == "ResourceClaimList"


# -- lease ----------------------------------------------------------------------------------------------


def candidate(kubeconfig: Path, identity: str, namespace: str, timing: Timing) -> Elector:
    """One candidate with its own way to the server."""
    return Elector(
        lambda: Client(Login(str(kubeconfig))),
        namespace=namespace,
        name="l",
        identity=identity,
        timing=timing,
        random=random.Random(identity),
    )


QUICK = Timing(4.0, 2.6, 0.25)
#: This lease outlasts every wait of a test.
PATIENT = Timing(600.0, 400.0, 0.25)


@pytest.fixture
def candidates(control_plane: Cluster, namespace: str, tmp_path: Path) -> Iterator[Any]:
    made: list[Elector] = []
    proxies: list[FaultProxy] = []

    def make(identity: str, timing: Timing = QUICK) -> tuple[Elector, FaultProxy]:
        proxy = FaultProxy(control_plane.kubeconfig)
        proxy.__enter__()
        proxies.append(proxy)
        leases = {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["*"]}
        kubeconfig = account(control_plane, namespace, f"cand-{identity}", leases)
        through = proxy.kubeconfig(kubeconfig, tmp_path / f"{identity}.kubeconfig")
        elector = candidate(through, identity, namespace, timing)
        made.append(elector)
        return elector, proxy

    yield make
    for elector in made:
        elector.stop(release=False)
    for proxy in proxies:
        proxy.__exit__()


def wait(what: str, probe: Any, seconds: float = PATIENCE) -> None:
    started = time.monotonic()
    while not probe():
        assert time.monotonic() - started < seconds, f"timed out waiting for {what}"
        time.sleep(0.01)


def until_renewed(leader: Elector) -> None:
    now = leader._clock()
    wait("a renewal", lambda: leader.renewed > now)


def test_only_one_of_two_candidates_leads_while_the_lease_is_renewed(candidates: Any) -> None:
    (first, _), (second, way) = candidates("a", PATIENT), candidates("b", PATIENT)
    skipped = 0.0
    first._clock = second._clock = lambda: elapsed() + skipped
    first.start()
    wait("the first", lambda: first.leading)
    second.start()
    wait("the second to see the first", lambda: second.holder == "a")
    while skipped <= PATIENT.duration:
        skipped += PATIENT.duration / 3
        until_renewed(first)
        reads = len(way.log) + 2
        wait("the second to read the Lease", lambda reads=reads: len(way.log) >= reads)

    assert first.leading
    assert (first.term, second.term) == (1, 0)
    assert second.holder == "a"


def test_a_released_lease_is_taken_at_once(candidates: Any) -> None:
    (first, _), (second, _) = candidates("a", PATIENT), candidates("b", PATIENT)
    first.start()
    wait("the first", lambda: first.leading)
    second.start()
    wait("the second to see the first", lambda: second.holder == "a")
    first.stop(release=True)

    assert not first.leading
    wait("the second", lambda: second.leading)


def takes_over(first: Elector, second: Elector) -> None:
    """Wait until the second leads. The lease of the first, which is cut off, has to end before that."""
    renewed = [first.renewed]
    wait("the second", lambda: renewed.append(first.renewed) or second.leading)
    assert not first.leading
    assert second.since >= max(renewed) + first.timing.renew


def test_disconnected_leader_stops_leading_before_another_replica_takes_over(candidates: Any) -> None:
    """The heart of it: at no time do both believe that they lead."""
    # The second has to go by the duration in the Lease.
    (first, proxy), (second, _) = candidates("a"), candidates("b", PATIENT)
    first.start()
    wait("the first", lambda: first.leading)
    second.start()
    wait("the second to see the first", lambda: second.holder == "a")
    proxy.add(Rule(hang=30))
    takes_over(first, second)

    # Back on the network, the first follows.
    proxy.clear()
    wait("the first to see the second", lambda: first.holder == "b")
    assert not first.leading


def test_deleting_the_lease_never_gives_two_leaders(
    control_plane: Cluster, namespace: str, candidates: Any
) -> None:
    (first, proxy), (second, _) = candidates("a"), candidates("b")
    first.start()
    wait("the first", lambda: first.leading)
    second.start()
    wait("the second to see the first", lambda: second.holder == "a")
    proxy.add(Rule(hang=30))
    control_plane.request("DELETE", f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/l")

    takes_over(first, second)


@pytest.fixture
async def claims_client(
    kubeconfig: Path, proxy: FaultProxy, tmp_path: Path, candidates: Any
) -> AsyncIterator[tuple[ClaimsClient, Elector, FaultProxy]]:
    """A client for the writes of a leader, with that leader and the way to its Lease."""
    leader, way = candidates("a")
    leader.start()
    await until("the leader", lambda: leader.leading)
    login = Login(str(proxy.kubeconfig(kubeconfig, tmp_path / "claims")))
    async with ClaimsClient(login, lease=leader, feeds=(), failed=asyncio.Future()) as made:
        yield made, leader, way


async def test_a_leader_whose_machine_was_paused_allocates_nothing(
    claims_client: tuple[ClaimsClient, Elector, FaultProxy],
    claims: Claims,
    proxy: FaultProxy,
    candidates: Any,
) -> None:
    """Its clock stood still, so it believes that it leads, and another does by now."""
    client, leader, way = claims_client
    awake = threading.Event()
    way.add(Rule(held=awake))
    stopped = elapsed()
    leader._clock = lambda: stopped
    second, _ = candidates("b")
    second.start()
    await until("the second", lambda: second.leading)
    assert leader.leading

    outlived, answers = leader.outlived, []
    leader.outlived = lambda server_time: answers.append(outlived(server_time)) or answers[-1]
    writing = asyncio.create_task(make_writer(client).write(order(claims.create("c"))))
    await until("the second write to wait for the lease", lambda: any(answers) or writing.done())
    assert any(method == "PATCH" for _, method, _, _ in proxy.log)
    awake.set()

    assert (await writing).outcome is WriteOutcome.RETRY
    assert "allocation" not in claims.get("c").get("status", {})


async def test_writes_succeed_when_the_clock_of_the_api_server_is_ahead(
    claims_client: tuple[ClaimsClient, Elector, FaultProxy], claims: Claims, proxy: FaultProxy
) -> None:
    proxy.add(Rule(ahead=3600.0))

    assert (
        await make_writer(claims_client[0]).write(order(claims.create("c")))
    ).outcome is WriteOutcome.WRITTEN


def test_leader_keeps_the_lease_when_the_response_to_a_renewal_is_lost(candidates: Any) -> None:
    first, proxy = candidates("a", PATIENT)
    first.start()
    wait("the first", lambda: first.leading)
    lost = proxy.add(Rule("PUT", "/leases/", reset="after", times=2))
    wait("two lost answers", lambda: lost.hits == 2)
    until_renewed(first)

    assert first.leading
    assert first.term == 1


def test_a_missing_permission_for_the_lease_is_reported(control_plane: Cluster, namespace: str) -> None:
    elector = candidate(account(control_plane, namespace, "nobody"), "x", namespace, QUICK)
    elector.start()
    wait("the problem", lambda: "forbidden" in elector.problem)

    assert not elector.leading
    elector.stop(release=True)
    with pytest.raises(ClusterApiError):
        control_plane.request("GET", f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/l")
