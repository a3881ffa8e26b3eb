"""The ways in which a request to the API server fails.

Callers have to handle two errors differently:

* `ApiError`: the server answered. 4xx means that nothing was changed.
* `NoAnswerError`: there was no answer, or a 5xx. The outcome of a write is *unknown*, unless
  `NoAnswerError.sent` is false.

`RestoredError` is for callers that remember earlier answers.
"""

import json
from collections.abc import Awaitable
from typing import Final

THROTTLED: Final = 429
_LONGEST_PAUSE: Final = 60.0


class ApiError(Exception):
    """The server answered with an error.

    ``status`` is the HTTP code. ``reason``, ``message`` and ``causes`` are those of the Status object.
    ``cause_types`` has the reason of each cause. ``retry_after`` is in seconds, or None.
    """

    def __init__(
        self,
        status: int,
        reason: str,
        message: str,
        causes: tuple[str, ...] = (),
        retry_after: float | None = None,
        cause_types: tuple[str, ...] = (),
    ) -> None:
        super().__init__(f"{status} {reason}: {message}" if reason else f"{status}: {message}")
        self.status, self.reason, self.message = status, reason, message
        self.causes, self.cause_types, self.retry_after = causes, cause_types, retry_after

    @property
    def pause(self) -> float:
        """Seconds to wait before a throttled request is repeated."""
        return 1.0 if self.retry_after is None else max(0.0, min(_LONGEST_PAUSE, self.retry_after))


class NoAnswerError(Exception):
    """There was no usable answer. ``sent`` is false if the request certainly never reached a server."""

    def __init__(self, problem: str, *, sent: bool = True) -> None:
        super().__init__(problem)
        self.sent = sent


class RestoredError(Exception):
    """The API server went back to an earlier state. Everything that was read from it may be wrong."""

    def __init__(self, sign: str) -> None:
        super().__init__(
            f"the API server went back to an earlier state, as after an etcd restore: {sign}. "
            "This process has to restart and read everything again"
        )

    # The rest is an incomplete object, which the resumed watch sends again.


def error_of(
    method: str, path: str, status: int, text: bytes, retry_after: str | None
) -> ApiError | NoAnswerError:
    try:
        body = json.loads(text)
    except ValueError:
        body = {}
    if not isinstance(body, dict):
        body = {}
    message = str(body.get("message") or text[:200].decode("utf-8", "replace").strip() or "no message")
    if status >= 500 and method not in ("GET", "watch"):
        return NoAnswerError(f"{method} {path}: {status} {message}")
    details = body.get("details") or {}
    causes = tuple(str(cause.get("message", "")) for cause in details.get("causes") or ())
    types = tuple(str(cause.get("reason", "")) for cause in details.get("causes") or ())
    seconds: float | None = None
    for candidate in (retry_after, details.get("retryAfterSeconds")):
        try:
            seconds = float(candidate)  # type: ignore[arg-type]
            break
        except TypeError, ValueError:
            continue
    return ApiError(status, str(body.get("reason") or ""), message, causes, seconds, types)


async def unless_forbidden[T](request: Awaitable[T]) -> T | None:
    """Return the answer, or None if the caller lacks the right. Other errors are raised."""
    try:
        return await request
    except ApiError as error:
        if error.status != 403:
            raise
        return None
