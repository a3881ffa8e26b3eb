"""Extractors: their shape, and which configs they read."""

from typing import Any

import pytest

from sharing_affinity.api import Extractor
from sharing_affinity.api.extractors import extractor_problems, read_extractors
from sharing_affinity.api.parsing.reader import Reader


@pytest.mark.parametrize(
    ("parameters", "group", "kind"),
    [
        ({"apiVersion": "a.example/v1", "kind": "A"}, True, True),
        ({"apiVersion": "a.example/v2beta1", "kind": "B"}, True, False),
        ({"apiVersion": "sub.a.example/v1", "kind": "a"}, False, False),
        ({"apiVersion": "a.example", "kind": None}, False, False),
        ({"apiVersion": "v1"}, False, False),
        ({"apiVersion": 1, "kind": ["A"]}, False, False),
        ({}, False, False),
    ],
)
def test_an_extractor_reads_configs_of_its_group_and_kind(
    parameters: dict[str, Any], group: bool, kind: bool
) -> None:
    assert Extractor("x", "", api_group="a.example").reads(parameters) is group
    assert Extractor("x", "", kind="A").reads(parameters) is kind
    assert Extractor("x", "", "a.example", "A").reads(parameters) is (group and kind)
    assert Extractor("x", "").reads(parameters)


@pytest.mark.parametrize(
    "extractor",
    [Extractor("x", "e"), Extractor("x", "e", "a.example"), Extractor("x", "e", "a.example", "A")],
)
def test_round_trip_through_json(extractor: Extractor) -> None:
    spec = {"sharingAffinity": [extractor.as_json()]}
    assert read_extractors(Reader(spec, "spec", ("", "", "")), []) == (extractor,)


def test_fields_of_newer_versions_are_named() -> None:
    unsupported: list[str] = []
    entry = {"name": "x", "expression": "e", "version": "v1"}
    read_extractors(Reader({"sharingAffinity": [entry]}, "spec", ("", "", "")), unsupported)
    assert unsupported == ["spec.sharingAffinity[0].version"]


@pytest.mark.parametrize(
    ("extractor", "problem"),
    [
        (Extractor("x", "e", "a.example/v1"), "apiGroup 'a.example/v1' is neither"),
        (Extractor("x", "e", ""), "apiGroup ''"),
        (Extractor("x", "e", kind="K" * 64), "the kind needs 1 to 63 characters"),
        (Extractor("x", "e", kind=""), "the kind needs"),
    ],
)
def test_problems_are_those_of_the_schema(extractor: Extractor, problem: str) -> None:
    (found,) = extractor_problems([extractor])
    assert problem in found
