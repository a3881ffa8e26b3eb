"""The jobs of `bench overload`, and its verdict."""

import pytest

from bench._overload.player import Result
from bench._overload.scenarios import SCENARIOS, jobs
from bench.overload import targets


def result(urgent=2.0, mean=2.0, **counts):
    healthy = {"attempts": 1, "warnings": 0, "PodScheduled=False": 0, "writes": 5, "unbound": 0}
    return Result({"1000": urgent, "all": mean}, healthy | counts, 0.0)


@pytest.mark.parametrize("scenario", SCENARIOS.values(), ids=list(SCENARIOS))
def test_a_seed_gives_all_sides_the_same_pods(scenario):
    drawn = list(jobs(scenario, 1))

    assert drawn == list(jobs(scenario, 1)) != list(jobs(scenario, 2))
    assert sum(job.pods for job in drawn) == scenario.pods
    assert max(job.at for job in drawn) < scenario.seconds
    assert {job.priority for job in drawn} == set(scenario.priorities)


@pytest.mark.parametrize(
    ("name", "operator", "webhook", "missed"),
    [
        ("quiet", result(attempts=2), result(), []),
        ("quiet-no-class", result(), result(warnings=0.1), ["warnings", "writes"]),
        ("slow-api", result(9, 2.8), result(3, 3), []),
        ("full", result(2, 2.9), result(3.1), ["all without the webhook", "1000 with the webhook"]),
        ("cpu", result(8, 20), result(9, 20), ["1000 with the webhook"]),
        ("locks", result(9, 9), result(9, 9, unbound=0.1), ["unbound pods of webhook"]),
    ],
)
def test_missed_targets_are_named(name, operator, webhook, missed):
    found = targets(name, {"stock": result(), "operator": operator, "webhook": webhook})

    assert [what for what, value, most in found if value > most] == missed
