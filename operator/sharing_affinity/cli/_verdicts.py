"""The results of checks, as ``doctor``, ``preflight`` and ``verify`` print them."""

from __future__ import annotations

import sys
from collections.abc import AsyncIterator, Sequence
from dataclasses import asdict, dataclass

from sharing_affinity.cli import FINDINGS, GOOD

OK, UNKNOWN, WRONG = "ok", "unknown", "wrong"


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of one check, and what to do about it."""

    check: str
    verdict: str
    found: str
    remedy: str = ""


async def seen(name: str, findings: AsyncIterator[Finding]) -> list[Finding]:
    """The findings of one check, or that the caller may not see what it needs."""
    from sharing_affinity.runtime.client import ApiError

    try:
        return [finding async for finding in findings]
    except ApiError as error:
        if error.status != 403:
            raise
        return [Finding(name, UNKNOWN, f"cannot be checked: {error}", "ask a cluster administrator")]


def show(findings: Sequence[Finding], output: str) -> int:
    """Print the findings. Returns the exit code."""
    from sharing_affinity.cli import _output

    healthy = all(finding.verdict != WRONG for finding in findings)
    if output != "table":
        content = {"healthy": healthy, "findings": [asdict(finding) for finding in findings]}
        sys.stdout.write(_output.as_text(content, output))
    else:
        rows = [(finding.verdict, finding.check, finding.found, finding.remedy) for finding in findings]
        _output.table("", ("VERDICT", "CHECK", "FOUND", "WHAT TO DO"), rows)
    return GOOD if healthy else FINDINGS
