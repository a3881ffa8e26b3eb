"""Prints the findings of ``doctor``, ``preflight`` and ``verify``."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from dataclasses import asdict, replace
from typing import Final, NoReturn

from sharing_affinity.checks.verdicts import UNKNOWN, WARNING, WRONG, Finding
from sharing_affinity.cli._printing import formats
from sharing_affinity.command_errors import FINDINGS, GOOD, NO_ACCESS, CommandError

_OTHER_COLUMNS: Final = 50


def show(findings: Sequence[Finding], output: str, *, finished: bool = True) -> int:
    """Print the findings. Returns the exit code. A check that has not ``finished`` is no success."""
    healthy = finished and all(finding.verdict != WRONG for finding in findings)
    if output != "table":
        # Programs rely on three verdicts.
        stable = [replace(f, verdict=UNKNOWN) if f.verdict == WARNING else f for f in findings]
        content = {"healthy": healthy, "findings": [asdict(finding) for finding in stable]}
        sys.stdout.write(formats.as_text(content, output))
    elif any(len(finding.found) > formats.width() - _OTHER_COLUMNS for finding in findings):
        # Only the last column is wrapped.
        texts = [(f.verdict, f.check, f"{f.found}; {f.remedy}" if f.remedy else f.found) for f in findings]
        formats.table("", ("VERDICT", "CHECK", "FOUND, AND WHAT TO DO"), texts)
    else:
        rows = [(finding.verdict, finding.check, finding.found, finding.remedy) for finding in findings]
        formats.table("", ("VERDICT", "CHECK", "FOUND", "WHAT TO DO"), rows)
    return GOOD if healthy else FINDINGS


def show_partial(findings: Sequence[Finding], output: str, gap: str) -> NoReturn:
    """Print findings that are too few for a verdict, and end with the ``gap``."""
    show(findings, output, finished=False)
    sys.stdout.flush()
    raise CommandError(gap, FINDINGS if any(finding.verdict == WRONG for finding in findings) else NO_ACCESS)
