"""``sharing-affinity`` in the test's process, on objects in files."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import jsonschema
import pytest
import yaml
from compatibility import schemas

from sharing_affinity.cli import main

JSON = dict[str, Any]


class Cli:
    def __init__(self, folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
        self.folder = folder
        self._capsys = capsys

    def file(self, *raws: JSON, name: str = "objects.yaml") -> str:
        path = self.folder / name
        path.write_text(yaml.safe_dump_all(raws, sort_keys=False))
        return str(path)

    def run(self, *argv: str) -> tuple[int, str, str]:
        """Exit code, output and errors of a command."""
        self._capsys.readouterr()
        try:
            code = main(argv)
        except SystemExit as ended:
            code = int(ended.code or 0)
        return (code, *self._capsys.readouterr())

    def answer(self, command: str, *argv: str, code: int = 0) -> JSON:
        """The JSON answer of a command that ends with this code."""
        found, out, err = self.run(command, *argv, "-o", "json")
        assert (found, err) == (code, "")
        content: JSON = json.loads(out)
        jsonschema.validate(content, schemas.closed(command))
        return content
