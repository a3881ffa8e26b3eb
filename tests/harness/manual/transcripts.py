"""Pages with files and commands in them, run as a reader would.

A fenced block with a title is a file; a `console` block holds commands (`$ ...`), each with what it prints.
Pages show real output: generated names, the test's namespace, ages, times and the cluster's versions may
differ. A line `...` stands for any lines, and tests may use `...` within a line for any text. Blanks are not
counted, and what follows the last expected line is left out.

`<!-- driver: PROFILE FLAGS -->` says what has to be installed. `<!-- interchangeable: eth1 eth2 -->` on the
line before a `console` block names devices or nodes that can swap their roles in it by chance.
"""

import re
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby, permutations

BLOCK = re.compile(
    r"(?:^<!-- interchangeable: (?P<interchangeable>[^>]*) -->\n)?"
    r"^```(?P<language>\w+)(?: title=\"(?P<title>[^\"]+)\")?[^\n]*\n(?P<text>.*?)^```$"
    r"|^<!-- driver: (?P<driver>[^>]*) -->$",
    re.MULTILINE | re.DOTALL,
)
#: Three dots. More are real output, as in a bar of `capacity`.
GAP = re.compile(r"(?<!\.)\.{3}(?!\.)")
#: The characters of the suffixes and hashes that Kubernetes generates.
RANDOM = "[bcdfghjklmnpqrstvwxz24-9]"
AGE = r"(?<!\S)(?:\d+[smhd])+(?!\S)"
#: What differs from run to run, and its replacement.
BY_CHANCE = {
    r"\b(?:t-x[0-9a-f]{7}|contest-[0-9a-f]{8})\b": "default",
    r"(?<=in namespace ).* and \d+ more(?=, dry runs)": "*",  # those of other tests too
    r"_\d+_[0-9a-f]{12}\b": "",  # the process in the identity of an operator
    # The value of a key stays, even if it looks generated.
    rf"(=\S+)|(?<=\w)(?:-{RANDOM}{{6,10}})?-{RANDOM}{{5}}\b": lambda found: found[1] or "-*",
    r"\d{4}-\d\d-\d\dT[\d:.]+Z": "TIME",
    rf"{AGE}(?= ago)|(?<=passed in )\d.*": "AGE",
    r"(Kubernetes v1\.|containerd://)\d[^\s,;]*": r"\1*",
}


@dataclass(frozen=True, slots=True)
class File:
    """A file that the reader has, by its name."""

    name: str
    text: str


@dataclass(frozen=True, slots=True)
class Driver:
    """The mock driver that has to run: its profile, then flags."""

    arguments: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Command:
    """One command with the output the page shows, line by line."""

    argv: tuple[str, ...]
    expected: tuple[str, ...]
    interchangeable: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Script:
    """An `sh` block: commands that have to succeed, and whose output the page does not show."""

    text: str


Step = File | Driver | Command | Script


def steps(page: str) -> Iterator[Step]:
    """The steps on a page, in order."""
    for block in BLOCK.finditer(page):
        if block["driver"]:
            yield Driver(tuple(block["driver"].split()))
        elif block["title"]:
            yield File(block["title"], re.sub(r" # \(\d+\)!$", "", block["text"], flags=re.MULTILINE))
        elif block["language"] == "console":
            yield from _commands(block["text"].splitlines(), tuple((block["interchangeable"] or "").split()))
        elif block["language"] == "sh":
            yield Script(block["text"])


def sections(page: str) -> dict[str, str]:
    """The text below each second-level heading."""
    return dict(re.findall(r"^## ([^\n]+)\n(.*?)(?=^## |\Z)", page, re.MULTILINE | re.DOTALL))


def _commands(lines: Sequence[str], interchangeable: tuple[str, ...]) -> Iterator[Command]:
    argv: tuple[str, ...] | None = None
    expected: list[str] = []
    for line in (*lines, "$"):
        if not line.startswith("$"):
            expected.append(line)
            continue
        if argv is not None:
            yield Command(argv, tuple(expected), interchangeable)
        argv, expected = tuple(shlex.split(line[1:])), []


def difference(expected: Sequence[str], printed: str, interchangeable: Sequence[str] = ()) -> str:
    """The first line that does not fit the expected output, or an empty text."""
    has_ages = bool(re.search(r"(?m)^[A-Z -]+ (?:AGE|UPDATED)\b", printed))
    wanted = _normalised(expected, has_ages)
    missing = [_missing(wanted, _normalised(lines, has_ages)) for lines in _swaps(printed, interchangeable)]
    return missing[0] if all(missing) else ""


def _swaps(printed: str, names: Sequence[str]) -> Iterator[list[str]]:
    """The printed lines, and then those that each other order of the names would give."""
    yield printed.splitlines()
    for order in list(permutations(names))[1:]:
        new = dict(zip(names, order, strict=True))
        lines = "".join(new.get(word, word) for word in re.split(r"([\w-]+)", printed)).splitlines()
        parts = groupby(lines, lambda line: any(word in names for word in line.split()[:3]))
        yield [line for are_rows, part in parts for line in (sorted(part) if are_rows else part)]


def _normalised(lines: Sequence[str], has_ages: bool) -> list[str]:
    """The lines without what differs by chance. That includes the order of rows with generated names."""
    text = "\n".join(" ".join(line.split()) for line in lines if line.strip())
    for pattern, replacement in (BY_CHANCE | ({AGE: "AGE"} if has_ages else {})).items():
        text = re.sub(pattern, replacement, text)
    parts = groupby(text.splitlines(), lambda line: line.split()[0])
    return [line for name, part in parts for line in (sorted(part) if "-*" in name else part)]


def _missing(expected: Sequence[str], lines: Sequence[str]) -> str:
    text = "".join(f"{line}\n" for line in lines)
    pattern = ""
    for wanted in expected:
        if wanted == "...":
            pattern += r"(?:[^\n]*\n)*?"
            continue
        pattern += r"[^\n]*".join(map(re.escape, GAP.split(wanted))) + r"\n"
        if not re.match(pattern, text):
            return wanted
    return ""
