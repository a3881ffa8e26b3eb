"""The open move of `rebalance`, as a pod stores it."""

import pytest

from sharing_affinity.api.stored import moves

VERSION_1 = (
    '{"version": 1, "replicaSet": "web-5c8", "replicaSetUID": "u1", "templateHash": "5c8", "siblings": "a b"}'
)


def pod(text, **metadata):
    return {"metadata": {"annotations": {"sharingaffinity.dev/move": text}, **metadata}}


def test_version_1_is_read():
    assert moves.read(pod(VERSION_1)) == ("web-5c8", "u1", "5c8", {"a", "b"})


@pytest.mark.parametrize(
    "raw",
    [
        *map(
            pod, ("", "[]", "{}", "[" * 9999, VERSION_1.replace(": 1", ": 2"), VERSION_1.replace('"u1"', "1"))
        ),
        pod(VERSION_1, deletionTimestamp="2026-01-01T00:00:00Z"),
        pod(VERSION_1, ownerReferences=[{"kind": "ReplicaSet", "controller": True}]),
    ],
)
def test_anything_else_is_no_open_move(raw):
    assert moves.read(raw) is None
