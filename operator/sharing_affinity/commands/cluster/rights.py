"""Turns a 403 from the API server into a finding, so that the other checks continue."""

from collections.abc import AsyncIterator

from sharing_affinity.checks.findings import UNKNOWN, CheckResult
from sharing_affinity.kube.errors import ApiError


class Denied(CheckResult):
    """The result of a check that could not run because the caller lacks permissions."""


async def seen(name: str, findings: AsyncIterator[CheckResult]) -> list[CheckResult]:
    """Collect the findings of a check. If the API server answers 403, return one `Denied` finding instead."""
    try:
        return [finding async for finding in findings]
    except ApiError as error:
        if error.status != 403:
            raise
        return [Denied(name, UNKNOWN, f"cannot be checked: {error}", "ask a cluster administrator")]
