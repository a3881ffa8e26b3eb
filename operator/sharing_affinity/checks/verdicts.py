"""The results of checks, as ``doctor``, ``preflight`` and ``verify`` print them."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import dataclass

OK, WARNING, UNKNOWN, WRONG = "ok", "warning", "unknown", "wrong"
"""A warning is a risk that a check has found. Unknown means that the check could not tell."""


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of one check, and what to do about it."""

    check: str
    verdict: str
    found: str
    remedy: str = ""


class Denied(Finding):
    """A check that the caller's permissions did not allow."""


async def seen(name: str, findings: AsyncIterator[Finding]) -> list[Finding]:
    """The findings of one check, or that the caller may not see what it needs."""
    from sharing_affinity.runtime.kube.errors import ApiError

    try:
        return [finding async for finding in findings]
    except ApiError as error:
        if error.status != 403:
            raise
        return [Denied(name, UNKNOWN, f"cannot be checked: {error}", "ask a cluster administrator")]
