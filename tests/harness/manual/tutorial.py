"""docs/tasks/python-driver.md, and its project outside of the checkout."""

import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from e2e.product import ROOT
from harness.manual.transcripts import Command, Script, difference, steps

_PROJECT, _PAGE = "examples/crypto-driver", "docs/tasks/python-driver.md"
PROJECT = ROOT / _PROJECT
TEXT = (ROOT / _PAGE).read_text()
#: pip uses no network, and builds with the locked hatchling. It reads "0" as "no isolation".
OFFLINE = {
    "PIP_CONFIG_FILE": os.devnull,
    "PIP_NO_INDEX": "1",
    "PIP_NO_BUILD_ISOLATION": "0",
    "PIP_COMPILE": "0",
}


def copy(folder: Path, checkout: Path = ROOT) -> Path:
    ignored = shutil.ignore_patterns(".*", "wheels")
    return shutil.copytree(checkout / _PROJECT, folder / PROJECT.name, ignore=ignored)


def commands(start: str, end: str, checkout: Path = ROOT) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield the scripts from one heading up to another, each with the output that the page shows."""
    _, part, _ = re.split(rf"(?m)^## (?:{start}|{end})$", (checkout / _PAGE).read_text())
    for step in steps(part):
        match step:
            case Script(text):
                yield text, ()
            case Command(argv, expected):
                yield shlex.join(argv), expected


def add_optional_key(project: Path) -> None:
    """Make the changes that the page shows as a diff."""
    (diff,) = re.findall(r"(?ms)^```diff\n(.*?)^```$", TEXT)
    for part in re.split(r"(?m)^--- ", diff)[1:]:
        name, _, hunks = part.partition("\n")
        text = (project / name).read_text()
        for hunk in hunks.split("@@\n"):
            lines = hunk.splitlines(keepends=True)
            old, new = ("".join(line[1:] for line in lines if line[0] != other) for other in "+-")
            assert text.count(old) == 1, old
            text = text.replace(old, new)
        (project / name).write_text(text)


def run(folder: Path, environment: dict[str, str], script: str, expected: tuple[str, ...] = ()) -> str:
    done = subprocess.run(
        ["sh", "-ec", script], cwd=folder, env=environment, capture_output=True, text=True, timeout=400
    )
    print(f"$ {script}\n{done.stdout}{done.stderr}")
    assert done.returncode == 0, f"exit code {done.returncode} of {script}"
    assert not (missing := difference(expected, done.stdout)), f"{script} does not print: {missing}"
    return done.stdout
