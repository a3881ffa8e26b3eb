"""Requests to one API server: raw JSON over plain aiohttp.

The official package logs in, but does not send these requests: it encodes bodies itself, and a claim must be
written byte for byte as Go would write it.

Every request has a deadline. :mod:`errors` says what a failure means for a write.

A throttled request (429) is repeated after its ``Retry-After``, so that a caller does not begin a whole list
or round again. A request with a deadline of its own is sent once, because its caller has to keep to a Lease.
"""

import asyncio
import json
import ssl
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from email.utils import mktime_tz, parsedate_tz
from functools import lru_cache
from typing import Any, Final, override

import aiohttp

from sharing_affinity.api.parsing.decoding import decode
from sharing_affinity.api.parsing.json_numbers import as_in_go
from sharing_affinity.kube.connections import UnreachableError, open_session
from sharing_affinity.kube.errors import THROTTLED, ApiError, NoAnswerError, error_of
from sharing_affinity.kubeconfig import AccessError as AccessError
from sharing_affinity.kubeconfig import Credentials
from sharing_affinity.kubeconfig.login import Login

MERGE_PATCH: Final = "application/merge-patch+json"
STRATEGIC_PATCH: Final = "application/strategic-merge-patch+json"
JSON_PATCH: Final = "application/json-patch+json"
JSON_CONTENT: Final = "application/json"
APPLY: Final = "application/apply-patch+yaml"
RETRIES: Final = 10
"""How often client-go repeats a request."""

#: If the connection is cut, aiohttp repeats these requests by itself.
_REPEATED: Final = frozenset({"PUT", "DELETE"})
_NO_TIMEOUT: Final = aiohttp.ClientTimeout(total=None)
_ENCODER: Final = json.JSONEncoder(
    ensure_ascii=False, check_circular=False, allow_nan=False, separators=(",", ":"), sort_keys=True
)
_ESCAPES: Final = {character: f"\\u{ord(character):04x}" for character in "&<>\u2028\u2029"}


class Client:
    """Requests to one API server. Use one instance per event loop, and end it with `close`.

    Throttled writes are repeated only with ``role``, which returns what entitles this process to write. The
    repetitions end when its value changes, or after ``timeout`` seconds, because the write may be outdated.
    """

    def __init__(
        self,
        login: Login,
        *,
        user_agent: str = "sharing-affinity",
        timeout: float = 30.0,
        role: Callable[[], object] | None = None,
    ) -> None:
        self.login = login
        self.timeout = timeout
        self._role = role
        self._headers = {"User-Agent": user_agent, "Accept": JSON_CONTENT}
        self._sessions: dict[str | None, aiohttp.ClientSession] = {}
        self._date = ""

    @property
    def server_time(self) -> float:
        """The server's clock in its last answer, in whole seconds since the epoch, or 0."""
        return _seconds(self._date)

    async def __aenter__(self) -> Client:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Close all connections."""
        while self._sessions:
            await self._sessions.popitem()[1].close()

    def _open(self, proxy: str | None) -> aiohttp.ClientSession:
        if proxy not in self._sessions:
            self._sessions[proxy] = open_session(proxy, self._headers)
        return self._sessions[proxy]

    async def request(
        self,
        method: str,
        path: str,
        *,
        params: Mapping[str, str] | None = None,
        body: Any = None,
        content_type: str = JSON_CONTENT,
        accept: str = "",
        within: float | None = None,
        decoder: Callable[[bytes], Any] = decode,
    ) -> Any:
        """Send a request and return the decoded answer. ``body`` is sent as JSON, unless it is bytes.

        ``within`` is the deadline in seconds, including the time to connect. Raises `ApiError` and
        `NoAnswerError`. After a 401 the request is repeated once with new credentials.
        """
        data = body if body is None or isinstance(body, bytes) else _encode(method, path, body)
        text = await self.exchange(
            method, path, data, params=params, content_type=content_type, accept=accept, within=within
        )
        try:
            return decoder(text) if text else None
        except ValueError as error:
            raise NoAnswerError(f"{method} {path}: the answer is not JSON: {error}") from error

    async def exchange(self, method: str, path: str, data: bytes | None = None, **options: Any) -> bytes:
        """Like `request`, with bytes as body and answer. ``accept`` is the media type of the answer."""
        now, role = asyncio.get_running_loop().time, None if method == "GET" else self._role
        began, entitled = now(), role and role()
        for _ in range(RETRIES):
            try:
                return await self._attempt(method, path, data, **options)
            except ApiError as error:
                if not self._repeats(method, error, options.get("within")):
                    raise
                await asyncio.sleep(error.pause)
                if role is not None and (role() != entitled or now() - began > self.timeout):
                    raise
        return await self._attempt(method, path, data, **options)

    def _repeats(self, method: str, error: ApiError, within: float | None) -> bool:
        if error.status != THROTTLED or within is not None:
            return False
        # Without Retry-After, it is admission that refuses a write, and other writes may pass.
        return method == "GET" or (self._role is not None and error.retry_after is not None)

    async def _attempt(
        self,
        method: str,
        path: str,
        data: bytes | None = None,
        *,
        params: Mapping[str, str] | None = None,
        content_type: str = JSON_CONTENT,
        accept: str = "",
        within: float | None = None,
    ) -> bytes:
        limit = self.timeout if within is None else within
        if limit <= 0:
            raise NoAnswerError("no time left for the request", sent=False)
        try:
            async with asyncio.timeout(limit):
                credentials = await self.login.credentials()
                for last in (False, True):
                    async with self._send(
                        method, path, params, data, content_type, credentials, accept=accept
                    ) as response:
                        text: bytes = await response.read()
                    self._date = response.headers.get("Date", "")
                    if response.status == 401 and not last:
                        credentials = await self.login.credentials(rejected=credentials)
                        continue
                    break
        except TimeoutError as error:
            raise NoAnswerError(f"{method} {path}: no answer in {limit:.1f} s") from error
        except UnreachableError as error:
            # This attempt could not connect, but an earlier one may have been received.
            raise NoAnswerError(str(error), sent=method in _REPEATED) from error
        except (aiohttp.ClientError, OSError, ssl.SSLError) as error:
            raise NoAnswerError(f"{method} {path}: {type(error).__name__}: {error}") from error
        if response.status >= 300:
            raise error_of(method, path, response.status, text, response.headers.get("Retry-After"))
        return text

    def _send(
        self,
        method: str,
        path: str,
        params: Mapping[str, str] | None,
        data: bytes | None,
        content_type: str,
        credentials: Credentials,
        timeout: aiohttp.ClientTimeout = _NO_TIMEOUT,
        accept: str = "",
    ) -> Any:
        headers = {"Content-Type": content_type} if data is not None else {}
        if accept:
            headers["Accept"] = accept
        return self._open(credentials.proxy).request(
            method,
            credentials.server + path,
            params=params,
            data=data,
            headers=[*headers.items(), *credentials.headers],
            ssl=credentials.ssl_context or True,
            allow_redirects=False,
            timeout=timeout,
        )

    async def watch(
        self,
        path: str,
        params: Mapping[str, str],
        *,
        silence: float,
        connect: float = 15.0,
        decoder: Callable[[bytes], Any] = decode,
    ) -> AsyncGenerator[dict[str, Any] | None]:
        """Yield the events of a watch in order, until the server ends it.

        Yields None when the server has accepted the watch, then ``{"type": ..., "object": ...}``. After
        ``silence`` seconds without a byte the connection counts as dead. Raises `ApiError` and
        `NoAnswerError`.
        """
        timeout = aiohttp.ClientTimeout(total=None, connect=connect, sock_read=silence)
        try:
            async with asyncio.timeout(connect) as opening:
                credentials = await self.login.credentials()
                for last in (False, True):
                    manager = self._send("GET", path, params, None, JSON_CONTENT, credentials, timeout)
                    response = await manager.__aenter__()
                    if response.status == 401 and not last:
                        await manager.__aexit__(None, None, None)
                        credentials = await self.login.credentials(rejected=credentials)
                        continue
                    break
                opening.reschedule(None)
        except TimeoutError as error:
            raise NoAnswerError(f"watch {path}: no answer in {connect:.0f} s") from error
        except UnreachableError as error:
            raise NoAnswerError(str(error), sent=False) from error
        except (aiohttp.ClientError, OSError) as error:
            raise NoAnswerError(f"watch {path}: {type(error).__name__}: {error}") from error
        try:
            if response.status != 200:
                async with asyncio.timeout(connect):
                    text = await response.read()
                raise error_of("watch", path, response.status, text, response.headers.get("Retry-After"))
            yield None
            async for line in _lines(response.content):
                yield decoder(line)
        except TimeoutError as error:
            raise NoAnswerError(f"watch {path}: silent for {silence:.0f} s") from error
        except ValueError as error:
            raise NoAnswerError(f"watch {path}: a line that is not JSON: {error}") from error
        except (aiohttp.ClientError, OSError) as error:
            raise NoAnswerError(f"watch {path}: {type(error).__name__}: {error}") from error
        finally:
            # The connection still has unread data, so it cannot be used again.
            response.close()


@lru_cache(maxsize=2)
def _seconds(header: str) -> float:
    date = parsedate_tz(header)
    return 0.0 if date is None else float(mktime_tz(date))


def _encode(method: str, path: str, body: Any) -> bytes:
    """Encode JSON as Go does: sorted keys, no spaces, some characters escaped, Go's numbers.

    The API server stores the opaque parameters of an allocation as the bytes that were sent. If Go would
    encode them differently, it refuses every later patch of the claim's status, for example the driver's
    ``status.devices``.
    """
    try:
        # Python reads 1e400 as infinity, which JSON cannot contain.
        text = as_in_go(_ENCODER.encode(body))
        for character, escaped in _ESCAPES.items():  # they occur within strings only
            text = text.replace(character, escaped)
        return text.encode()
    except (ValueError, RecursionError) as error:
        raise ApiError(400, "BadRequest", f"{method} {path}: cannot be written as JSON: {error}") from error


async def _lines(content: aiohttp.StreamReader) -> AsyncIterator[bytes]:
    # StreamReader.readline refuses lines over its buffer limit, and a ResourceSlice can have 1.5 MiB.
    pending: list[bytes] = []
    async for chunk in content.iter_any():
        head, newline, rest = chunk.partition(b"\n")
        if not newline:
            pending.append(chunk)
            continue
        pending.append(head)
        yield b"".join(pending)
        *whole, tail = rest.split(b"\n")
        for line in whole:
            if line:
                yield line
        pending = [tail] if tail else []


class CommandClient(Client):
    """The client of commands. Like kubectl, it waits for a person who logs in and for a busy server.

    A command holds no Lease, so it repeats writes like reads.
    """

    @override
    async def exchange(self, method: str, path: str, data: bytes | None = None, **options: Any) -> bytes:
        """See `Client.exchange`. The deadline applies to each attempt, and starts after the login."""
        await self.login.credentials()
        return await super().exchange(method, path, data, **options)

    @override
    def _repeats(self, method: str, error: ApiError, within: float | None) -> bool:
        is_busy = error.retry_after is not None and (error.status == THROTTLED or error.status >= 500)
        return is_busy or super()._repeats(method, error, within)
