"""Prints the findings of ``doctor``, ``preflight`` and ``verify``."""

import sys
from collections.abc import Sequence
from dataclasses import replace
from typing import Final, NoReturn

from sharing_affinity.api.keys import some
from sharing_affinity.checks.findings import UNKNOWN, WARNING, WRONG, CheckResult
from sharing_affinity.cli._printing import formats
from sharing_affinity.process import tables, terminal
from sharing_affinity.process.command_errors import FINDINGS, GOOD, NO_ACCESS, CommandError

_OTHER_COLUMNS: Final = 50
_LONG_ROW: Final = 200
"""In a pipe, a table whose texts take more characters side by side is wrapped."""
_WRAPPED: Final = 120
_MOST_EQUAL_ROWS: Final = 3
"""If more workloads have the same problem, they share one row of the table."""
_NAMES_IN_ROW: Final = 10
_DRAFT: Final = """\
---
# A draft. Turn autoscaling on first, and raise maxNodes. All nodes with these
# labels must have the devices, and new nodes must get the labels."""


def show(
    findings: Sequence[CheckResult],
    output: str,
    *,
    finished: bool = True,
    wrap: bool = False,
    strict: bool = False,
) -> int:
    """Print the findings. Returns the exit code. A check that has not ``finished`` is no success.

    With ``wrap``, very long rows take several lines also in a pipe.
    """
    healthy = finished and not any(finding.fails(strict=strict) for finding in findings)
    if output == "table":
        _table(_folded(findings), wrap=wrap)
    else:
        # Programs rely on three verdicts.
        rows = [
            {
                "check": one.check,
                "verdict": UNKNOWN if one.verdict == WARNING else one.verdict,
                **one.as_json(),
            }
            for one in findings
        ]
        sys.stdout.write(formats.as_text({"healthy": healthy, "findings": rows}, output))
    return GOOD if healthy else FINDINGS


def _folded(findings: Sequence[CheckResult]) -> list[CheckResult]:
    """Merge the findings of many workloads that have the same problem and remedy."""
    groups: dict[int | CheckResult, list[CheckResult]] = {}
    for index, one in enumerate(findings):
        problem = one.found.partition(": ")[2]
        is_of_workload = one.check == "workloads" and one.subject and problem
        alike = replace(one, found=problem, subject=None) if is_of_workload else index
        groups.setdefault(alike, []).append(one)
    rows: list[CheckResult] = []
    for alike, group in groups.items():
        names = list(dict.fromkeys(str(one.subject) for one in group))
        if isinstance(alike, int) or len(names) <= _MOST_EQUAL_ROWS:
            rows += group
            continue
        listed = f"{some(names, _NAMES_IN_ROW)}; -o json has each"
        rows.append(replace(alike, found=f"each of {len(names)} objects ({listed}): {alike.found}"))
    return rows


def _table(findings: Sequence[CheckResult], *, wrap: bool) -> None:
    widths = (max((len(getattr(f, column)) for f in findings), default=0) for column in ("found", "remedy"))
    is_wide = wrap and sum(widths) > _LONG_ROW
    if is_wide or any(len(finding.found) > terminal.width() - _OTHER_COLUMNS for finding in findings):
        # Only the last column is wrapped.
        texts = [(f.verdict, f.check, f.sentence + f.tag) for f in findings]
        most = _WRAPPED if is_wide else sys.maxsize
        tables.show("", ("VERDICT", "CHECK", "FOUND, AND WHAT TO DO"), texts, most)
    else:
        rows = [(f.verdict, f.check, f.found, f.remedy + f.tag) for f in findings]
        tables.show("", ("VERDICT", "CHECK", "FOUND", "WHAT TO DO"), rows)
    for manifest in (one for finding in findings for one in finding.manifests):
        print(_DRAFT)
        sys.stdout.write(formats.as_text(manifest, "yaml"))


def show_partial(findings: Sequence[CheckResult], output: str, gap: str, *, wrap: bool = False) -> NoReturn:
    """Print findings that are too few for a verdict, and end with the ``gap``."""
    show(findings, output, finished=False, wrap=wrap)
    sys.stdout.flush()
    raise CommandError(gap, FINDINGS if any(finding.verdict == WRONG for finding in findings) else NO_ACCESS)
