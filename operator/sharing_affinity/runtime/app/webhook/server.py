"""Serves kopf's admission requests over HTTPS, with a certificate that can change while the server runs.

kopf's own server restarts its socket for a new certificate. This one keeps listening. Connections are closed
after a few seconds, so that the API server soon uses the new certificate, or another replica.
"""

import asyncio
import ssl
import tempfile
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any, Final

import kopf
import structlog
from aiohttp import web

from sharing_affinity.process.listening import listen
from sharing_affinity.runtime.app.webhook.certificates import Material

#: An AdmissionReview has the object twice, each with up to 1.5 MiB.
LARGEST: Final = 4 * 2**20
KEEP_ALIVE: Final = 5.0

log = structlog.get_logger("server")


class Server:
    """The HTTPS server to set as kopf's ``settings.admission.server``.

    Call `show` with the first certificate before the server starts.
    """

    def __init__(self, address: str, listening: Callable[[int], None]) -> None:
        host, _, port = address.rpartition(":")
        self._host, self._port = host, int(port)
        self._listening = listening
        self._context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)

    def show(self, material: Material) -> None:
        """Use this certificate for new connections."""
        load(self._context, material)

    async def __call__(self, fn: kopf.WebhookFn) -> AsyncIterator[kopf.WebhookClientConfig]:
        """Serve HTTPS until cancelled. kopf passes ``fn``, which answers one AdmissionReview."""

        async def review(request: web.Request) -> web.Response:
            return await _answer(fn, request)

        app = web.Application(client_max_size=LARGEST)
        app.router.add_post("/{handler}", review)
        runner = web.AppRunner(app, access_log=None, keepalive_timeout=KEEP_ALIVE, shutdown_timeout=5.0)
        await runner.setup()
        try:
            site = web.SockSite(runner, listen(self._host, self._port), ssl_context=self._context)
            await site.start()
            port = runner.addresses[0][1]
            self._listening(port)
            yield kopf.WebhookClientConfig(url=site.name)
            await asyncio.Event().wait()
        finally:
            await runner.cleanup()


def load(context: ssl.SSLContext, material: Material) -> None:
    """Load a certificate into a TLS context, through temporary files: `ssl` reads keys only from files."""
    with tempfile.TemporaryDirectory(prefix="webhook-") as folder:
        certificate, key = Path(folder) / "tls.crt", Path(folder) / "tls.key"
        for path, content in ((certificate, material.certificate), (key, material.key)):
            path.touch(mode=0o600)
            path.write_bytes(content)
        context.load_cert_chain(certificate, key)


async def _answer(fn: kopf.WebhookFn, request: web.Request) -> web.Response:
    try:
        response: Any = await fn(
            await request.json(), webhook=request.match_info["handler"], headers=dict(request.headers)
        )
    except Exception as error:
        # This error is not about the object, so the API server applies failurePolicy.
        log.warning("not a review that can be answered", problem=f"{type(error).__name__}: {error}")
        return web.json_response({"problem": type(error).__name__}, status=400)
    status = response["response"].get("status")
    if status is not None and status.get("code") == 422:
        # kopf passes only code and message, but clients need the reason.
        status["reason"] = "Invalid"
    return web.json_response(response)
