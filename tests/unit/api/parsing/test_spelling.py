"""Typos are told from names that are only different."""

import pytest

from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.parsing.spelling import is_slip, meant


@pytest.mark.parametrize(
    ("fields", "expected"),
    [(["vaule"], "value"), (["Value"], "value"), (["valueFrom"], ""), (["values", "value"], "")],
    ids=str,
)
def test_an_unknown_field_stands_only_for_a_similar_one_that_is_absent(fields, expected):
    (path,) = Reader.document_of({"spec": dict.fromkeys(fields, 1)}, "Kind").obj("spec").unknown("value")
    assert (path, meant(path)) == (f"spec.{fields[0]}", expected)


@pytest.mark.parametrize("value", ["bleu", "Blue", "blu", "bluee", "lbue"])
def test_a_slip_of_the_hand(value):
    assert is_slip(value, "blue")


@pytest.mark.parametrize(
    ("value", "right"), [("subnet-c", "subnet-a"), ("vlan12", "vlan21"), ("100", "1000"), ("a", "ab")]
)
def test_another_setting_is_no_slip(value, right):
    assert not is_slip(value, right)
