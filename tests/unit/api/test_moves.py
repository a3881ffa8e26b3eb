"""Tenants can write the annotations of moves, so an invalid one means nothing."""

import json

import pytest

from sharing_affinity.api import parse_pod
from sharing_affinity.api.stored import evictions

MOVE = {
    "version": 1,
    "replicaSet": "web-5c8",
    "replicaSetUID": "u1",
    "templateHash": "5c8",
    "siblings": "a b",
}
DESTINATION = {"version": 1, "node": "n", "devices": [["driver", "pool", "gpu"]], "deadline": 5}
INVALID = ("", "[]", "{}", "[" * 9999, "null")


def move_of(text, **metadata):
    marks = {
        "labels": {"sharingaffinity.dev/moving": "true"},
        "annotations": {"sharingaffinity.dev/move": text},
    }
    return parse_pod({"metadata": {"name": "web", **marks, **metadata}}).move


@pytest.mark.parametrize("owners", [[], [{"kind": "Deployment", "name": "web", "controller": True}]])
def test_a_released_pod_has_no_controller_or_its_deployment(owners):
    assert move_of(json.dumps(MOVE), ownerReferences=owners).deployment == "web"


@pytest.mark.parametrize(
    "change",
    [
        {"version": 2},
        {"replicaSetUID": 1},
        {"templateHash": "not a label!", "replicaSet": "web-not a label!"},
        {"templateHash": "other"},
        {"replicaSet": "../web-5c8"},
        {"node": "n", "devices": [["too", "short"]]},
        {"node": "n", "devices": 3},
        {"deadline": "soon"},
    ],
)
def test_a_move_with_an_invalid_field_is_none(change):
    assert move_of(json.dumps(MOVE | change)) is None


@pytest.mark.parametrize("text", INVALID)
def test_other_text_is_no_move_and_no_destination(text):
    assert (move_of(text), evictions.read(text)) == (None, None)


@pytest.mark.parametrize(
    "metadata",
    [
        {"deletionTimestamp": "2026-01-01T00:00:00Z"},
        {"ownerReferences": [{"kind": "ReplicaSet", "name": "web-5c8", "controller": True}]},
    ],
)
def test_a_pod_that_ends_or_has_its_replica_set_is_not_released(metadata):
    assert move_of(json.dumps(MOVE), **metadata) is None


@pytest.mark.parametrize("change", [{"version": 2}, {"devices": [1]}, {"keepsNode": "yes"}])
def test_a_destination_with_an_invalid_field_is_none(change):
    assert evictions.read(json.dumps(DESTINATION)).destination.node == "n"
    assert evictions.read(json.dumps(DESTINATION | change)) is None
