"""Extractors that an administrator writes into a file."""

from __future__ import annotations

import textwrap
from argparse import Namespace
from pathlib import Path

import pytest
import yaml
from harness.builders import objects as o
from harness.cli.extractors import parse_list

from sharing_affinity.api import Extractor
from sharing_affinity.cli.extractors import wanted
from sharing_affinity.commands.extractors.pools import LivePool
from sharing_affinity.simulator.files.errors import InputError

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
    (found,) = parse_list(GOOD)
    assert found == Extractor("subnet", 'has(object.subnet) ? object.subnet : ""')
    (found,) = parse_list(GOOD + "    apiGroup: a.example\n    kind: A\n")
    assert (found.api_group, found.kind) == ("a.example", "A")


@pytest.mark.parametrize(
    ("text", "problems"),
    [
        ("", ["f:1: the file needs one field, sharingAffinity"]),
        ("[", ["f:1: not YAML"]),
        ("other: 1", ["f:1: the file needs one field"]),
        ("sharingAffinity: []", ["f:1: the file needs one field"]),
        (GOOD + "  - name: vlan", ["f:5: exactly one of field, expression and podLabel"]),
        (GOOD + "  - {name: a, name: b, field: x}", ["f:5: name: is set twice"]),
        (
            GOOD + "    name: vlan\n    expression: '\"x\"'",
            ["f:5: name: is set twice", "f:6: expression: is set"],
        ),
        (GOOD + GOOD, ["f:5: sharingAffinity: is set twice"]),
        (f"{GOOD}---\n{GOOD}", ["f:6: a list of extractors must be the only document"]),
        (
            GOOD + "  - name: vlan\n    feild: vlan",
            ["f:6: feild: unknown field; an entry can have name, field"],
        ),
        (GOOD + "  - vlan", ["f:5: name: is missing"]),
        (GOOD + "    default: n", ["f:5: default: must be a string; put it in quotes"]),
        ("sharingAffinity: [{name: a, field: '.'}, {name: b, field: b}]", ["f:1: field: must be the name"]),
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
    with pytest.raises(InputError) as caught:
        parse_list(text)
    lines = str(caught.value).splitlines()
    assert len(lines) == len(problems), lines
    for line, start in zip(lines, problems, strict=True):
        assert line.startswith(start)


def test_a_list_can_have_default_and_precedence() -> None:
    text = f"configPrecedence: Last\n{GOOD}    default: blue\n"
    (found,) = parse_list(text)
    assert (found.default, found.last_only) == ("blue", True)
    with pytest.raises(InputError, match="f:1: configPrecedence: must be Last"):
        parse_list(text.replace("Last", "First"))


def test_a_list_can_have_preferred_keys() -> None:
    for value in (True, False):
        (found,) = parse_list(f"{GOOD}    preferred: {str(value).lower()}\n")
        assert found.preferred is value
    with pytest.raises(InputError, match="f:5: preferred: is a string, not true or false"):
        parse_list(f'{GOOD}    preferred: "true"\n')


def test_entries_on_one_line_are_all_read() -> None:
    found = parse_list('{"sharingAffinity": [{"name": "a", "field": "a"}, {"name": "b", "field": "b"}]}')
    assert [extractor.name for extractor in found] == ["a", "b"]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize(
    "text",
    [
        "---\r\n'sharingAffinity':\r\n- {name: a, field: apiVersion}\r\n---\r\n",
        '{\r\n\t"configPrecedence": "Last",\r\n\t"sharingAffinity": [{"name": "a", "field": "apiVersion"}]}',
    ],
    ids=["yaml", "json"],
)
def test_list_that_mentions_api_version_is_not_taken_for_a_manifest(
    tmp_path: Path, text: str, encoding: str
) -> None:
    file = tmp_path / "list"
    file.write_bytes(text.encode(encoding))
    assert wanted.read(Namespace(extractors=str(file), driver="d")).manifest is None


def test_a_bare_list_is_read_with_its_lines():
    entries = textwrap.dedent(GOOD.partition("\n")[2])
    assert parse_list(entries) == parse_list(GOOD)
    with pytest.raises(InputError, match="f:5: feild: unknown field"):
        parse_list(entries + "- name: vlan\n  feild: vlan")


def of_slices(folder, *slices, driver=None):
    (folder / "pool.yaml").write_text(yaml.safe_dump_all([*slices, o.device_slice(), o.node()]))
    return wanted.read(Namespace(extractors=str(folder / "pool.yaml"), driver=driver))


def test_the_slices_of_a_driver_give_its_name_and_extractors(tmp_path):
    published = o.metadata_slice([{**o.PKEY, "default": "0xffff"}, o.SUBNET])
    pool = LivePool(("eth1",), (published,))
    found = of_slices(tmp_path, published, o.metadata_slice(published["spec"]["sharingAffinity"], pool="b"))
    assert (found.driver, found.of("node-a", pool)) == (o.DRIVER, pool.extractors)


@pytest.mark.parametrize(
    ("slices", "driver", "problem"),
    [
        ([o.metadata_slice()], "other.example.com", "no SharingAffinitySlice of driver other"),
        ([o.metadata_slice(), o.metadata_slice([o.PKEY], pool="b")], None, "the pools differ"),
        ([o.metadata_slice([{**o.SUBNET, "defualt": "a"}])], None, "defualt: unknown field"),
        ([o.metadata_slice([{"name": "a", "expression": "objekt.a"}])], None, "undeclared reference"),
        ([o.metadata_slice([])], None, "must have at least one entry"),
    ],
)
def test_slices_without_one_valid_list_are_refused(tmp_path, slices, driver, problem):
    with pytest.raises(InputError, match=problem):
        of_slices(tmp_path, *slices, driver=driver)
