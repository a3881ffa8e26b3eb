"""The pod webhook waits for a decision and its write, within bounds."""

import asyncio

import pytest
from harness.runtime.virtual_time import VirtualLoop, now

from sharing_affinity.runtime.delayed_pods import MAX_DELAYED, DelayedPods

NEVER = 1000


def run(work):
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(work)


async def timed(pods, uid="uid"):
    began = now()
    return await pods.wait(("default", "web"), uid), round(now() - began, 3)


@pytest.mark.parametrize(
    ("decision", "write", "expected"),
    [
        (0.01, None, ("decided", 0.01)),
        (0.01, 1.2, ("decided", 1.21)),
        (NEVER, None, ("timeout", 0.5)),
        (0.4, NEVER, ("timeout", 1.8)),
    ],
)
def test_webhook_delays_a_pod_until_its_decision_and_write_end_or_time_out(decision, write, expected):
    async def scenario():
        writing = {}

        def decide():
            if write:
                writing["uid"] = asyncio.ensure_future(asyncio.sleep(write))
            pods.decided(list(pods.undecided))

        pods = DelayedPods(
            writing, lambda: True, lambda: asyncio.get_running_loop().call_later(decision, decide)
        )
        assert await timed(pods) == expected
        assert not pods.undecided
        assert not any(task.cancelling() for task in writing.values())

    run(scenario())


def test_pods_pass_the_webhook_at_once_when_too_many_are_already_delayed():
    async def scenario():
        pods = DelayedPods({}, lambda: True, lambda: None)
        for _ in range(2):
            results = await asyncio.gather(*(timed(pods, str(number)) for number in range(50)))
            assert results == [("timeout", 0.5)] * MAX_DELAYED + [("full", 0)] * (50 - MAX_DELAYED)

    assert MAX_DELAYED <= 25
    run(scenario())


def test_an_operator_that_cannot_allocate_delays_no_pod():
    assert run(timed(DelayedPods({}, lambda: False, lambda: None))) == ("paused", 0)
