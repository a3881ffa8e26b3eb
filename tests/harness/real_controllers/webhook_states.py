"""Gives each history the pod webhook in the state that its seed draws: on, off, slow or down."""

import asyncio
import random
import socket
from contextlib import asynccontextmanager, closing, suppress

from e2e.local import free_ports
from harness.control_plane import pod_webhook
from harness.control_plane.operator import eventually
from harness.real_controllers.steps import namespace_of

LAG = 0.9
"""Seconds by which each answer of a slow webhook is late. With a TLS handshake, some miss the timeout."""


def state_of(seed):
    return random.Random(f"webhook {seed}").choice(("on", "off", "slow", "down"))


@asynccontextmanager
async def webhook_for(cluster, seeds):
    (port,) = free_ports(1)

    async def relay(asking, to_client):
        with closing(to_client), suppress(OSError, asyncio.CancelledError):
            answering, to_server = await asyncio.open_connection("127.0.0.1", port)
            await asyncio.gather(_copy(asking, to_server, 0), _copy(answering, to_client, LAG))

    with socket.socket() as refusing, closing(await asyncio.start_server(relay, "127.0.0.1", 0)) as slow:
        refusing.bind(("127.0.0.1", 0))
        ports = {"on": port, "slow": slow.sockets[0].getsockname()[1], "down": refusing.getsockname()[1]}
        routes = {}
        for seed in (seed for seed in seeds if state_of(seed) != "off"):
            routes.setdefault(ports[state_of(seed)], []).append(namespace_of(seed))
        try:
            pod_webhook.install(cluster, port, routes)
            eventually("the pod webhook to answer", lambda: pod_webhook.answers(cluster))
            yield
        finally:
            pod_webhook.remove(cluster)


async def _copy(reader, writer, lag):
    with closing(writer):
        while data := await reader.read(1 << 16):
            await asyncio.sleep(lag)
            writer.write(data)
