"""Boolean flags as in Kubernetes' programs: ``--flag``, ``--flag=true`` and ``--flag=false``.

argparse has flags that need a value and flags that refuse one. Standard library only.
"""

import argparse
import sys
from itertools import zip_longest
from typing import Any, Final, override

_VALUES: Final = {"true": True, "false": False}


def truth(text: str) -> bool:
    if text.lower() not in _VALUES:
        raise argparse.ArgumentTypeError(f"must be true or false, not {text!r}")
    return _VALUES[text.lower()]


OPTIONAL_VALUE: Final[dict[str, Any]] = {"type": truth, "nargs": "?", "const": True, "metavar": "BOOL"}
"""Arguments of ``add_argument`` for a flag whose value may also be the next word."""


def _is_switch(action: argparse.Action) -> bool:
    """Check whether a flag was added with ``store_true`` or `BooleanOptionalAction`."""
    stores_true = action.nargs == 0 and action.const is True
    return stores_true or isinstance(action, argparse.BooleanOptionalAction)


class BooleanParser(argparse.ArgumentParser):
    """Takes all three forms for every boolean flag. The last mention of a flag counts."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.color = False  # `terminal.escaped_output` would print the codes of colours as text

    @override
    def parse_known_args(self, args: Any = None, namespace: Any = None) -> Any:
        given = list(sys.argv[1:] if args is None else args)
        words: list[str] = []
        switched: dict[str, bool] = {}
        for word, following in zip_longest(given, given[1:], fillvalue=""):
            flag, has_value, value = word.partition("=")
            action = self._option_string_actions.get(flag)
            if action is not None and _is_switch(action):
                try:
                    is_set = truth(value) if has_value else True
                except argparse.ArgumentTypeError as error:
                    self.error(f"argument {flag}: {error}")
                negates = isinstance(action, argparse.BooleanOptionalAction) and flag.startswith("--no-")
                switched[action.dest] = is_set != negates
                words += [flag] if is_set else []
            elif action and action.type is truth and not has_value and self._is_operand(following):
                words.append(f"{flag}=true")
            else:
                words.append(word)
        parsed, unknown = super().parse_known_args(words, namespace)
        for name, is_set in switched.items():
            setattr(parsed, name, is_set)
        return parsed, unknown

    def _is_operand(self, word: str) -> bool:
        return word.lower() not in _VALUES and bool(self._get_positional_actions())
