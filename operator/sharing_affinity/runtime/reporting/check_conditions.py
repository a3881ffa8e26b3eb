"""Shows the findings of :mod:`checks` in the conditions KeysEffective and ChecksPassed.

Only users who may read claims may see their values. So ChecksPassed has just codes and names.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final, NamedTuple

from sharing_affinity.api.keys import cut, some
from sharing_affinity.api.reasons import CHECKS_PASSED, KEYS_EFFECTIVE, DriverReason
from sharing_affinity.checks.catalog import mistakes
from sharing_affinity.checks.findings import CheckResult, title
from sharing_affinity.checks.snapshot import Snapshot
from sharing_affinity.engine.adoption.trial import OutOfTime
from sharing_affinity.runtime.reporting.statuses import make_condition

_LENGTH: Final = 8000
_OF_KEYS: Final = ("UnreadSetting", "UnusedLabel")
_DOCTOR: Final = "run `sharing-affinity doctor`"


class Checked(NamedTuple):
    """The check results for one driver.

    ``gaps`` describes each required key that does not read its setting.
    """

    findings: Sequence[CheckResult]
    gaps: Sequence[str]


def check(name: str, snapshot: Snapshot, more: Callable[[], bool]) -> Checked | None:
    """Run the configuration checks for one driver. Returns None if ``more()`` turns false before the end."""

    def pause() -> None:
        if not more():
            raise OutOfTime

    snapshot.drivers, snapshot.pause = [name], pause
    try:
        found = mistakes(snapshot)
    except OutOfTime:
        return None
    preferred = {key.name for driver in snapshot.declared for key in driver.preferred}
    gaps = {one.key: one for one in found if one.code in _OF_KEYS and one.key not in preferred}
    return Checked(found, [one.sentence.replace(f"driver {name}, key", "Key", 1) for one in gaps.values()])


def conditions(checked: Checked | None) -> list[dict[str, Any]]:
    """Return the conditions KeysEffective and ChecksPassed, without timestamps."""
    if checked is None:
        message = f"the check did not finish; {_DOCTOR}"
        return [
            make_condition(kind, False, DriverReason.NOT_CHECKED, message) | {"status": "Unknown"}
            for kind in (KEYS_EFFECTIVE, CHECKS_PASSED)
        ]
    return [
        make_condition(KEYS_EFFECTIVE, not checked.gaps, *_effective(checked.gaps)),
        make_condition(CHECKS_PASSED, not checked.findings, *_passed(checked.findings)),
    ]


def _effective(gaps: Sequence[str]) -> tuple[str, str]:
    if not gaps:
        return DriverReason.NO_UNREAD_SETTING, "no key is known to miss a setting"
    return DriverReason.UNREAD_SETTING, cut(" ".join(gaps), _LENGTH)


def _passed(findings: Sequence[CheckResult]) -> tuple[str, str]:
    subjects: dict[str, set[str]] = {}
    for one in findings:
        titles = subjects.setdefault(one.code, set())
        if one.subject:
            titles.add(title(one.subject))
    if not subjects:
        return DriverReason.NO_FINDINGS, "the checks that the operator can run have found no mistake"
    listed = "; ".join(f"{code}: {some(sorted(titles))}" for code, titles in subjects.items())
    return DriverReason.FINDINGS, f"{cut(listed, _LENGTH)}; {_DOCTOR}"
