"""Prints JSON and YAML for programs."""

import json
import sys
from itertools import islice
from typing import Any, override

lazy import yaml


def as_text(content: Any, form: str, one_line: bool = False) -> str:
    """JSON (optionally on one line) or YAML. Equal content gives equal bytes."""
    if form == "json":
        return json.dumps(content, indent=None if one_line else 2, ensure_ascii=False) + "\n"

    class Dumper(yaml.SafeDumper):
        """Also escapes U+0085, the only control character that PyYAML would write unchanged."""

        @override
        def represent_scalar(self, tag: str, value: Any, style: str | None = None) -> yaml.ScalarNode:
            return super().represent_scalar(tag, value, '"' if "\x85" in value else style)

    return yaml.dump(content, Dumper=Dumper, sort_keys=False, allow_unicode=True, width=110)


def write(content: Any, form: str) -> None:
    """Print a large answer. JSON that is made at once takes seven times its size in memory."""
    if form != "json":
        sys.stdout.write(as_text(content, form))
        return
    pieces = json.JSONEncoder(indent=2, ensure_ascii=False).iterencode(content)
    while text := "".join(islice(pieces, 10_000)):
        sys.stdout.write(text)
    sys.stdout.write("\n")
