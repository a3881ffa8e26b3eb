"""Counts the results of several pytest sessions, and compares them with the KEP's test plan."""

import json
import os
import tomllib
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

LEFT_OUT = {
    "unit": "make test",
    "differential": "needs Go programs; make test-all",
    "integration": "needs a compiled Kubernetes; make test-all",
    "e2e": "needs nodes, so root or Docker; make test-all",
    "faults": "needs a compiled Kubernetes; make test-all",
    "long": "too slow for every change; make test-long runs all its groups",
    "1.38": "needs a second Kubernetes; make test-long",
}


@dataclass(frozen=True, slots=True)
class Result:
    """What one test or linter did. `reason` explains a skip."""

    stage: str
    outcome: str
    reason: str = ""


def add(path: Path, stage: str, name: str, outcome: str) -> None:
    """Record a result that does not come from pytest."""
    with path.open("a") as file:
        file.write(json.dumps({"id": name, "stage": stage, "outcome": outcome, "reason": ""}) + "\n")


def mark_repeated(path: Path, stage: str) -> None:
    """Count the results in `path` for a stage that repeats others, apart from the first run of each test."""
    lines = [json.loads(line) for line in path.read_text().splitlines()]
    moved = [{**line, "id": f"{line['id']} ({stage})"} for line in lines]
    path.write_text("".join(json.dumps(line) + "\n" for line in moved))


def read(files: Iterable[Path]) -> dict[str, Result]:
    """Return the results by test id. A test that failed in any phase has failed, once."""
    found: dict[str, Result] = {}
    for path in files:
        for line in map(json.loads, path.read_text().splitlines()):
            before = found.get(line["id"])
            if line["outcome"] and (before is None or before.outcome != "failed"):
                found[line["id"]] = Result(line["stage"], line["outcome"], line["reason"])
    return found


def seconds(files: Iterable[Path]) -> Counter[str]:
    """Add up the seconds of each test file, with those of its fixtures."""
    found: dict[str, float] = {}
    for line in (json.loads(text) for path in files for text in path.read_text().splitlines()):
        file = line["id"].partition("::")[0]
        found[file] = found.get(file, 0) + line.get("seconds", 0)
    return Counter({file: round(total) for file, total in found.items() if round(total)})


def unproven(tests: Mapping[str, Result], path: Path) -> Iterator[str]:
    """Name the items of the test plan in finished areas whose tests did not pass."""
    plan = tomllib.loads(path.read_text())
    outcomes: dict[str, set[str]] = {}
    for name, test in tests.items():
        outcomes.setdefault(name.partition("[")[0], set()).add(test.outcome)
    for item in plan["item"]:
        for name in item["tests"] if item["area"] in plan["finished"] else ():
            if (seen := outcomes.get(name.partition("[")[0], {"not run"})) != {"passed"}:
                yield f"{item['id']}: {name} {'/'.join(sorted(seen))}"


def report(tests: Mapping[str, Result], stages: Sequence[str], plan: Path | None) -> int:
    """Print a table, the failures, the omissions and the counting line. Returns the exit code."""
    strict = os.environ.get("CI", "").lower() in ("true", "1", "yes")
    print("\nstage             passed  failed  skipped")
    for stage in dict.fromkeys(test.stage for test in tests.values()):
        row = Counter(test.outcome for test in tests.values() if test.stage == stage)
        print(f"{stage:17} {row['passed']:6}  {row['failed']:6}  {row['skipped']:7}")
    total = Counter(test.outcome for test in tests.values())
    for name, test in tests.items():
        if test.outcome == "failed":
            print(f"failed: {name}")
    for finding in unproven(tests, plan) if plan else ():
        print(f"test plan: {finding}")
        total["failed"] += strict
    skips = Counter(test for test in tests.values() if test.outcome == "skipped")
    omissions = [f"{test.stage}: {number} x {test.reason}" for test, number in skips.items()]
    omissions += [f"{stage}: {why}" for stage, why in LEFT_OUT.items() if stages and stage not in stages]
    if omissions:
        print("\nleft out:", *omissions, sep="\n  ")
    if stages and not tests:
        print("\nARGS selects no test of these STAGES; STAGES=long looks in all long groups")
    print(f"\n{total['passed']} passed, {total['failed']} failed, {total['skipped']} skipped")
    return 1 if total["failed"] or (strict and not total["passed"]) else 0
