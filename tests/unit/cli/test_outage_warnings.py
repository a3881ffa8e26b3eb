"""A command that goes on says when an outage begins and when it ends."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from sharing_affinity.cli._cluster import _outage
from sharing_affinity.kube.errors import ApiError, NoAnswerError
from sharing_affinity.runtime.leader.leader_report import Leader


async def test_each_change_is_reported_once(monkeypatch, capsys):
    leading, unknown = Leader("one", True), [None, ApiError(500, "", "broken"), NoAnswerError("away")]
    blocked = [Leader("two", True, obstacles=(f"silent for {seconds} s",)) for seconds in (100, 110)]
    states = [leading, *unknown, Leader("one"), *unknown, Leader(), *blocked, *[Leader("two", True)] * 2]
    monkeypatch.setattr(_outage.leadership, "find", AsyncMock(side_effect=[*states, asyncio.CancelledError]))
    monkeypatch.setattr(_outage.leadership, "is_absent", AsyncMock(return_value=False))
    monkeypatch.setattr(_outage, "PAUSE", 0.0)
    with pytest.raises(asyncio.CancelledError):
        await _outage.follow(None, None, None)
    down, waiting, back = capsys.readouterr().err.splitlines()
    assert down.startswith("warning: no operator leads")
    assert waiting.startswith("warning: operator two leads, but allocates nothing")
    assert back == "note: operator two allocates now"
