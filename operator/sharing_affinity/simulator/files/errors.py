"""The error for invalid input."""

from collections.abc import Iterable

from sharing_affinity.process.command_errors import CommandError


class InputError(CommandError):
    """The input is invalid. One line for each problem."""

    located = True

    def __init__(self, lines: Iterable[str]) -> None:
        self.lines = tuple(lines)
        super().__init__("\n".join(self.lines))
