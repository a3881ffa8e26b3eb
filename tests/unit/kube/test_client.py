"""Whether a request that got no answer certainly never reached a server: writers rest on it."""

import asyncio
from typing import Any, cast

import pytest

from sharing_affinity.kube import client
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import NoAnswerError
from sharing_affinity.kubeconfig import Credentials

pytestmark = pytest.mark.real_time


class Login:
    def __init__(self, port: int) -> None:
        self._credentials = Credentials(f"http://127.0.0.1:{port}")

    async def credentials(self, **_: Any) -> Credentials:
        return self._credentials


class Dying:
    """A server that dies during the first request. It may have processed the request."""

    def __init__(self) -> None:
        self.requests: list[bytes] = []

    async def start(self) -> int:
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        return int(self._server.sockets[0].getsockname()[1])

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._server.close()
        self.requests.append(await reader.readuntil(b"\r\n\r\n"))
        writer.close()


async def test_a_write_with_a_failed_repetition_may_have_been_sent() -> None:
    server = Dying()
    async with Client(cast(Any, Login(await server.start()))) as client:
        with pytest.raises(NoAnswerError) as caught:
            await client.request("PUT", "/claims/c/status", body={}, within=60.0)

    assert len(server.requests) == 1
    assert caught.value.sent


async def test_a_patch_without_a_connection_was_not_sent() -> None:
    server = await asyncio.start_server(lambda _reader, _writer: None, "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]
    server.close()
    await server.wait_closed()
    async with Client(cast(Any, Login(port))) as client:
        with pytest.raises(NoAnswerError) as caught:
            await client.request("PATCH", "/claims/c", body={}, within=60.0)

    assert not caught.value.sent


@pytest.mark.parametrize(
    ("value", "text"),
    [
        ({"b": 1, "a": {"d": [1, 2], "c": None}}, '{"a":{"c":null,"d":[1,2]},"b":1}'),
        ([1e-5, 1e-6, -1.5e-7, 1e-10, 433.92], "[0.00001,0.000001,-1.5e-7,1e-10,433.92]"),
        ([10.0, -0.0, 1e20, 1e21, 2**64], "[10,0,100000000000000000000,1e+21,18446744073709551616]"),
        ({"1.0,": '"1e-05]'}, r'{"1.0,":"\"1e-05]"}'),
        ("a&b<c>d", r'"a\u0026b\u003cc\u003ed"'),
        ('\u2028\u2029ü"\\', '"\\u2028\\u2029ü\\"\\\\"'),
    ],
)
def test_bodies_are_written_as_go_writes_json(value: object, text: str) -> None:
    """As these bytes the API server keeps an allocation's parameters; patches go through Go's encoder."""
    assert client._encode("PUT", "/", value) == text.encode()
