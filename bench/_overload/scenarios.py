"""The scenarios of `bench overload`, and the seeded jobs that all sides get."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from random import Random
from typing import Final, NamedTuple

TENANTS: Final = tuple(f"tenant-{number}" for number in range(4))
MOST_SETTINGS: Final = 12


@dataclass(frozen=True)
class Scenario:
    """Jobs of these ``sizes`` come for some ``seconds``. Each node has two devices."""

    pods: int = 150
    seconds: float = 30
    sizes: tuple[int, ...] = (1, 1, 2, 2, 5, 5)
    priorities: tuple[int, ...] = (1000, 0, 10, 0, -10, 0)
    """Of successive jobs. Each but 0 has a PriorityClass."""
    lifetime: float = 0
    """Mean seconds from a pod's binding to its deletion. With 0, pods stay."""
    qps: int = 50
    """The request limit of both kube-scheduler and operator."""
    etcd_delay: float = 0
    nodes: int = 20
    slots: int = 8
    settings: int = 1
    quiet: bool = False
    """Jobs come evenly, and kube-controller-manager keeps its default request limit."""


_QUIET: Final = Scenario(pods=30, seconds=12, sizes=(1,), quiet=True)
_FULL: Final = Scenario(pods=120, qps=10, nodes=4, slots=4, lifetime=4)
SCENARIOS: Final = {
    "quiet": _QUIET,
    "quiet-no-class": replace(_QUIET, priorities=(0,)),
    "slow-api": Scenario(etcd_delay=0.4),
    "limit": Scenario(pods=120, qps=10),
    "full": _FULL,
    "locks": replace(_FULL, settings=4),
    "cpu": Scenario(600, 12, (1, 1, 2, 2, 5, 5, 10, 20), qps=1000, nodes=50, settings=MOST_SETTINGS),
}


class Job(NamedTuple):
    tenant: str
    pods: int = 1
    at: float = 0
    priority: int = 0
    setting: int = 0
    lifetime: float = 0


def jobs(scenario: Scenario, seed: int) -> Iterator[Job]:
    """Draw the jobs, in the order of their arrival."""
    random, sizes = Random(seed), list[int]()
    while left := scenario.pods - sum(sizes):
        sizes.append(min(left, random.choice(scenario.sizes)))
    period = scenario.seconds / len(sizes)
    for number, size in enumerate(sizes):
        yield Job(
            pods=size,
            at=period * (number if scenario.quiet else number + random.random()),
            priority=scenario.priorities[number % len(scenario.priorities)],
            # One range for all, so that scenarios with fewer settings draw the same jobs.
            setting=random.randrange(MOST_SETTINGS) % scenario.settings,
            lifetime=scenario.lifetime * random.uniform(0.25, 1.75),
            tenant=random.choice(TENANTS),
        )
