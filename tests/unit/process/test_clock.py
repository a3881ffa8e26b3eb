"""Clocks that do not follow the system time."""

import time

import pytest

from sharing_affinity.process.clock import Budget, elapsed, epoch_clock


@pytest.mark.parametrize("step", [-3600.0, 3600.0])
def test_setting_the_system_time_changes_no_duration(step: float) -> None:
    wall, steady = 1_800_000_000.0, 50.0
    clock = epoch_clock(lambda: wall, lambda: steady)
    assert clock() == wall

    wall += step
    steady += 30.0

    assert clock() == 1_800_000_030.0


@pytest.mark.parametrize(("seconds", "due"), [(0.01, 100.5), (2.0, 120.0)])
def test_work_is_due_after_the_least_pause_and_within_its_share(seconds, due):
    budget = Budget(iter((7.0, 7.0 + seconds)).__next__)
    assert budget.spend(100.0, str) == "100.0"
    assert budget.due(0.1, least=0.5) == due


def test_the_real_clock_runs_and_shows_the_time() -> None:
    before, earliest = elapsed(), time.time()
    shown = epoch_clock()()

    assert earliest - 1 < shown < time.time() + 1
    time.sleep(0.02)
    assert elapsed() - before >= 0.02
