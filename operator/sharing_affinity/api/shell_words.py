"""Keeps free text out of the commands that messages offer for pasting into a shell.

Kubernetes validates most names, but not all: the kind and name of an owner reference are any text. Files are
not validated at all. Quoting is not enough, because messages are wrapped, cut and escaped afterwards.
"""

import re
from collections.abc import Mapping
from typing import Final

_PLAIN: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._/-]*")


def word(name: str) -> str:
    """Return a name for use in a command, or ``NAME`` if a shell or a program could take it for more."""
    return name if _PLAIN.fullmatch(name) else "NAME"


def fill(template: str, names: Mapping[str, str]) -> str:
    """Format a message, with a `word` for each name between backticks. ``{command}`` is a whole command."""
    if "`" not in template:
        return template.format_map(names)
    words = {field: name if field == "command" else word(name) for field, name in names.items()}
    parts = enumerate(template.split("`"))
    return "`".join(part.format_map(words if index % 2 else names) for index, part in parts)
