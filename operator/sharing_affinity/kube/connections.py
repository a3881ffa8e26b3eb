"""aiohttp sessions for the operator's client and for kopf, direct or through a proxy.

aiohttp's errors contain the URL of the proxy with its password, and kopf logs them. These sessions replace
them by errors that are safe to print.
"""

import os
import ssl
import sys
from collections.abc import Sequence
from typing import Any

import aiohttp
import aiohttp_socks
from aiohttp.typedefs import LooseHeaders
from yarl import URL


class UnreachableError(aiohttp.ClientConnectionError):
    """No connection was made, so this attempt sent nothing to the server."""


def open_session(
    proxy: str | None,
    headers: LooseHeaders,
    context: ssl.SSLContext | None = None,
    middlewares: Sequence[aiohttp.ClientMiddlewareType] = (),
) -> aiohttp.ClientSession:
    """Open a session without time limits. ``context`` is for requests that bring none."""
    via = URL(proxy or "")
    socks = via.scheme == "socks5h"

    async def route(
        request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType
    ) -> aiohttp.ClientResponse:
        if proxy and not socks:
            # As an option of the session, the proxy would receive the session's headers, with the token.
            request.proxy = via
        try:
            return await send(request)
        except (
            aiohttp.ClientConnectorError,
            aiohttp.ClientHttpProxyError,
            aiohttp_socks.ProxyError,
            aiohttp_socks.ProxyConnectionError,
            aiohttp_socks.ProxyTimeoutError,
            ssl.SSLCertVerificationError,
            EOFError,  # a SOCKS proxy closed the connection during its handshake
        ) as error:
            through = f" through the proxy {via.with_user(None)}" if proxy else ""
            raise UnreachableError(
                f"cannot connect to the API server {request.url.origin()}{through}: {_reason(error)}"
            ) from None
        except aiohttp.ClientResponseError as error:
            raise aiohttp.ClientConnectionError(f"the answer is not HTTP: {error.message!r}") from None

    options: dict[str, Any] = {"limit": 0, "keepalive_timeout": 30, "ssl": context or True}
    return aiohttp.ClientSession(
        connector=(
            aiohttp_socks.ProxyConnector.from_url(str(via.with_scheme("socks5")), rdns=True, **options)
            if socks
            else aiohttp.TCPConnector(**options)
        ),
        headers=headers,
        timeout=aiohttp.ClientTimeout(total=None),
        middlewares=(*middlewares, route),
    )


def _reason(error: Exception) -> str:
    match error:
        case aiohttp.ClientConnectorCertificateError():
            return _reason(error.certificate_error)
        case aiohttp.ClientConnectorError():
            return _reason(error.os_error)
        case aiohttp.ClientHttpProxyError():
            return f"{error.status} {error.message}"
        case ssl.SSLCertVerificationError():
            problem = error.verify_message.rstrip(".")
            return f"certificate verify failed: {problem}; check certificate-authority and tls-server-name"
        case ssl.SSLError():  # its errno is a code of OpenSSL, not of the system
            return f"TLS handshake failed: {error}"
        case OSError(errno=int(number)) if number > 0 and sys.platform != "win32":  # it has other codes
            return os.strerror(number)
    return getattr(error, "strerror", None) or str(error) or type(error).__name__
