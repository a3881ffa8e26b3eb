"""Fits text to the terminal, and keeps the control characters of files and cluster objects away from it.

Each program runs its commands inside `escaped_output`, so a plain ``print`` cannot control the terminal.
That filter cannot know which line breaks are intended. Use `safe` for a text that has to be one line.
"""

import re
import shutil
import sys
import textwrap
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from typing import Any, Final, TextIO, cast

_CONTROL: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")
"""All control characters except tab and line feed."""


def _code(character: str) -> str:
    return f"\\u{ord(character):04x}"


def _escape(text: str) -> str:
    """Write control characters as JSON does, so that JSON output keeps its values."""
    return _CONTROL.sub(lambda found: _code(found[0]), text)


class _EscapingStream:
    """A text stream that escapes control characters, and otherwise is the ``original``."""

    def __init__(self, original: TextIO) -> None:
        self.original = original

    def write(self, text: str) -> int:
        self.original.write(_escape(text))
        return len(text)

    def writelines(self, lines: Iterable[str]) -> None:
        self.original.writelines(map(_escape, lines))

    def __getattr__(self, name: str) -> Any:
        return getattr(self.original, name)


@contextmanager
def escaped_output() -> Iterator[None]:
    """Escape the control characters in all text for standard output and standard error."""
    out, err = cast(TextIO, _EscapingStream(sys.stdout)), cast(TextIO, _EscapingStream(sys.stderr))
    with redirect_stdout(out), redirect_stderr(err):
        yield


def unescaped(stream: TextIO) -> TextIO:
    """Return the stream behind `escaped_output`, for a caller that escapes its text and then adds colours."""
    return stream.original if isinstance(stream, _EscapingStream) else stream


def escape_log_entry(_logger: object, _level: str, entry: Mapping[str, Any]) -> dict[str, Any]:
    """Escape the texts of a log entry. This structlog processor belongs before the one that adds colours."""
    return {name: _escape(value) if isinstance(value, str) else value for name, value in entry.items()}


def safe(text: str) -> str:
    """Make a text one line of printable characters."""
    if text.isprintable():
        return text
    return "".join(c if c.isprintable() else " " if c in "\t\n\r" else _code(c) for c in text)


def safe_message(text: str) -> str:
    """Make a message `safe`, but keep the lines in which a CEL error points at its expression."""
    return "\n | ".join(map(safe, text.split("\n | ")))


def width() -> int:
    """The width of the terminal, or no limit."""
    return shutil.get_terminal_size().columns if sys.stdout.isatty() else sys.maxsize


def wrap(text: str, indent: str = "", first: str | None = None) -> str:
    """Wrap a paragraph. All lines but the first start with ``indent``."""
    start = indent if first is None else first
    return textwrap.fill(
        safe(text),
        width(),
        initial_indent=start,
        subsequent_indent=indent,
        break_long_words=False,
        break_on_hyphens=False,
    )
