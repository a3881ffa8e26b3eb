"""Finds the files that ``-f`` names, and reads their text, as kubectl does.

All files are read before any is parsed. So too much input is refused at once.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/cli-runtime/pkg/resource/visitor.go
"""

import glob
import io
import json
import re
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import IO, Final, NamedTuple

from sharing_affinity.simulator.files import limits
from sharing_affinity.simulator.files.errors import InputError
from sharing_affinity.simulator.files.kustomize import Rendered

_EXTENSIONS: Final = (".json", ".yaml", ".yml")
_ENCODINGS: Final = ("utf-8", "utf-8-sig", "utf-16")
"""What kubectl reads. `json.detect_encoding` answers ``utf-16`` only for a byte order mark."""
_PIECE: Final = 1 << 20
_NO_PUNCTUATION: Final = bytes(set(range(256)) - set(b",[{\n"))
_SMALLER: Final = "Leave out objects, or read the cluster without a dump"
_OTHER_ENCODING: Final = "not UTF-8, or UTF-16 with a byte order mark. Save the file as UTF-8"


class Source(NamedTuple):
    """The text of a file."""

    file: str
    text: str


def read(arguments: Iterable[str], recursive: bool = False) -> list[Source]:
    """Read files, directories, patterns, standard input for ``-``, and what is `Rendered`.

    Raises :class:`InputError`.
    """
    contents: list[tuple[str, bytearray]] = []
    problems: list[str] = []
    allowance = _Allowance()
    for file in files(arguments, recursive):
        try:
            contents.append((file, allowance.read(file)))
        except OSError as error:
            problems.append(f"{file}: {error.strerror or error}")
    if problems:
        raise InputError(problems)
    return [Source(str(file), _decoded(file, content)) for file, content in contents]


def files(arguments: Iterable[str], recursive: bool) -> list[str]:
    """The files that the arguments stand for, in kubectl's order. Raises :class:`InputError`."""
    found: list[str] = []
    for argument in arguments:
        try:
            found += _files(argument, recursive)
        except OSError as error:
            raise InputError([f"{error.filename or argument}: {error.strerror or error}"]) from None
    return found


def _files(argument: str, recursive: bool) -> Iterator[str]:
    if argument == "-" or isinstance(argument, Rendered):
        yield argument
    elif argument.startswith(("http://", "https://")):
        raise OSError("URLs are not read. Download the file, or pipe it to -f -")
    elif argument and Path(argument).is_dir():
        found = list(_walk(Path(argument), recursive))
        if not found:
            deeper = "; -R reads subdirectories" if any(_walk(Path(argument), True)) else ""
            raise OSError(f"the directory has no file that ends in {', '.join(_EXTENSIONS)}{deeper}")
        yield from found
    elif Path(argument).exists():
        yield argument
    elif "," in argument:
        for part in filter(None, argument.split(",")):
            yield from _files(part, recursive)
    elif matches := sorted(glob.glob(argument, include_hidden=True)):  # noqa: PTH207 - may be absolute
        for match in matches:
            yield from _files(match, recursive) if Path(match).is_dir() else (match,)
    else:
        yield argument


def _walk(folder: Path, recursive: bool) -> Iterator[str]:
    """Files and subdirectories in the order of their names. Links to directories are not followed."""
    for entry in sorted(folder.iterdir()):
        if not entry.is_dir():
            if entry.name.endswith(_EXTENSIONS):
                yield str(entry)
        elif recursive and (entry / "Chart.yaml").exists():
            print(f"warning: {entry}: a Helm chart is left out; pipe helm template to -f -", file=sys.stderr)
        elif recursive and not entry.is_symlink():
            yield from _walk(entry, recursive)


class _Allowance:
    """The bytes and values that the remaining files may have."""

    def __init__(self) -> None:
        self._bytes, self._values = limits.BYTES, limits.VALUES

    def read(self, file: str) -> bytearray:
        if file == "-":
            return self._read(file, sys.stdin.buffer)
        if isinstance(file, Rendered):
            return self._read(file, io.BytesIO(file.output()))
        self._check(file, Path(file).stat().st_size)
        with Path(file).open("rb") as stream:
            return self._read(file, stream)

    def _read(self, file: str, stream: IO[bytes]) -> bytearray:
        content = bytearray()
        while piece := stream.read(_PIECE):
            self._bytes -= len(piece)
            self._values -= _values_in(piece)
            self._check(file)
            content += piece
        return content

    def _check(self, file: str, coming: int = 0) -> None:
        if coming > self._bytes:
            raise InputError(
                [f"{file}: the input is too large: more than {limits.BYTES >> 20} MiB. {_SMALLER}"]
            )
        if self._values < 0:
            raise InputError(
                [f"{file}: the input has too many values: more than {limits.VALUES:,}. {_SMALLER}"]
            )


def _values_in(piece: bytes) -> int:
    """Estimate the number of values: each has a line of its own, or follows a bracket, a comma or a dash."""
    marks = piece.translate(None, _NO_PUNCTUATION)
    return len(marks.replace(b",\n", b",").replace(b"{\n", b"{")) + piece.count(b"- ")


def _decoded(file: str, content: bytearray) -> str:
    """Return the text of a file, and empty ``content`` to free its memory. Raises :class:`InputError`."""
    encoding = json.detect_encoding(content)
    if encoding not in _ENCODINGS:
        raise InputError([f"{file}:1: {_OTHER_ENCODING}"])
    try:
        text = content.decode(encoding)
    except UnicodeDecodeError as error:
        line = error.object[: error.start].decode(error.encoding).count("\n") + 1
        raise InputError([f"{file}:{line}: {_OTHER_ENCODING}"]) from None
    content.clear()
    return _as_kubectl_splits(text)


def _as_kubectl_splits(text: str) -> str:
    """Return a text in which libyaml finds the documents that kubectl finds.

    kubectl cuts a file into documents before it parses them. So each can have a byte order mark, as in joined
    files, ``---#`` separates them too, and the last line always ends. libyaml alone would silently take the
    mark for a part of the next key.
    """
    if "\ufeff" in text:
        text = re.sub("(?m)^\ufeff+", "", text)
    text = text.replace("\n---#", "\n--- #")
    return text if text.endswith("\n") else text + "\n"
