"""How a command ends: exit codes, and the error for a mistake of the caller. Standard library only."""

from collections.abc import Sequence
lazy from difflib import get_close_matches

GOOD, FINDINGS, BAD_INPUT, NO_ACCESS = 0, 1, 2, 3


class CommandError(Exception):
    """Ends a subcommand with a message on stderr and an exit code, because of a mistake of the caller."""

    located = False
    """Whether the message begins with file and line, so that the name of the command is left out."""

    def __init__(self, message: str, code: int = BAD_INPUT) -> None:
        super().__init__(message)
        self.code = code


def suggestion(word: str, known: Sequence[str]) -> str:
    """``; did you mean "x"?``, or nothing."""
    close = get_close_matches(word, known, 1)
    return f'; did you mean "{close[0]}"?' if close else ""
