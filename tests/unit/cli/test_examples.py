"""The output of commands on example files is the output in the documentation, and the commands in the
examples work.

On a page, a line of three dots stands for any lines, and three dots within a line for any text.
"""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from sharing_affinity.cli import main

ROOT = Path(__file__).parents[3]
PROMPT = "$ sharing-affinity "


def shown() -> Iterator[tuple[str, list[str]]]:
    """Commands and the output that follows them."""
    pages = "".join(path.read_text() for path in (ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))))
    for block in re.findall(r"```console\n(.*?)```", pages, re.DOTALL):
        for part in block.split("$ ")[1:]:
            line, *output = part.rstrip("\n").split("\n")
            if re.search(r" -f (?!examples/)| --cluster | preflight ", line):
                continue  # needs a cluster or a file of its page, so that page has a test of its own
            if line.startswith(PROMPT.removeprefix("$ ")) and " -f examples/" in line:
                yield line.removeprefix(PROMPT.removeprefix("$ ")), output


def suggested() -> Iterator[str]:
    for path in sorted((ROOT / "examples").glob("*.yaml")):
        yield from re.findall(r"^#\s+sharing-affinity (.*)$", path.read_text(), re.MULTILINE)


def is_like(output: list[str], expected: list[str]) -> bool:
    if not expected:
        return not any(output)
    if expected[0] == "...":
        return any(is_like(output[skipped:], expected[1:]) for skipped in range(len(output) + 1))
    if not output:
        return False
    same = bool(re.fullmatch(".*".join(map(re.escape, expected[0].split("..."))), output[0]))
    return same and is_like(output[1:], expected[1:])


def test_pages_show_commands() -> None:
    assert "simulate" in {command.split()[0] for command, _ in shown()}


@pytest.mark.parametrize(("command", "expected"), list(shown()), ids=lambda value: str(value)[:40])
def test_pages_show_the_real_output(
    command: str, expected: list[str], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(ROOT)
    assert main(shlex.split(command)) in (0, 1)
    printed = capsys.readouterr().out.rstrip("\n").split("\n")
    assert is_like([line.rstrip() for line in printed], expected), "\n".join(printed)


@pytest.mark.parametrize("command", list(suggested()))
def test_examples_work_as_described(
    command: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(ROOT)
    assert main(shlex.split(command)) in (0, 1)
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(
    "wrong", [["a", "c"], ["a"], ["a", "b", "c"], ["...", "a"], ["ab..."], ["...c", "b"]]
)
def test_a_different_output_is_detected(wrong: list[str]) -> None:
    assert is_like(["a", "b"], ["a", "..."])
    assert not is_like(["a", "b"], wrong)
