"""A pytest plugin that selects tests by stage, groups them for pytest-xdist, and records their results.

Each worker has its own clusters. Tests of one stage that share a cluster stay on one worker, in the order of
their files. So a test meets the same leftovers in every run. All other files go to the next free worker.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.policy import reason_of

#: A test belongs to the first of these stages whose marker it has, else to `unit`.
MARKED = ("long", "faults", "e2e", "differential", "integration")
SHARED_CLUSTERS = ("control_plane", "control_plane_1_36", "control_plane_1_38")
#: The groups with a shared cluster are the longest, so they start first.
LONGEST = ("e2e", "integration", "faults")


def stage_of(item: pytest.Item) -> str:
    return next((name for name in MARKED if item.get_closest_marker(name)), "unit")


def shares_a_cluster(item: pytest.Item) -> bool:
    """Find a shared control plane among the fixtures, or among the parameters that name a fixture."""
    parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
    names = [*getattr(item, "fixturenames", ()), *(one for one in parameters if isinstance(one, str))]
    return any(name in SHARED_CLUSTERS for name in names)


def groups(items: list[pytest.Item]) -> dict[str, list[pytest.Item]]:
    """Return the tests that one worker runs together, in the order in which the groups start."""
    sharing = {(item.path, stage_of(item)) for item in items if shares_a_cluster(item)}
    found: dict[str, list[pytest.Item]] = {name: [] for name in LONGEST}
    for item in items:
        if item.get_closest_marker("e2e"):  # some compare the host's network before and after a cluster
            name = "e2e"
        elif (item.path, stage_of(item)) in sharing:
            name = stage_of(item)
        else:
            name = item.nodeid.partition("::")[0]
        found.setdefault(name, []).append(item)
    return found


@dataclass(eq=False)
class Results:
    """Appends a line for each phase of each test. tools/run_tests.py counts them."""

    path: Path

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        line = {
            "id": report.nodeid,
            "stage": dict(report.user_properties).get("stage", "pytest"),
            "outcome": "" if report.passed and report.when != "call" else report.outcome,
            "seconds": round(report.duration, 3),
            "reason": reason_of(report) if report.skipped else report.longreprtext,
        }
        with self.path.open("a") as file:
            file.write(json.dumps(line) + "\n")

    def pytest_sessionfinish(self) -> None:
        self.path.with_suffix(".ended").touch()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--stages", metavar="A,B", default="", help="run only the tests of these stages")
    parser.addoption("--results", metavar="FILE", default=None, help="append results to FILE as JSON lines")


def pytest_configure(config: pytest.Config) -> None:
    if config.option.results and not hasattr(config, "workerinput"):
        config.pluginmanager.register(Results(Path(config.option.results)))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.option.stages:
        wanted = config.option.stages.split(",")
        config.hook.pytest_deselected(items=[item for item in items if stage_of(item) not in wanted])
        items[:] = [item for item in items if stage_of(item) in wanted]
    grouped = groups(items)
    for name, members in grouped.items():
        for item in members:
            item.add_marker(pytest.mark.xdist_group(name))
            item.user_properties.append(("stage", stage_of(item)))
    if hasattr(config, "workerinput"):
        items[:] = [item for members in grouped.values() for item in members]
