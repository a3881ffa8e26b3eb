"""Prints the tables of the command line and of the driver.

In a pipe, each row is one line. On a terminal, states have colours, and a table fits the width in one of
two ways: `show` wraps and loses no text, and `show_shortened` keeps one line for each row.

No library is used, because a command may take at most 1.5 times the CPU of this code. With 8,000 rows,
``rich`` takes five times as much. ``tabulate`` reaches that limit on a terminal, and like ``prettytable``
it would replace only the padding.
"""

import os
import sys
import textwrap
import unicodedata
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from sharing_affinity.process import terminal

_RED, _GREEN, _YELLOW = 31, 32, 33
_COLOURS: Final = {
    "Clean": _GREEN, "Locked": _YELLOW, "Withdrawn": _YELLOW, "Unreconstructable": _RED,
    "Unknown": _RED, "ok": _GREEN, "warning": _YELLOW, "unknown": _YELLOW, "wrong": _RED, "Mixed": _RED,
    "NodeDown": _RED,
}  # fmt: skip
_NARROW: Final = 24
"""Minimum width of a column that is wrapped."""
_GAP: Final = 2


def show(title: str, columns: Sequence[str], rows: Iterable[Sequence[str]], most: int = sys.maxsize) -> None:
    """Print a table. On a terminal, the last column is wrapped, and columns without room go below the row.

    ``most`` is the width at which the last column is wrapped also in a pipe.
    """
    listed = [tuple(map(terminal.safe, row)) for row in (columns, *rows)]
    count = next((n for n in range(len(columns), 1, -1) if fits([row[:n] for row in listed])), 1)
    widths = [_widest([row[i] for row in listed]) for i in range(count - 1)]
    indent = sum(widths) + _GAP * len(widths)
    room = min(terminal.width(), most) - indent
    if title:
        print(title)
    for number, row in enumerate(listed):
        last = [row[count - 1]]
        if len(last[0]) > room:
            last = textwrap.wrap(last[0], room, break_long_words=False, break_on_hyphens=False) or [""]
        _print_row([*row[: count - 1], last[0]], [*widths, 0])
        for rest in last[1:]:
            print(" " * indent + rest)
        for column, cell in zip(columns[count:], row[count:], strict=True):
            if number and cell not in ("", "-"):
                print(terminal.wrap(f"{column}: {cell}" if column else cell, "    ", "  "))
    print()


def fits(rows: Sequence[Sequence[str]]) -> bool:
    """Check whether all columns have room side by side, if the last one is wrapped between its words."""
    *widths, last = map(_widest, zip(*rows, strict=True))
    room = terminal.width() - sum(widths) - _GAP * len(widths)
    return last <= room or (room >= _NARROW and all(len(w) <= room for row in rows for w in row[-1].split()))


def _print_row(cells: Sequence[str], widths: Sequence[int]) -> None:
    """Print cells side by side. They have to be `terminal.safe`, because the colours pass unescaped."""
    padded = (
        _coloured(cell) + " " * (width - _size(cell)) for cell, width in zip(cells, widths, strict=True)
    )
    print((" " * _GAP).join(padded).rstrip(), file=terminal.unescaped(sys.stdout))


def _coloured(cell: str) -> str:
    """Colour a state on a terminal. Of several, as in ``Locked,Mixed``, the last one can change it."""
    colour = _COLOURS.get(cell.partition(",")[0])
    # The console of Windows prints escape sequences as text.
    if colour is None or not sys.stdout.isatty() or "NO_COLOR" in os.environ or sys.platform == "win32":
        return cell
    return f"\x1b[{_COLOURS.get(cell.rpartition(',')[2], colour)}m{cell}\x1b[0m"


@dataclass(frozen=True, slots=True)
class Column:
    """A column for `show_shortened`. Its cells have to be `terminal.safe`.

    ``shorten`` returns the cells for a width, or wider ones if it must. ``least`` has the width that the
    column keeps in each round.
    """

    title: str
    cells: Sequence[str]
    shorten: Callable[[int], Sequence[str]] | None = None
    least: tuple[int, int, int] = (22, 14, 0)


def show_shortened(columns: Sequence[Column]) -> None:
    """Print a table with one line for each row. The last column gets the room that is left.

    Columns give up room in rounds, so that none becomes unreadable while another has room to spare.
    """
    cells = [[terminal.safe(one.title), *one.cells] for one in columns]
    widths = [_widest(one) for one in cells]
    room = terminal.width() - _GAP * (len(columns) - 1)

    def fit(index: int, least: int) -> None:
        if shorten := (column := columns[index]).shorten:
            width = max(widths[index] + room - sum(widths), least, len(column.title))
            cells[index][1:] = shorten(width)
            widths[index] = _widest(cells[index])

    for turn in range(3):
        for index in range(-1, len(columns) - 1):
            if sum(widths) > room:
                fit(index, columns[index].least[turn])
    fit(-1, 0)
    for row in zip(*cells, strict=True):
        _print_row(row, widths)
    print()


def names(title: str, cells: Sequence[str]) -> Column:
    """Make a column in which different names stay different. Clouds number their nodes at the end of the
    name, or before a domain."""
    cells = [*map(terminal.safe, cells)]

    def shorten(width: int) -> Sequence[str]:
        whole = {name: name for name in cells}
        hosts = {n: f"{n.partition('.')[0]}…" if "." in n and _size(n) > width else n for n in whole}
        start = hosts if len(set(hosts.values())) == len(whole) and "/" not in "".join(whole) else whole
        while len(set((short := _shortened(start, width)).values())) < len(whole):
            width += 1
        return [short[name] for name in cells]

    return Column(title, cells, shorten, (14, 10, 8))


def values(title: str, cells: Sequence[str]) -> Column:
    """Make a column whose cells keep the part in which most of them differ."""
    cells = [*map(terminal.safe, cells)]

    def shorten(width: int) -> Sequence[str]:
        short = _shortened({cell: cell for cell in cells}, width)
        return [short[cell] for cell in cells]

    return Column(title, cells, shorten)


def lists(title: str, rows: Sequence[Sequence[str]], separator: str = ", ") -> Column:
    """Make a column whose cells count the entries that have no room, as in ``chat, ranker +2``."""
    rows = [[*map(terminal.safe, row)] for row in rows]

    def listed(row: Sequence[str], width: int) -> str:
        for count in range(min(len(row), width), 0, -1):
            text, more = separator.join(row[:count]), f" +{len(row) - count}" if row[count:] else ""
            if (room := max(2, width - len(more))) >= _size(text) or count == 1:
                return _cut(text, room, room // 2 if room > 14 else room - 1) + more
        return ""

    return Column(title, [*map(separator.join, rows)], lambda width: [listed(row, width) for row in rows])


def _shortened(texts: dict[str, str], width: int) -> dict[str, str]:
    """Cut all texts at the start, in the middle or at the end: wherever most of them stay different."""
    ways = (
        {key: _cut(text, width, head) for key, text in texts.items()} for head in (0, width // 2, width - 1)
    )
    return max(ways, key=lambda way: len(set(way.values())))


def _cut(text: str, width: int, head: int) -> str:
    if _size(text) <= width:
        return text
    return f"{_start(text, head)}…{_start(text[::-1], width - head - 1)[::-1]}"


def _start(text: str, width: int) -> str:
    text = text[:width]
    while _size(text) > width:
        text = text[:-1]
    return text


def _widest(cells: Sequence[str]) -> int:
    return max(map(len if "".join(cells).isascii() else _size, cells))


def _size(text: str) -> int:
    """Count the columns of a text on a terminal."""
    if text.isascii():
        return len(text)
    return len(text) + sum(unicodedata.east_asian_width(c) in "WF" for c in text)
