"""A heartbeat reaches neither the engine nor the work of a handler. Every other change does."""

from unittest.mock import AsyncMock, Mock

import pytest

from sharing_affinity.kube.kinds import DRIVERS, NODE_GROUPS, TAINT_RULES
from sharing_affinity.kube.reflector import Known, Removal, Upsert
from sharing_affinity.runtime.app import driver_handlers

CHANGES = [
    {"spec": {"maxNodes": 2}},
    {"status": {"pausedUntil": "2027-01-01T00:00:00Z"}},
    {"metadata": {"deletionTimestamp": "2027-01-01T00:00:00Z"}},
    {"metadata": {"uid": "another"}},
]


def stored(version, metadata=(), spec=(), status=()):
    """Each version has another heartbeat."""
    meta = {"name": "a", "uid": "uid", "resourceVersion": str(version), "managedFields": [{"time": version}]}
    return {
        "metadata": meta | dict(metadata),
        "spec": dict(spec),
        "status": {"lastHeartbeatTime": f"2027-01-01T00:0{version}:00Z", **dict(status)},
    }


@pytest.mark.parametrize("kind", [DRIVERS, NODE_GROUPS], ids=lambda kind: kind.kind)
@pytest.mark.parametrize("change", CHANGES, ids=str)
def test_the_watch_drops_only_heartbeats(kind, change):
    known = Known(kind)
    assert known.event({"type": "ADDED", "object": stored(1)})
    assert known.event({"type": "MODIFIED", "object": stored(2)}) == []
    assert known.resource_version == 2
    known.begin()
    assert known.page([stored(3)]) + known.end("3") == []
    assert isinstance(known.event({"type": "MODIFIED", "object": stored(4, **change)})[-1], Upsert)


def test_an_object_that_was_hidden_is_delivered_again():
    known = Known(NODE_GROUPS)
    known.event({"type": "ADDED", "object": stored(1)})
    assert known.forget() == [Removal(NODE_GROUPS.kind, "", "a", "uid")]
    known.begin()
    assert known.page([stored(2)])


@pytest.mark.parametrize("change", CHANGES, ids=str)
async def test_the_handler_of_drivers_skips_only_heartbeats(change):
    fences = Mock(rules=TAINT_RULES, keep=AsyncMock())
    handler = driver_handlers.make_registry(fences)._watching.get_all_handlers()[0].fn
    events = [
        (None, stored(1)),
        ("MODIFIED", stored(2)),
        (None, stored(2)),
        ("MODIFIED", stored(3, **change)),
    ]
    calls = []
    for kind, raw in events:
        await handler(name="a", uid=raw["metadata"]["uid"], event={"type": kind, "object": raw})
        calls.append(fences.keep.call_count)
    assert calls == [1, 1, 2, 3]
