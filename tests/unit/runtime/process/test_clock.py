"""Clocks that do not follow the system time."""

from __future__ import annotations

import time

import pytest

from sharing_affinity.runtime.process.clock import elapsed, epoch_clock


@pytest.mark.parametrize("step", [-3600.0, 3600.0])
def test_setting_the_system_time_changes_no_duration(step: float) -> None:
    wall, steady = 1_800_000_000.0, 50.0
    clock = epoch_clock(lambda: wall, lambda: steady)
    assert clock() == wall

    wall += step
    steady += 30.0

    assert clock() == 1_800_000_030.0


def test_the_real_clock_runs_and_shows_the_time() -> None:
    before = elapsed()
    clock = epoch_clock()

    assert abs(clock() - time.time()) < 5.0
    time.sleep(0.02)
    assert elapsed() - before >= 0.02
