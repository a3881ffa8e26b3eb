"""Feature gates are read alike by every command."""

import pytest

from sharing_affinity.api.gates import parse_gates


@pytest.mark.parametrize(
    ("text", "options"),
    [
        ("", {}),
        ("DRASharingAffinity=true", {"sharing_affinity": True}),
        (" DRASharingAffinityScoring=FALSE , ", {"scoring": False}),
        (
            "DRASharingAffinity=True, DRASharingAffinityScoring=false",
            {"sharing_affinity": True, "scoring": False},
        ),
    ],
)
def test_gates(text: str, options: dict[str, bool]) -> None:
    assert parse_gates(text) == options


@pytest.mark.parametrize("text", ["Nope=true", "DRASharingAffinity", "DRASharingAffinity=yes"])
def test_a_wrong_gate_is_named(text: str) -> None:
    with pytest.raises(ValueError, match=text.partition("=")[0]):
        parse_gates(text)
