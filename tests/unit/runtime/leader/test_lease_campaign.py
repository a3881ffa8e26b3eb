"""The campaign for the Lease survives every error."""

from random import Random
from typing import Any, cast

import pytest
from harness.control_plane.background import in_background
from harness.runtime.controllers import until
from harness.runtime.virtual_time import now

from sharing_affinity.kube.client import AccessError, Client
from sharing_affinity.kube.errors import ApiError, RestoredError
from sharing_affinity.runtime.leader.lease import Elector, Timing


class Server:
    """Has no Lease yet. The first ``failures`` attempts find no credentials."""

    server_time = 0.0

    def __init__(self, failures: int) -> None:
        self.failures = failures

    async def __aenter__(self) -> Server:
        return self

    async def __aexit__(self, *_: object) -> None: ...

    async def request(self, method: str, path: str, **request: Any) -> Any:
        if self.failures:
            self.failures -= 1
            raise AccessError("no usable credentials for a cluster: the plugin has failed")
        if method == "GET":
            raise ApiError(404, "NotFound", "no such lease")
        return {**request["body"], "metadata": {"resourceVersion": "1"}}


async def test_leader_election_retries_until_credentials_are_available() -> None:
    server = Server(failures=3)
    elector = Elector(
        lambda: cast(Client, server),
        namespace="system",
        name="operator",
        identity="me",
        timing=Timing(duration=5.0, renew=4.0, retry=0.05),
        random=Random(1),
        clock=now,
    )
    async with in_background(elector._campaign()):
        await until(lambda: elector.leading)
    assert server.failures == 0


class PausedServer:
    """The process stops for longer than its renew deadline, before its third write. There is no other
    candidate."""

    server_time = 0.0

    def __init__(self, pause: float) -> None:
        self.now, self.writes, self._pause = 0.0, 0, pause
        self.lease: dict[str, Any] | None = None

    async def __aenter__(self) -> PausedServer:
        return self

    async def __aexit__(self, *_: object) -> None: ...

    async def request(self, method: str, path: str, **request: Any) -> Any:
        if method != "GET":
            self.writes += 1
            self.lease = {**request["body"], "metadata": {"resourceVersion": str(self.writes)}}
        elif self.writes == 2:
            self.now += self._pause
        if self.lease is None:
            raise ApiError(404, "NotFound", "no such lease")
        return self.lease


async def test_lease_renewal_after_the_renew_deadline_begins_a_new_leader_term() -> None:
    """Writes were given up and views dropped. Only a new term settles the writes and shows everything
    again."""
    timing = Timing(duration=15.0, renew=10.0, retry=0.05)
    server = PausedServer(timing.renew + 1.0)
    told: list[tuple[bool, int]] = []
    elector = Elector(
        lambda: cast(Client, server),
        namespace="system",
        name="operator",
        identity="me",
        timing=timing,
        changed=lambda: told.append((elector.leading, elector.term)),
        random=Random(1),
        clock=lambda: server.now,
    )
    async with in_background(elector._campaign()):
        await until(lambda: server.writes >= 5)
    assert told[:3] == [(True, 1), (False, 1), (True, 2)]


class RestoredServer:
    """Its Lease is at version 30, and at 20 from the fifth request on, as in a backup."""

    server_time = 0.0

    def __init__(self, holder: str) -> None:
        self.holder, self.requests = holder, 0

    async def __aenter__(self) -> RestoredServer:
        return self

    async def __aexit__(self, *_: object) -> None: ...

    async def request(self, method: str, path: str, **request: Any) -> Any:
        self.requests += 1
        version = "20" if self.requests >= 5 else "30"
        return {"metadata": {"resourceVersion": version}, "spec": {"holderIdentity": self.holder}}


@pytest.mark.parametrize("holder", ["me", "other"], ids=["leader", "standby"])
async def test_leader_election_stops_when_the_resource_version_of_the_lease_goes_back(holder: str) -> None:
    server, told = RestoredServer(holder), list[RestoredError]()
    elector = Elector(
        lambda: cast(Client, server),
        namespace="system",
        name="operator",
        identity="me",
        timing=Timing(duration=5.0, renew=4.0, retry=0.01),
        restored=told.append,
        random=Random(1),
        clock=now,
    )
    async with in_background(elector._campaign()):
        await until(lambda: told)
        assert not elector.leading
    assert "Lease operator has resourceVersion 20, it had 30" in str(told[0])
    assert server.requests == 5
