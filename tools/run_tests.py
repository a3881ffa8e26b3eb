"""Run the linters and the stages of the tests, and count their results in one last line.

pytest selects, distributes and times the tests (tests/harness/plugins/stages.py). The stage `unit` runs
first. Then the programs of the other stages are built, and those stages run side by side. Long tests come
last (tests/long_groups.toml), and build a program only when they need it.
"""

import argparse
import os
import signal
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from e2e import interrupts, versions
from tools import results
from tools.long_groups import GROUPS

ROOT = Path(__file__).resolve().parent.parent
RESULTS = ROOT / ".cache" / "results"
STAGES = ("unit", "differential", "integration", "e2e", "faults")
#: A long stage, which repeats other stages with the newest Kubernetes.
NEWEST = versions.NEWEST_MINOR
LONG = ("long", NEWEST)
#: One for each stage with a cluster. These tests mostly wait, so two cores are enough.
CLUSTER_WORKERS = 3
#: Seconds for one test, and for a whole command. A long test may take as long as a command.
TEST_TIMEOUT, COMMAND_TIMEOUT = 900, 8 * 3600
#: The number of files that the summary lists.
SLOWEST = 20
LINT = {
    "ruff check": ["-m", "ruff", "check", "--quiet", "."],
    "ruff format": ["-m", "ruff", "format", "--check", "--quiet", "."],
    "mypy": ["-m", "mypy"],
    "layers": ["-c", "from importlinter.cli import lint_imports_command as run; run()", "--no-logo"],
}


def python(*arguments: str, **variables: str) -> int:
    """Run Python and return its exit code. Nothing of its process group outlives this call."""
    environment = {**os.environ, **variables}
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    # In a session of its own, a Ctrl-C reaches it only from here, and only once.
    process = subprocess.Popen(
        [sys.executable, *arguments],
        cwd=ROOT,
        env=environment,
        stdin=subprocess.DEVNULL,
        start_new_session=True,
    )
    try:
        with suppress(subprocess.TimeoutExpired):
            process.wait(COMMAND_TIMEOUT)
    finally:
        with interrupts.uninterrupted():
            for number in (signal.SIGINT, signal.SIGKILL):
                with suppress(ProcessLookupError, PermissionError, subprocess.TimeoutExpired):
                    os.killpg(process.pid, number)
                    process.wait(90)
    return process.wait()


def fresh(name: str) -> Path:
    """Return an empty file for results."""
    RESULTS.mkdir(parents=True, exist_ok=True)
    path = RESULTS / f"{name}.jsonl"
    path.write_text("")
    path.with_suffix(".ended").unlink(missing_ok=True)
    return path


def lint() -> Path:
    path = fresh("lint")
    for name, arguments in LINT.items():
        results.add(path, "lint", name, "failed" if python(*arguments) else "passed")
    return path


def workers(stages: Sequence[str], arguments: Sequence[str]) -> str:
    """An attached cluster exists once, and workers cannot print to the terminal."""
    if os.environ.get("E2E_ATTACH") or {"-s", "--capture=no", "--pdb"} & set(arguments):
        return "0"
    if group := GROUPS.get(stages[0]):
        return {"tests": "logical", "files": str(CLUSTER_WORKERS), "no": "0"}[group.parallel]
    return "logical" if "unit" in stages else str(CLUSTER_WORKERS)


def run(stages: Sequence[str], arguments: Sequence[str]) -> Path:
    """Run these stages or long groups in one pytest session. Returns the file with the results."""
    group = GROUPS.get(stages[0])
    path = fresh(group.name if group else "-".join(stages))
    print(f"\n=== {', '.join(stages)}", flush=True)
    if group and group.stage == NEWEST:
        session(stages, arguments, path, E2E_KUBERNETES=NEWEST)
        results.mark_repeated(path, NEWEST)
    else:
        session(stages, arguments, path)
    return path


def session(stages: Sequence[str], arguments: Sequence[str], path: Path, **variables: str) -> None:
    """Run the tests of these stages or long groups, and append the results to `path`."""
    is_long = stages[0] in GROUPS
    if not (is_long or "unit" in stages) and python(
        "-m", "harness.plugins.programs", *stages, PYTHONPATH="tests"
    ):
        results.add(path, "build", f"the programs for {', '.join(stages)}", "failed")
        return
    options = ["-q", f"--stages={','.join(stages)}", f"--results={path}"]
    options += [f"--timeout={COMMAND_TIMEOUT if is_long else TEST_TIMEOUT}"]
    options += ["-n", workers(stages, arguments), "--maxprocesses=8", "--max-worker-restart=0"]
    options += ["--dist=loadgroup", "--no-loadscope-reorder"]
    try:
        code = python("-m", "pytest", *options, *arguments, **variables)
    finally:
        if "unit" not in stages:  # pytest-xdist kills an interrupted worker after ten seconds
            with interrupts.uninterrupted():
                python("-c", "from e2e.fixtures import sweep; sweep()")
    tests = results.read([path]).values()
    if not path.with_suffix(".ended").exists():
        results.add(path, "pytest", f"{path.stem}: exit code {code} in the middle", "failed")
    elif code not in (0, 5) and not any(test.outcome == "failed" for test in tests):
        results.add(path, "pytest", f"{path.stem}: exit code {code}", "failed")
    elif code in (0, 5) and not arguments:
        for stage in set(stages) - {test.stage for test in tests}:
            results.add(path, stage, f"{stage}: no tests", "failed")


def pick(names: str) -> list[str]:
    """The stages named in `names` (blanks or commas between them); all but the long ones when empty."""
    if names.strip() == "none":
        return []
    wanted = names.replace(",", " ").split()
    if unknown := [name for name in wanted if name not in (*STAGES, *LONG, *GROUPS)]:
        known = f"there are {' '.join(STAGES + LONG)}, and the long groups {' '.join(GROUPS)}"
        raise SystemExit(f"no such stage: {' '.join(unknown)}; {known}")
    return wanted or list(STAGES)


def sessions(names: Sequence[str]) -> list[list[str]]:
    """Divide stages and long groups among pytest sessions. Groups that run in the same way share one."""
    short = [[stage for stage in together if stage in names] for together in (STAGES[:1], STAGES[1:])]
    long: dict[tuple[str, str], list[str]] = {}
    for group in GROUPS.values():
        if group.name in names or group.stage in names:
            long.setdefault((group.stage, group.parallel), []).append(group.name)
    return [*filter(None, short), *long.values()]


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tools.run_tests", description=__doc__.splitlines()[0])
    parser.add_argument("--stages", default="", help=f"which, of {' '.join(STAGES + LONG)}, or long groups")
    parser.add_argument("--lint", action="store_true", help="first ruff, mypy and import-linter")
    parser.add_argument("--summary", action="store_true", help="run nothing; count all of .cache/results")
    parser.add_argument("arguments", nargs="*", metavar="-- ARGS", help="passed on to pytest")
    options = parser.parse_args()
    stages = pick(options.stages)
    interrupts.end_in_order()
    try:
        if options.summary:
            files = sorted(RESULTS.glob("*.jsonl"), key=lambda path: path.stat().st_mtime)
        else:
            files = [lint()] if options.lint else []
            files += [run(together, options.arguments) for together in sessions(stages)]
    except KeyboardInterrupt:
        print("\ninterrupted")
        return 130
    if options.summary:
        slowest = results.seconds(files).most_common(SLOWEST)
        print("\nseconds  slowest files", *(f"{total:7}  {file}" for file, total in slowest), sep="\n")
    whole = set(stages) >= set(STAGES) and not options.arguments
    return results.report(results.read(files), stages, ROOT / "tests/kep/items.toml" if whole else None)


if __name__ == "__main__":
    sys.exit(main())
