"""A pytest plugin that selects tests by stage, groups them for pytest-xdist, and records their results.

Tests that share a cluster form groups. One worker runs a group in the order of its files, and takes its
clusters down at the end. So a test meets the same leftovers in every run. Each other file is a group too.
`--stages` also takes the names of long groups (tests/long_groups.toml), which are parts of a stage.
"""

import json
from collections import Counter
from dataclasses import dataclass
from itertools import filterfalse
from pathlib import Path

import pytest

from harness.plugins.policy import reason_of
from tools import long_groups

#: A test belongs to the first of these stages whose marker it has, else to `unit`.
MARKED = ("long", "faults", "e2e", "differential", "integration")
SHARED_CLUSTERS = ("control_plane", "control_plane_1_36", "control_plane_1_38")
#: By file, from `python -m tools.seconds`. They are stored, so that every run has the same groups.
SECONDS = json.loads((Path(__file__).parents[2] / "seconds.json").read_text())
#: For a file that was not measured.
USUAL_SECONDS = 30
#: With more on one control plane, a single worker could decide the time of the whole run.
MOST_SECONDS = 900
ENDS_CLUSTERS = pytest.StashKey[bool]()


def stage_of(item: pytest.Item) -> str:
    return next((name for name in MARKED if item.get_closest_marker(name)), "unit")


def runs_anywhere(item: pytest.Item) -> bool:
    """Check whether any worker may take a long test, apart from the others of its file."""
    group = long_groups.group_of(item.nodeid, stage_of(item))
    return group is not None and group.parallel == "tests"


def name_in(wanted: list[str], item: pytest.Item) -> str:
    """Return the name under which a test is counted: its long group if that is wanted, else its stage."""
    group = long_groups.group_of(item.nodeid, stage_of(item))
    return group.name if group and group.name in wanted else stage_of(item)


def shares_a_cluster(item: pytest.Item) -> bool:
    """Find a shared control plane among the fixtures, or among the parameters that name a fixture."""
    parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
    names = [*getattr(item, "fixturenames", ()), *(one for one in parameters if isinstance(one, str))]
    return any(name in SHARED_CLUSTERS for name in names)


def groups(items: list[pytest.Item]) -> dict[str, list[pytest.Item]]:
    """Return the tests that one worker runs together. The longest groups start first."""
    sharing = {(item.path, stage_of(item)) for item in items if shares_a_cluster(item)}
    found: dict[str, list[pytest.Item]] = {}
    parts: dict[tuple[str, str], int] = {}
    begun: Counter[str] = Counter()
    for index, item in enumerate(items):
        name, stage = file_of(item), stage_of(item)
        if runs_anywhere(item):
            name = str(index)
        elif item.get_closest_marker("e2e"):  # some compare the host's network before and after a cluster
            name = "e2e"
        elif (item.path, stage) in sharing:
            if (name, stage) not in parts:
                parts[name, stage] = begun[stage] // MOST_SECONDS
                begun[stage] += SECONDS.get(name, USUAL_SECONDS)
            name = f"{stage}{parts[name, stage] or ''}"
        found.setdefault(name, []).append(item)
    return dict(sorted(found.items(), key=lambda group: -seconds_of(group[1])))


def file_of(item: pytest.Item) -> str:
    return item.nodeid.partition("::")[0]


def seconds_of(items: list[pytest.Item]) -> int:
    return sum(SECONDS.get(file, USUAL_SECONDS) for file in set(map(file_of, items)))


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


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    wanted = [long_groups.GROUPS.get(name) for name in config.option.stages.split(",")]
    if not all(wanted) or collection_path.suffix != ".py":
        return None
    file = str(collection_path.relative_to(config.rootpath))
    return None if any(group.may_match(file) for group in wanted) else True


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    wanted = config.option.stages.split(",")
    if config.option.stages:
        config.hook.pytest_deselected(items=[item for item in items if name_in(wanted, item) not in wanted])
        items[:] = [item for item in items if name_in(wanted, item) in wanted]
    grouped = groups(items)
    for name, members in grouped.items():
        for item in members:
            item.add_marker(pytest.mark.xdist_group(name))
            item.user_properties.append(("stage", name_in(wanted, item)))
    if hasattr(config, "workerinput"):
        items[:] = [item for members in grouped.values() for item in members]
        for members in grouped.values():
            together = filterfalse(runs_anywhere, members)
            if any(item.get_closest_marker("e2e") or shares_a_cluster(item) for item in together):
                members[-1].stash[ENDS_CLUSTERS] = True


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> object:
    if nextitem is not None and ENDS_CLUSTERS in item.stash:
        # Idle clusters cost CPU time. Without a next test, pytest ends the fixtures of the session.
        return item.ihook.pytest_runtest_protocol(item=item, nextitem=None)
    return None
