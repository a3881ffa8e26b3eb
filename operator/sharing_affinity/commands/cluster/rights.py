"""Turns a refusal of the API server into a finding, so that the other checks go on."""

from __future__ import annotations

from collections.abc import AsyncIterator

from sharing_affinity.checks.findings import UNKNOWN, CheckResult
from sharing_affinity.kube.errors import ApiError


class Denied(CheckResult):
    """A check that the caller's permissions did not allow."""


async def seen(name: str, findings: AsyncIterator[CheckResult]) -> list[CheckResult]:
    """The findings of one check, or that the caller may not see what it needs."""
    try:
        return [finding async for finding in findings]
    except ApiError as error:
        if error.status != 403:
            raise
        return [Denied(name, UNKNOWN, f"cannot be checked: {error}", "ask a cluster administrator")]
