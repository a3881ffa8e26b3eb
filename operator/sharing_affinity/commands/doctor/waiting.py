"""Repeats the checks of ``sharing-affinity doctor`` while an installation starts."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Awaitable, Callable
from typing import Final

from sharing_affinity.checks.findings import Finding
from sharing_affinity.kube.errors import ApiError, NoAnswerError

PAUSE: Final = 2.0


async def until_healthy(
    check: Callable[[], Awaitable[list[Finding]]], seconds: float, *, strict: bool = False
) -> list[Finding]:
    """Return the first findings with nothing wrong, or the last ones. A round that has begun is finished."""
    now = asyncio.get_running_loop().time
    deadline, reported = now() + seconds, ""
    while True:
        try:
            findings = await check()
        except (ApiError, NoAnswerError) as error:
            # A new custom resource answers with 404 or 429 at first. Credentials do not improve with time.
            if now() >= deadline or (isinstance(error, ApiError) and error.status in (401, 403)):
                raise
            awaited = f"the API server: {error}"
        else:
            awaited = ", ".join(dict.fromkeys(one.check for one in findings if one.fails(strict=strict)))
            if not awaited or now() >= deadline:
                return findings
        if awaited != reported:
            print(f"waiting for {awaited}", file=sys.stderr, flush=True)
            reported = awaited
        await asyncio.sleep(min(PAUSE, deadline - now()))
