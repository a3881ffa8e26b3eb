"""The annotation that rolls out extractors on a pool."""

import json

import pytest

from sharing_affinity.api import Extractor
from sharing_affinity.api.sharing import rollout
from sharing_affinity.api.sharing.rollout import Rollout

SUBNET = Extractor("subnet", 'has(object.subnet) ? object.subnet : ""')
VLAN = Extractor("vlan", 'has(object.vlan) ? string(object.vlan) : ""')


@pytest.mark.parametrize("hold", [True, False])
def test_round_trip_through_the_annotation(hold: bool) -> None:
    made = Rollout((SUBNET, VLAN), hold)
    item = {"metadata": {"name": "x", "annotations": {"other": "kept"}}, "spec": {}}
    carrying = rollout.with_rollout(item, made)
    assert rollout.rolled_out([carrying]) == made
    assert rollout.rolled_out([item]) is None
    assert rollout.with_rollout(carrying, None) == item
    assert made.finished((VLAN, SUBNET)) is not hold
    assert not made.finished((SUBNET,))


@pytest.mark.parametrize(
    "text",
    ["", "[]", "{}", '{"sharingAffinity": []}', '{"sharingAffinity": [{"name": "x"}]}',
     json.dumps({"sharingAffinity": [{"name": "-", "expression": "1"}]}),
     json.dumps({"sharingAffinity": [{"name": "a", "expression": "1"}] * 2})],
)  # fmt: skip
def test_an_invalid_annotation_has_no_effect(text: str) -> None:
    assert rollout.decode(text) is None
