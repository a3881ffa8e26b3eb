"""``/healthz``, ``/readyz`` and ``/metrics`` over HTTP.

Healthy: the control loop runs, and either all watches or none are interrupted. Ready: every watch is up to
date. Neither depends on leadership, so a standby is ready as well.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from aiohttp import web
from prometheus_client import CollectorRegistry, generate_latest

from sharing_affinity.process.listening import listen

Problems = Callable[[], list[str]]


class Probes:
    """A small HTTP server on ``host:port``. With port 0 a free one is used; see `port`."""

    def __init__(
        self, address: str, *, unhealthy: Problems, unready: Problems, registry: CollectorRegistry
    ) -> None:
        host, _, port = address.rpartition(":")
        self._host, self.port = host, int(port)
        self._unhealthy, self._unready, self._registry = unhealthy, unready, registry
        self._runner: web.AppRunner | None = None

    async def start(self) -> None:
        """Listen. Raises OSError if the address is in use."""
        app = web.Application()
        app.router.add_get("/healthz", partial(self._answer, self._unhealthy))
        app.router.add_get("/readyz", partial(self._answer, self._unready))
        app.router.add_get("/metrics", self._metrics)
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
        return web.Response(
            body=generate_latest(self._registry), headers={"Content-Type": "text/plain; version=0.0.4"}
        )
