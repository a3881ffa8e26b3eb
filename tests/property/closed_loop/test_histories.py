"""Each prediction is played out in a model of a cluster (`harness/closed_loop`)."""

from collections import Counter

import pytest
from harness.closed_loop.history import History

OPEN = {"evictions serve their pod", "a gang with planned nodes starts"}
"""Promises that do not hold on every busy cluster. `test_open_faults.py` shows each."""


def play(seeds):
    done, broken = Counter(), {}
    for seed in seeds:
        history = History(seed)
        if found := [str(one) for one in history.play() if one.promise not in OPEN]:
            broken[seed] = found
        done.update({entry[0] for entry in history.cluster.log})
    assert not broken
    return done


def test_some_histories():
    assert play(range(40)).keys() >= {"close", "evict", "preempt", "add", "remove"}


@pytest.mark.long
@pytest.mark.parametrize("start", range(0, 2000, 250))
def test_2000_histories(start):
    assert play(range(start, start + 250))["evict"] >= 20
