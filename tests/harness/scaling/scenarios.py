"""Tests that run side by side with one Karpenter, each with a fleet of its own.

They mostly wait: Karpenter needs about 30 s to remove an empty node, and no flag shortens that.
"""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any, NamedTuple

import pytest

from harness.scaling.karpenter import KarpenterFleet
from harness.scaling.machines import Machine, Machines

Play = Callable[[KarpenterFleet], None]

STAGGER = 7
"""Seconds between two starts. With all at once, kube-scheduler would need up to 45 s to reach an ask pod."""


class Scenario(NamedTuple):
    name: str
    play: Play
    machine: Machine


class Scenarios(list[Scenario]):
    def add(self, **machine: Any) -> Callable[[Play], Play]:
        """A decorator that adds a function, to be played with these fields of `Machine`."""

        def add(play: Play) -> Play:
            name = "-".join([play.__name__, *(f"{field}={value}" for field, value in machine.items())])
            self.append(Scenario(name, play, Machine(**machine)))
            return play

        return add


@contextmanager
def side_by_side(request: pytest.FixtureRequest, machines: Machines) -> Iterator[Callable[[Scenario], None]]:
    """Start the ``scenario`` of each selected test that uses the requesting fixture with its current
    parameter. Yields a function that waits for one scenario, prints its report and raises its error."""
    selected = [test.callspec.params for test in request.session.items if hasattr(test, "callspec")]
    scenarios = [one["scenario"] for one in selected if one.get(request.fixturename) == request.param]
    fleets = {scenario: KarpenterFleet(machines, scenario.machine) for scenario in scenarios}
    threads = ThreadPoolExecutor(len(fleets))

    def play(scenario: Scenario) -> None:
        time.sleep(STAGGER * scenarios.index(scenario))
        scenario.play(fleets[scenario])

    played = {scenario: threads.submit(play, scenario) for scenario in scenarios}

    def wait(scenario: Scenario) -> None:
        try:
            played[scenario].result()
        finally:
            print(fleets[scenario].report())

    try:
        yield wait
    finally:
        threads.shutdown(wait=False)  # scenarios that still run end with the machines
