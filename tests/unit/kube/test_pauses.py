"""How long a throttled request waits, and when its repetitions end."""

import asyncio
import random
from unittest.mock import AsyncMock, Mock

import pytest
from harness.control_plane.background import in_background
from harness.runtime.virtual_time import now

from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.kube import workloads
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.kinds import CLAIMS
from sharing_affinity.kube.reflector import Reflector


def throttled(seconds):
    return ApiError(429, "TooManyRequests", "later", retry_after=seconds)


@pytest.mark.parametrize(
    ("method", "retry_after", "attempts", "seconds"),
    [
        ("GET", 7, 11, 70),
        ("GET", None, 11, 10),
        ("GET", -1, 11, 0),
        ("GET", float("inf"), 11, 600),
        ("GET", float("nan"), 11, 600),
        ("PATCH", 2, 11, 20),
        ("PATCH", 16, 2, 32),
        ("PATCH", None, 1, 0),
    ],
)
async def test_a_request_waits_for_retry_after(method, retry_after, attempts, seconds, monkeypatch):
    monkeypatch.setattr(Client, "_attempt", attempt := AsyncMock(side_effect=throttled(retry_after)))
    began = now()
    with pytest.raises(ApiError, match="429"):
        await Client(Mock(), role=lambda: 1).request(method, "/")
    assert (attempt.call_count, now() - began) == (attempts, pytest.approx(seconds, abs=0.1))


@pytest.mark.parametrize("retry_after", [0, 30])
async def test_a_list_outlasts_a_long_overload_and_says_why_it_waits(retry_after):
    first = {"metadata": {"resourceVersion": "1", "continue": "next"}}
    client = Mock(request=AsyncMock(side_effect=[first, *[throttled(retry_after)] * 40]))
    feed = Reflector(client, CLAIMS, AsyncMock(), random=random.Random(1), clock=now)
    async with in_background(feed.run()):
        await asyncio.sleep(400)
    tokens = [call.kwargs["params"].get("continue") for call in client.request.call_args_list]
    assert tokens[1:] == ["next"] * (len(tokens) - 1)
    assert len(tokens) == 15 if retry_after else 15 < len(tokens) < 40
    assert (feed.synced, feed.status.problem) == (False, "429 TooManyRequests: later")


async def test_the_reading_of_workloads_ends_while_the_server_stays_throttled():
    client = Mock(request=AsyncMock(side_effect=throttled(1)))
    answers = await workloads.read(client, [Ref("ReplicaSet", "ns", f"rs-{n}") for n in range(100)])
    assert (client.request.call_count, len(answers.failed)) == (workloads.AT_ONCE, 100)
