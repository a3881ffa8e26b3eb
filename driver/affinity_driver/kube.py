"""Access to the API server: plain JSON through the official client.

The driver needs six calls on five resources. It does not use the client's typed models, which drop fields
that they do not know.
"""

import json
import socket
import time
from collections.abc import Iterator, Mapping
from urllib.parse import urlencode

import urllib3
from urllib3.exceptions import HTTPError

from sharing_affinity.api.parsing.decoding import decode
from sharing_affinity.kubeconfig import AccessError as AccessError
from sharing_affinity.kubeconfig.blocking import Session
from sharing_affinity.kubeconfig.login import Login as Login

from .json_types import JsonObject

APPLY = "application/apply-patch+yaml"
KEEPALIVE = [
    (socket.IPPROTO_TCP, socket.TCP_NODELAY, 1),
    (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 15),
    (socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 5),
    (socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 3),
]
"""Notices a dead connection within 30 seconds, and keeps proxies from closing an idle one."""
_RETRIES = 10
_LONGEST_PAUSE = 60


class ApiError(Exception):
    """An error status of the API server. ``code`` is the HTTP status, 0 if there was no answer."""

    retry_after = 0.0
    """Seconds for which a throttled server wants no further request."""

    def __init__(self, code: int, reason: str, message: str) -> None:
        super().__init__(f"{code} {reason}: {message}" if code else message)
        self.code = code
        self.reason = reason
        self.message = message

    @property
    def gone(self) -> bool:
        """Whether the object does not exist. A 404 without this reason can come from a proxy."""
        return self.code == 404 and self.reason == "NotFound"


class KubeClient:
    """Reads and writes API objects as JSON; paths start with ``/api`` or ``/apis``.

    Safe for threads. ``timeout`` in seconds applies to each call. Within that time, a throttled request is
    repeated after its ``Retry-After``. All methods raise ApiError.
    """

    def __init__(self, login: Login, timeout: float = 10.0, user_agent: str = "affinity-driver") -> None:
        self._session = Session(login, KEEPALIVE)
        self._timeout = timeout
        self._user_agent = user_agent

    def get(self, path: str, *, timeout: float | None = None) -> JsonObject:
        return self._call("GET", path, timeout=timeout)

    def list(self, path: str, query: Mapping[str, str]) -> JsonObject:
        """A list of objects; ``query`` has field and label selectors."""
        return self._call("GET", f"{path}?{urlencode(query)}")

    def create(self, path: str, body: JsonObject) -> JsonObject:
        """Create an object in the collection at ``path``; returns it as stored."""
        return self._call("POST", path, body)

    def update(self, path: str, body: JsonObject) -> JsonObject:
        """Replace an object; returns it as stored. Code 409 if its resourceVersion is outdated."""
        return self._call("PUT", path, body)

    def apply_status(self, path: str, body: JsonObject, manager: str, *, force: bool) -> JsonObject:
        """Server-side apply of an object's status. Without ``force``, a field that another manager has set
        differently is a conflict, code 409."""
        query = urlencode({"fieldManager": manager, "force": str(force).lower()})
        return self._call("PATCH", f"{path}/status?{query}", body, content=APPLY)

    def delete(self, path: str, *, uid: str, resource_version: str) -> None:
        """Delete this version of an object; a missing object is no error."""
        preconditions = {"uid": uid, "resourceVersion": resource_version}
        body = {"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": preconditions}
        try:
            self._call("DELETE", path, body)
        except ApiError as error:
            if error.code != 404:
                raise

    def watch(self, path: str, query: Mapping[str, str], seconds: int) -> Iterator[str]:
        """Yield the type of each event until the server ends the watch, after about ``seconds``."""
        query = {**query, "watch": "true", "timeoutSeconds": str(seconds)}
        try:
            with self._request("GET", f"{path}?{urlencode(query)}", seconds + 15.0, stream=True) as response:
                if response.status != 200:
                    raise _refusal(response)
                for line in response:
                    event = decode(line)
                    if event["type"] == "ERROR":
                        raise ApiError(
                            event["object"].get("code", 0),
                            event["object"].get("reason", ""),
                            str(event["object"].get("message")),
                        )
                    yield event["type"]
        except (HTTPError, OSError, ValueError) as error:
            raise ApiError(0, "", f"watch of {path} ended: {error}") from error

    def _call(
        self,
        method: str,
        path: str,
        body: JsonObject | None = None,
        timeout: float | None = None,
        content: str = "application/json",
    ) -> JsonObject:
        seconds = self._timeout if timeout is None else max(0.1, min(timeout, self._timeout))
        deadline = time.monotonic() + seconds
        for retries_left in range(_RETRIES, -1, -1):
            try:
                response = self._request(method, path, seconds, body, content)
            except OSError as error:
                raise ApiError(0, "", f"{method} {path}: no answer from the API server: {error}") from error
            if response.status < 300:
                break
            refusal = _refusal(response)
            seconds = deadline - time.monotonic() - refusal.retry_after
            # Without Retry-After, it is admission that refuses a write, and other writes may pass.
            is_busy = refusal.code == 429 and (method == "GET" or "Retry-After" in response.headers)
            if not is_busy or not retries_left or seconds < 0.1:
                raise refusal
            time.sleep(refusal.retry_after)
        try:
            result: JsonObject = decode(response.data) if response.data else {}
        except ValueError as error:
            raise ApiError(0, "", f"{method} {path}: the answer is not JSON: {error}") from error
        return result

    def _request(
        self,
        method: str,
        path: str,
        timeout: float,
        body: JsonObject | None = None,
        content: str = "application/json",
        stream: bool = False,
    ) -> urllib3.BaseHTTPResponse:
        headers = {"Accept": "application/json", "Content-Type": content, "User-Agent": self._user_agent}
        limits = (min(timeout, self._timeout), timeout)
        return self._session.request(method, path, body, headers, limits, stream=stream)


def _refusal(response: urllib3.BaseHTTPResponse) -> ApiError:
    error = _error(response.status, response.data)
    if response.status == 429:
        asked = response.headers.get("Retry-After", "")
        error.retry_after = min(float(asked), _LONGEST_PAUSE) if asked.isdecimal() else 1.0
    return error


def _error(code: int, body: bytes) -> ApiError:
    try:
        status = json.loads(body)
        return ApiError(code, str(status.get("reason", "")), str(status.get("message", "")))
    except ValueError, AttributeError:
        return ApiError(code, "", body[:200].decode(errors="replace"))
