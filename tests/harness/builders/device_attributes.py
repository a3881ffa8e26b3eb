"""Attributes of devices, each with a pattern for its problem. Valid ones have none."""

SCALARS = [
    ({"Example.com/_a" + "1" * 30: {"string": "é" * 32}, "b": {"int": -(2**63), "bool": None}}, ""),
    ({"a": {"version": "1.2.0-rc.1+b5"}, "b": {"bool": False}, "c": {"string": ""}}, ""),
    ({"pci-address": {"int": 1}}, "no name for an attribute"),
    ({"5g": {"int": 1}}, "no name for an attribute"),
    ({"a" * 33: {"int": 1}}, "no name for an attribute"),
    ({"a" * 64 + "/a": {"int": 1}}, "no name for an attribute"),
    ({"a": {}}, "exactly one of"),
    ({"a": {"float": 1.5}}, "exactly one of"),
    ({"a": {"int": 1, "bool": True}}, "exactly one of"),
    ({"a": {"int": "1"}}, "must be an integer"),
    ({"a": {"int": True}}, "must be an integer"),
    ({"a": {"int": 2**63}}, "must be an integer"),
    ({"a": {"bool": 1}}, "must be True or False"),
    ({"a": {"string": "é" * 33}}, "at most 64 bytes"),
    ({"a": {"version": "1.2"}}, "semantic version"),
    ({"a": {"version": "1.02.0"}}, "semantic version"),
]
# The API server drops these without a feature gate.
LISTS = [
    ({"a": {"ints": [1, 2]}}, ""),
    ({"a": {"ints": []}}, "at least one value"),
    ({"a": {"strings": ["a", 1]}}, "must be a string"),
]
