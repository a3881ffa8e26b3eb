"""A pytest plugin that checks skipped tests.

Every skip is declared in `tests/skips.toml`, with a reason and a probe that checks whether this machine can
run the tests. With `CI=true`, any other skip, any xfail and any empty collection is a failure.

Markers follow from the folder of a test and from its fixtures.
"""

import fnmatch
import importlib
import os
import tomllib
from collections.abc import Generator, Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

DECLARATIONS = Path(__file__).parents[2] / "skips.toml"
FOLDERS = ("integration", "e2e", "faults", "differential", "long")
FIXTURES = {
    "control_plane": "integration",
    "control_plane_1_36": "long",
    "control_plane_1_38": "long",
    "control_plane_with_apps": "integration",
    "own_control_plane": "integration",
    "two_nodes": "e2e",
}


@dataclass(frozen=True, slots=True)
class Skip:
    """One `[[skip]]` of skips.toml."""

    name: str
    reason: str
    probe: str
    markers: tuple[str, ...] = ()
    tests: tuple[str, ...] = ()

    def covers(self, nodeid: str, markers: Iterable[str]) -> bool:
        return bool(set(self.markers) & set(markers)) or any(
            fnmatch.fnmatchcase(nodeid, pattern) for pattern in self.tests
        )

    def missing(self) -> str | None:
        """What the probe finds missing, or None if the tests can run."""
        module, _, function = self.probe.partition(":")
        answer = getattr(importlib.import_module(module), function)()
        return None if answer is None else str(answer)


def declared(path: Path = DECLARATIONS) -> list[Skip]:
    """The skips that are allowed; ValueError for an entry that says too little."""
    skips = []
    for entry in tomllib.loads(path.read_text()).get("skip", []):
        try:
            skip = Skip(
                name=entry["name"],
                reason=entry["reason"],
                probe=entry["probe"],
                markers=tuple(entry.get("markers", ())),
                tests=tuple(entry.get("tests", ())),
            )
        except KeyError as missing:
            raise ValueError(f"{path.name}: [[skip]] {entry.get('name', '?')} has no {missing}") from None
        if not skip.reason or ":" not in skip.probe or not (skip.markers or skip.tests):
            raise ValueError(f"{path.name}: [[skip]] {skip.name} needs reason, probe and tests or markers")
        skips.append(skip)
    return skips


def strict() -> bool:
    return os.environ.get("CI", "").lower() in ("true", "1", "yes")


@dataclass(eq=False)
class Policy:
    """The plugin; one per pytest session."""

    skips: list[Skip]
    strict: bool
    answers: dict[str, str | None] = field(default_factory=dict)

    def missing(self, skip: Skip) -> str | None:
        if skip.name not in self.answers:
            self.answers[skip.name] = skip.missing()
        return self.answers[skip.name]

    def is_declared(self, reason: str) -> bool:
        return any(f"[{skip.name}]" in reason for skip in self.skips)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_collection_modifyitems(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> Generator[None, object, object]:
        for item in items:
            mark(item)
        outcome = yield  # -m and -k select first, so that only the remaining tests need a probe
        if config.option.collectonly:  # probes fetch programs, and nothing will run
            return outcome
        for item in items:
            names = {marker.name for marker in item.iter_markers()}
            for skip in self.skips:
                if skip.covers(item.nodeid, names):
                    missing = self.missing(skip)
                    if missing is not None:
                        reason = f"[{skip.name}] {skip.reason}: {missing}"
                        item.add_marker(pytest.mark.skip(reason=reason))
        return outcome

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[Any]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        problem = self.judge(report)
        if problem:
            report.outcome = "failed"
            report.longrepr = problem
            report.__dict__.pop("wasxfail", None)
        return report

    @pytest.hookimpl(wrapper=True)
    def pytest_make_collect_report(
        self, collector: pytest.Collector
    ) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
        report = yield
        if self.strict and report.skipped and not self.is_declared(str(report.longrepr)):
            report.outcome = "failed"
            report.longrepr = f"undeclared skip of {collector.nodeid} (tests/skips.toml): {report.longrepr}"
        return report

    def judge(self, report: pytest.TestReport) -> str | None:
        """Why a strict run does not accept this report."""
        if not self.strict:
            return None
        if hasattr(report, "wasxfail"):
            return f"xfail is not allowed with CI=true: {report.wasxfail}"
        if report.skipped and not self.is_declared(str(report.longrepr)):
            return f"undeclared skip (tests/skips.toml): {reason_of(report)}"
        return None


def reason_of(report: pytest.TestReport) -> str:
    if isinstance(report.longrepr, tuple):
        return str(report.longrepr[2]).removeprefix("Skipped: ")
    return str(getattr(report, "wasxfail", report.longrepr))


def mark(item: pytest.Item) -> None:
    """Add the markers that follow from the test's folder and fixtures."""
    folders = Path(item.nodeid.partition("::")[0]).parts
    for name in FOLDERS:
        if name in folders and "tests" in folders and folders.index(name) > folders.index("tests"):
            item.add_marker(name)
    for fixture, name in FIXTURES.items():
        if fixture in getattr(item, "fixturenames", ()):
            item.add_marker(name)


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Policy(declared(), strict()), "sharing-affinity-policy")
