"""The checks of the API server at the start of the operator."""

import pytest

from sharing_affinity.runtime import preflight


@pytest.mark.parametrize(
    ("major", "minor", "fine"),
    [
        ("1", "37", True),
        ("1", "36+", True),
        ("1", "35", False),
        ("1", "9", False),
        ("2", "0", True),
        ("", "", True),
    ],
)
def test_versions_below_1_36_are_refused(major: str, minor: str, fine: bool) -> None:
    assert (preflight.version_problems({"major": major, "minor": minor}) == []) is fine


def test_fields_dropped_from_the_dry_run_claim_reveal_disabled_feature_gates() -> None:
    answer = preflight.probe("ns")
    assert preflight.dropped_gates(answer) == []

    exactly = answer["spec"]["devices"]["requests"][0]["exactly"]
    del exactly["capacity"]
    assert preflight.dropped_gates(answer) == ["DRAConsumableCapacity"]
    del exactly["tolerations"]
    assert preflight.dropped_gates(answer) == ["DRAConsumableCapacity", "DRADeviceTaints"]
