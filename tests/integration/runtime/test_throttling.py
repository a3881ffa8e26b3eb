"""A throttled API server gets the refused request again, and no other. A proxy injects the refusals."""

import asyncio
import datetime
import itertools
import random
import uuid
from dataclasses import replace

import pytest
from harness.control_plane.background import in_background
from harness.control_plane.faults import FaultProxy, Rule

from affinity_driver import kube
from affinity_driver.events import DriverEvents
from e2e.cluster import PATIENCE, wait_for
from sharing_affinity.kube import snapshot
from sharing_affinity.kube.client import Client, CommandClient
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.events import About
from sharing_affinity.kube.kinds import CONFIG_MAPS
from sharing_affinity.kube.reflector import Reflector
from sharing_affinity.kubeconfig.login import Login
from sharing_affinity.process.pacing import Pacer
from sharing_affinity.runtime.reporting.events import Recorder

pytestmark = [pytest.mark.integration, pytest.mark.faults]

BUSY = {"answer": (429, "TooManyRequests"), "retry_after": 0}
PAGES = 200


@pytest.fixture
def proxy(control_plane):
    with FaultProxy(control_plane.kubeconfig) as running:
        yield running


@pytest.fixture
def config(site, proxy, tmp_path):
    return proxy.kubeconfig(site.caller("throttled", role="cluster-admin"), tmp_path / "kubeconfig")


@pytest.fixture(scope="module")
def many(control_plane):
    """A kind with 200 objects."""
    name = f"pages-{uuid.uuid4().hex[:8]}"
    control_plane.request("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
    kind = replace(CONFIG_MAPS, within=name)
    for number in range(PAGES - 1):
        control_plane.request("POST", kind.path, {"metadata": {"name": f"object-{number}"}})
    wait_for("kube-root-ca.crt", lambda: len(control_plane.request("GET", kind.path)["items"]) == PAGES)
    yield kind
    control_plane.request("DELETE", f"/api/v1/namespaces/{name}")


async def by_reflector(login, kind):
    async def deliver(*_): ...

    async with Client(login) as client:
        feed = Reflector(client, kind, deliver, random=random.Random(1), page=1)
        async with in_background(feed.run()), asyncio.timeout(PATIENCE):
            while not feed.synced:  # noqa: ASYNC110
                await asyncio.sleep(0.02)
        assert not feed.interrupted
        return len(feed.known)


async def by_audit(login, kind):
    """The views and the search for a controller read like this too."""
    async with Client(login) as client:
        return sum([len(page["items"]) async for page in snapshot.pages(client, kind)])


async def by_command(login, kind):
    async with CommandClient(login) as client:
        return len(await snapshot.read(client, [kind]))


def list_requests(proxy):
    return [path for _, _, path, _ in proxy.log if "limit=" in path]


@pytest.mark.parametrize("read", [by_reflector, by_audit, by_command])
async def test_throttled_list_retries_only_the_refused_page(read, many, config, proxy, monkeypatch):
    monkeypatch.setattr(snapshot, "PAGE", 1)
    refusing = proxy.add(Rule("GET", "limit=", chance=0.02, **BUSY))
    assert await read(Login(config), many) == PAGES
    print(f"{len(list_requests(proxy))} requests, {refusing.hits} refused")
    assert len(list_requests(proxy)) == PAGES + refusing.hits > PAGES


@pytest.mark.parametrize("read", [by_reflector, by_command])
async def test_throttled_list_restarts_when_its_continue_token_expires(
    read, many, config, proxy, monkeypatch
):
    monkeypatch.setattr(snapshot, "PAGE", 1)
    proxy.add(Rule("GET", "continue=", times=2, **BUSY))
    proxy.add(Rule("GET", "continue=", times=1, answer=(410, "Expired")))
    assert await read(Login(config), many) == PAGES
    assert len(list_requests(proxy)) == 1 + 2 + 1 + PAGES


async def test_throttled_write_is_retried_only_in_the_same_leader_term_and_if_it_has_no_deadline(
    config, proxy, namespace
):
    path = replace(CONFIG_MAPS, within=namespace).path
    proxy.add(Rule("POST", times=3, **BUSY))
    async with Client(Login(config), role=lambda: 1) as client:
        await client.request("POST", path, body={"metadata": {"name": "written"}})
    assert len(proxy.log) == 4
    proxy.add(Rule("POST", **BUSY))
    for role, within in ((None, None), (itertools.count().__next__, None), (lambda: 1, PATIENCE)):
        proxy.log.clear()
        async with Client(Login(config), role=role) as client:
            with pytest.raises(ApiError, match="429"):
                await client.request("POST", path, body={}, within=within)
        assert len(proxy.log) == 1


def notes(cluster, namespace):
    events = cluster.request("GET", f"/api/v1/namespaces/{namespace}/events")["items"]
    return sorted(event["message"] for event in events)


async def test_operator_drops_no_events_when_the_api_server_throttles(
    config, proxy, control_plane, namespace
):
    """One namespace stays at its limit, and holds up no other."""
    proxy.add(Rule("POST", "/namespaces/limited/", **BUSY))
    proxy.add(Rule("POST", times=2, **BUSY))
    dropped = []
    async with Client(Login(config)) as client:
        recorder = Recorder(
            client,
            pacer=Pacer(1000, 1000),
            identity="me",
            namespace="default",
            clock=float,
            wall=lambda: datetime.datetime.now(datetime.UTC),
            new_id=lambda: uuid.uuid4().hex,
            dropped=lambda: dropped.append(1),
        )
        async with in_background(recorder.run()):
            for where, name in (("limited", "a"), (namespace, "b"), (namespace, "c")):
                recorder.emit(About("Pod", where, name, name), "NoDevice", name)
            await asyncio.to_thread(wait_for, "both", lambda: notes(control_plane, namespace) == ["b", "c"])
    assert not dropped


def test_driver_retries_throttled_requests_and_drops_no_events(config, proxy, control_plane, namespace):
    api = kube.KubeClient(kube.Login(config), timeout=PATIENCE)
    proxy.add(Rule("GET", times=2, **BUSY))
    assert api.get(f"/api/v1/namespaces/{namespace}")["metadata"]["name"] == namespace
    assert len(proxy.log) == 3

    proxy.add(Rule("GET", times=1, answer=BUSY["answer"], retry_after=30))
    with pytest.raises(kube.ApiError, match="429") as refused:
        api.get("/version", timeout=29)
    assert (refused.value.retry_after, len(proxy.log)) == (30, 4)

    proxy.add(Rule("POST", times=15, **BUSY))
    events = DriverEvents(api, "node", "nic.example.com")
    for name in "ab":
        events.warn_claim({"metadata": {"namespace": namespace, "name": name, "uid": name}}, "Refused", name)
    wait_for("both", lambda: notes(control_plane, namespace) == ["a", "b"])
