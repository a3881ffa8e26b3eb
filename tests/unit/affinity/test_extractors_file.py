"""Extractors that an administrator writes into a file."""

from __future__ import annotations

import pytest

from sharing_affinity.affinity import extractors_file
from sharing_affinity.api import Extractor

GOOD = """\
sharingAffinity:
  - name: subnet
    expression: >-
      has(object.subnet) ? object.subnet : ""
"""
COSTLY = """\
  - name: c
    expression: 'object.a.all(x, object.a.all(y, object.a.all(z, x == z))) ? "" : ""'
"""


def test_a_valid_file() -> None:
    (found,) = extractors_file.parse(GOOD)
    assert found == Extractor("subnet", 'has(object.subnet) ? object.subnet : ""')
    (found,) = extractors_file.parse(GOOD + "    apiGroup: a.example\n    kind: A\n")
    assert (found.api_group, found.kind) == ("a.example", "A")


@pytest.mark.parametrize(
    ("text", "problems"),
    [
        ("", ["f:1: the file needs one field, sharingAffinity"]),
        ("[", ["f:1: not YAML"]),
        ("other: 1", ["f:1: the file needs one field"]),
        ("sharingAffinity: []", ["f:1: the file needs one field"]),
        (GOOD + "  - name: vlan", ["f:5: an entry needs a name, and one of field, expression"]),
        (GOOD + "  - {name: a, name: b, expression: x}", ["f:5: an entry needs a name"]),
        (GOOD + "  - name: vlan\n    expression: 5", ["f:6: expression: must be a string"]),
        (GOOD + "  - {name: subnet, expression: '\"x\"'}", ["f:5: subnet: already declared in line 2"]),
        (GOOD + "  - {name: -, expression: '\"x\"'}", ["f:5: extractor name '-' is not a qualified name"]),
        (
            GOOD + "  - {name: a, expression: objekt.x}\n  - {name: b, expression: '1'}",
            ["f:5: a: ", "f:6: b: "],
        ),
        (GOOD + COSTLY, ["f:5: c: for the extractors up to here, the estimated cost"]),
    ],
)
def test_every_mistake_is_reported_with_its_line(text: str, problems: list[str]) -> None:
    with pytest.raises(extractors_file.FileError) as caught:
        extractors_file.parse(text, "f")
    lines = str(caught.value).splitlines()
    assert len(lines) == len(problems), lines
    for line, start in zip(lines, problems, strict=True):
        assert line.startswith(start)


def test_a_list_can_have_default_and_precedence() -> None:
    text = f"configPrecedence: Last\n{GOOD}    default: blue\n"
    (found,) = extractors_file.parse(text)
    assert (found.default, found.last_only) == ("blue", True)
    with pytest.raises(extractors_file.FileError, match="f:1: configPrecedence: must be Last"):
        extractors_file.parse(text.replace("Last", "First"), "f")


def test_a_list_can_have_preferred_keys() -> None:
    for value in (True, False):
        (found,) = extractors_file.parse(f"{GOOD}    preferred: {str(value).lower()}\n")
        assert found.preferred is value
    with pytest.raises(extractors_file.FileError, match="f:5: preferred: must be true or false"):
        extractors_file.parse(f'{GOOD}    preferred: "true"\n', "f")
