"""With the flags of the manifests, every server answers on IPv4 and IPv6."""

import argparse
import errno
import socket
from collections.abc import AsyncIterator
from contextlib import aclosing
from typing import Any, cast

import pytest
import yaml
from prometheus_client import CollectorRegistry

from affinity_driver import cli as driver_cli
from affinity_driver import probes as driver_probes
from e2e.local import free_ports
from e2e.product import MANIFESTS
from sharing_affinity.cli import make_parser
from sharing_affinity.process.listening import listen
from sharing_affinity.process.probes import Probes
from sharing_affinity.runtime.app.webhook.server import Server


def flags(parser: argparse.ArgumentParser, manifest: str) -> argparse.Namespace:
    workload = next(yaml.safe_load_all((MANIFESTS / manifest).read_text()))
    return parser.parse_args(workload["spec"]["template"]["spec"]["containers"][0]["args"])


@pytest.fixture(params=["operator", "webhook", "admission", "driver-nic", "driver-fpga"])
async def port(request: pytest.FixtureRequest) -> AsyncIterator[int]:
    """The port of one running server."""
    (free,) = free_ports(1)
    if request.param.startswith("driver"):
        host = flags(driver_cli.parser(), f"{request.param}/daemonset.yaml").metrics_address
        stop = driver_probes.serve(host, free, CollectorRegistry(), {})
        yield free
        stop()
    elif request.param == "admission":
        host = flags(make_parser()[0], "webhook/deployment.yaml").listen.rpartition(":")[0]
        async with aclosing(Server(f"{host}:{free}", lambda _: None)(cast(Any, None))) as serving:
            await anext(serving)
            yield free
    else:
        host = flags(make_parser()[0], f"{request.param}/deployment.yaml").http.rpartition(":")[0]
        probes = Probes(f"{host}:{free}", unhealthy=list, unready=list, registry=CollectorRegistry())
        await probes.start()
        yield free
        await probes.stop()


@pytest.fixture
def kernel_without_ipv6(monkeypatch: pytest.MonkeyPatch) -> None:
    create = socket.socket.__init__

    def ipv4_only(self: socket.socket, family: int = -1, *more: Any, **named: Any) -> None:
        if family == socket.AF_INET6:
            raise OSError(errno.EAFNOSUPPORT, "Address family not supported by protocol")
        create(self, family, *more, **named)

    monkeypatch.setattr(socket.socket, "__init__", ipv4_only)


def reached(port: int) -> set[str]:
    found = set()
    for host in ("127.0.0.1", "::1"):
        try:
            socket.create_connection((host, port), timeout=5).close()
        except OSError:
            continue
        found.add(host)
    return found


def test_ipv6_and_ipv4_reach_a_server(port: int) -> None:
    assert reached(port) == {"127.0.0.1", "::1"}


@pytest.mark.parametrize(("host", "only"), [("[::1]", "::1"), ("::1", "::1"), ("0.0.0.0", "127.0.0.1")])
def test_ipv6_or_ipv4_alone_if_the_address_says_so(host: str, only: str) -> None:
    with listen(host, 0) as server:
        assert reached(server.getsockname()[1]) == {only}


def test_a_server_starts_without_ipv6(kernel_without_ipv6: None, port: int) -> None:
    assert reached(port) == {"127.0.0.1"}
