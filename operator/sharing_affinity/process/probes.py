"""``/healthz``, ``/readyz`` and ``/metrics`` over HTTP.

Healthy: the control loop runs, and either all watches or none are interrupted. Ready: every watch is up to
date. Neither depends on leadership, so a standby is ready as well.

Any pod can reach this port, because many clusters do not enforce NetworkPolicies. So the metrics that name
tenants have a route of their own, which needs a token.
"""

import hmac
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import NamedTuple

from aiohttp import web
from prometheus_client import CollectorRegistry, generate_latest

from sharing_affinity.process.listening import listen

type Problems = Callable[[], list[str]]


class PrivateMetrics(NamedTuple):
    """Metrics that are served at ``route``, to callers whose bearer token equals the text of a file."""

    route: str
    registry: CollectorRegistry
    token_file: Path

    def admits(self, authorization: str) -> bool:
        """Check the header of a request. The file is read each time, because its Secret can come later."""
        try:
            token = self.token_file.read_bytes().strip()
        except OSError:
            return False
        given = authorization.encode(errors="surrogateescape")
        return bool(token) and hmac.compare_digest(given, b"Bearer " + token)


class Probes:
    """A small HTTP server on ``host:port``. With port 0 a free one is used; see `port`."""

    def __init__(
        self,
        address: str,
        *,
        unhealthy: Problems,
        unready: Problems,
        registry: CollectorRegistry,
        private: PrivateMetrics | None = None,
    ) -> None:
        host, _, port = address.rpartition(":")
        self._host, self.port = host, int(port)
        self._unhealthy, self._unready, self._registry = unhealthy, unready, registry
        self._private = private
        self._runner: web.AppRunner | None = None

    async def start(self) -> None:
        """Listen. Raises OSError if the address is in use."""
        app = web.Application()
        app.router.add_get("/healthz", partial(self._answer, self._unhealthy))
        app.router.add_get("/readyz", partial(self._answer, self._unready))
        app.router.add_get("/metrics", self._metrics)
        if self._private is not None:
            app.router.add_get(self._private.route, partial(self._private_metrics, self._private))
        self._runner = web.AppRunner(app, access_log=None, shutdown_timeout=1.0)
        await self._runner.setup()
        site = web.SockSite(self._runner, listen(self._host, self.port))
        await site.start()
        addresses = self._runner.addresses
        if addresses:
            self.port = addresses[0][1]

    async def stop(self) -> None:
        """Close."""
        if self._runner is not None:
            await self._runner.cleanup()

    async def _answer(self, problems: Problems, request: web.Request) -> web.Response:
        found = problems()
        return web.Response(status=503 if found else 200, text="\n".join(found or ["ok"]) + "\n")

    async def _metrics(self, request: web.Request) -> web.Response:
        return _exposition(self._registry)

    async def _private_metrics(self, private: PrivateMetrics, request: web.Request) -> web.Response:
        if private.admits(request.headers.get("Authorization", "")):
            return _exposition(private.registry)
        text = "these metrics need a token: see docs/tasks/monitoring.md\n"
        return web.Response(status=401, text=text, headers={"WWW-Authenticate": "Bearer"})


def _exposition(registry: CollectorRegistry) -> web.Response:
    return web.Response(body=generate_latest(registry), headers={"Content-Type": "text/plain; version=0.0.4"})
