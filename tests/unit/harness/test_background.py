"""Work beside a test fails the test if it fails."""

import asyncio

import pytest
from harness.control_plane.background import Background, in_background


async def test_a_loop_that_raises_ends_a_block_that_waits_for_it():
    async def dead():
        raise LookupError

    with pytest.raises(LookupError):
        async with in_background(dead(), asyncio.Event().wait()):
            await asyncio.Event().wait()


async def test_a_loop_must_not_end_by_itself():
    with pytest.raises(AssertionError, match="has ended by itself"):
        async with in_background(asyncio.sleep(0)) as (task,):
            await task


def test_the_end_of_the_block_raises_the_error_of_a_step():
    with pytest.raises(ZeroDivisionError), Background("steps", lambda number: 1 / number) as steps:
        steps.join()
