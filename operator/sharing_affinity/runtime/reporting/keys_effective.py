"""The condition KeysEffective of a SharingAffinityDriver: whether its keys keep different settings apart."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from sharing_affinity.api import Claim, Extractor
from sharing_affinity.api.keys import cut
from sharing_affinity.api.reasons import KEYS_EFFECTIVE, DriverReason
from sharing_affinity.engine.adoption.keys import samples_of
from sharing_affinity.engine.adoption.trial import OutOfTime
from sharing_affinity.engine.reports.inventory import Inventory
from sharing_affinity.key_use.gaps import Gap, gaps
from sharing_affinity.runtime.reporting.statuses import make_condition

_LENGTH = 8000


def find(
    name: str,
    inventory: Inventory,
    templates: Iterable[Claim],
    history: Iterable[Extractor],
    more: Callable[[], bool],
) -> list[Gap] | None:
    """Find the gaps of required keys. None: ``more()`` was false before the end."""

    def pause() -> None:
        if not more():
            raise OutOfTime

    driver, samples = inventory.drivers[name], samples_of(name, inventory, templates)
    samples.pause, preferred = pause, {extractor.name for extractor in driver.preferred}
    try:
        return [gap for gap in gaps(driver, samples, history) if gap.key not in preferred]
    except OutOfTime:
        return None


def condition(found: Sequence[Gap] | None) -> dict[str, Any]:
    """Return the condition, without times."""
    if found is None:
        message = "the check did not finish; run `sharing-affinity doctor`"
        return {
            **make_condition(KEYS_EFFECTIVE, False, DriverReason.NOT_CHECKED, message),
            "status": "Unknown",
        }
    if not found:
        return make_condition(
            KEYS_EFFECTIVE, True, DriverReason.NO_UNREAD_SETTING, "no key is known to miss a setting"
        )
    message = cut(" ".join(f"Key {gap.key}: {gap.problem}; {gap.remedy}" for gap in found), _LENGTH)
    return make_condition(KEYS_EFFECTIVE, False, DriverReason.UNREAD_SETTING, message)
