"""The queue for look-ups: every lane gets its turn, and a full queue affects only lanes above their share."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sharing_affinity.engine.queue.turns import Turns


def test_a_long_lane_of_the_queue_does_not_delay_a_short_lane() -> None:
    turns: Turns[str, str] = Turns(1 << 20)
    for index in range(1000):
        turns.put("many", f"m{index}", 100)
    turns.put("one", "first", 100)
    done = []
    for _ in range(3):
        done.append(turns.first())
        turns.done(turn_over=True)
    assert done == ["m0", "first", "m1"]


@pytest.mark.parametrize("questions", [1, 2, 3, 4])
def test_lanes_with_equal_debt_alternate_however_often_the_next_lane_is_queried(questions):
    turns = Turns(1 << 20)
    for lane in "abc":
        for index in range(2):
            turns.put(lane, f"{lane}{index}", 100)
    done = []
    while turns:
        for _ in range(questions):
            turns.least(lambda _: 7)
        done.append(turns.first())
        turns.done(turn_over=True)
    assert done == ["a0", "b0", "c0", "a1", "b1", "c1"]


def test_a_full_queue_accepts_nothing_from_lanes_above_their_share() -> None:
    turns: Turns[str, str] = Turns(1000)
    for index in range(10):
        assert turns.put("many", f"m{index}", 100) == f"m{index}"
    assert turns.put("many", "m10", 100) == "m9"
    assert turns.put("one", "first", 200) == "first"
    assert turns.put("many", "m10", 100) == "m9"
    assert len(turns) == 11


@given(
    st.lists(
        st.one_of(
            st.tuples(st.sampled_from("abc"), st.integers(0, 20), st.integers(1, 400)),
            st.sampled_from(["done", "over", "requeue", "rotate"]),
        )
    )
)
def test_put_always_returns_an_item_that_is_in_the_queue(steps: list[tuple[str, int, int] | str]) -> None:
    turns: Turns[str, tuple[str, int]] = Turns(2000)
    waiting: set[tuple[str, int]] = set()
    for step in steps:
        if isinstance(step, tuple):
            lane, number, weight = step
            awaited = turns.put(lane, (lane, number), weight)
            assert awaited in waiting or awaited == (lane, number)
            waiting.add(awaited)
        elif turns:
            if step in ("done", "over"):
                waiting.remove(turns.first())
                turns.done(turn_over=step == "over")
            elif step == "requeue":
                turns.requeue()
            else:
                turns.rotate()
        assert len(turns) == len(waiting)
        assert bool(turns) == bool(waiting)
        assert not turns or turns.first() in waiting
        assert turns._weight <= 2 * 2000 + 3 * 400
