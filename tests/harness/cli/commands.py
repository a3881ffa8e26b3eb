"""``sharing-affinity`` in the test's process, on objects in files."""

import functools
import json
import os
import sys
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
import yaml
from compatibility import schemas

from sharing_affinity.cli import main, make_parser

JSON = dict[str, Any]
DUMPER = getattr(yaml, "CSafeDumper", yaml.SafeDumper)


@functools.cache
def _parser(program: str, completing: bool) -> Any:
    """Building the parser takes longer than most commands. It depends on these arguments alone."""
    return make_parser()


def _known_parser() -> Any:
    return _parser(sys.argv[0], "_ARGCOMPLETE" in os.environ)


class Cli:
    def __init__(self, folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self.folder = folder
        self._capsys = capsys

    def file(self, *raws: JSON, name: str = "objects.yaml") -> str:
        path = self.folder / name
        path.write_text(yaml.dump_all(raws, Dumper=DUMPER, sort_keys=False))
        return str(path)

    def run(self, *argv: str) -> tuple[int, str, str]:
        """Exit code, output and errors of a command."""
        self._capsys.readouterr()
        try:
            with mock.patch("sharing_affinity.cli.make_parser", _known_parser):
                code = main(argv)
        except SystemExit as ended:
            code = int(ended.code or 0)
        return (code, *self._capsys.readouterr())

    def json(self, *argv: str) -> JSON:
        """The JSON output of a command, whatever it finds or warns of."""
        code, out, err = self.run(*argv)
        assert code in (0, 1), err
        content: JSON = json.loads(out)
        return content

    def answer(self, command: str, *argv: str, code: int = 0, warning: str = "") -> JSON:
        """The JSON answer of a command with this exit code. It may only warn once, with ``warning``."""
        found, out, err = self.run(command, *argv, "-o", "json")
        assert found == code
        assert [warning in line for line in err.splitlines()] == [True] * bool(warning), err
        content: JSON = json.loads(out)
        schemas.validator(command).validate(content)
        return content
