"""Reads objects from files, as kubectl would. Lists are unwrapped. Errors name file and line."""

import sys
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from sharing_affinity.api import BadObject
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.process.terminal import safe_message
from sharing_affinity.simulator.files import kustomize, naming, parsing, sources
from sharing_affinity.simulator.files.errors import InputError as InputError
from sharing_affinity.simulator.files.lines import Lines
from sharing_affinity.simulator.files.yaml_values import Parsed, Repeated, TextError

type Warn = Callable[[Iterable[str]], None]
NAMESPACED: Final = frozenset(
    {
        "Pod",
        "ResourceClaim",
        "ResourceClaimTemplate",
        "PersistentVolumeClaim",
        "Service",
        "PodDisruptionBudget",
        "ResourceQuota",
        "PodGroup",
        "CSIStorageCapacity",
        "Deployment",
        "ReplicaSet",
        "StatefulSet",
        "DaemonSet",
        "Job",
        "HorizontalPodAutoscaler",
    }
)
_RESOURCE_VERSIONS: Final = ("resource.k8s.io/v1", "resource.k8s.io/v1beta2")


@dataclass(frozen=True, slots=True)
class Document:
    """An object and its origin: the file, the document in it, and the path in that (for items of lists).

    An object of a cluster has no origin.
    """

    raw: JSON
    origin: tuple[Lines, Parsed] | None = None
    path: str = ""

    @property
    def file(self) -> str:
        return self.origin[0].file if self.origin else ""

    def locate(self, path: str = "") -> str:
        """``file:line`` of a JSON path in the object, or of the nearest known parent."""
        if self.origin is None:
            return "cluster"
        return f"{self.file}:{self.line(path)}"

    def line(self, path: str) -> int:
        """Return the line of a JSON path in the object, or of the nearest known parent. 0 without a file."""
        if self.origin is None:
            return 0
        lines, parsed = self.origin
        return lines.of(parsed, ".".join(filter(None, (self.path, path.lstrip("$.")))))

    def repeated_fields(self) -> list[tuple[int, str]]:
        """Return line and name of each field in the file's document that replaces an earlier one."""
        if self.origin is None:
            return []
        lines, parsed = self.origin
        return lines.repeated_fields(parsed)

    def spelling(self, path: str) -> str:
        """Return the scalar at a JSON path as the file has it. Empty if it is not known."""
        if self.origin is None:
            return ""
        return self.origin[0].spelling(self.origin[1], f"{self.path}.{path}".lstrip("."))

    @property
    def is_dumped(self) -> bool:
        """Whether the object comes from a cluster, which has given it a UID."""
        return isinstance(metadata := self.raw.get("metadata"), dict) and bool(metadata.get("uid"))

    @property
    def title(self) -> str:
        """Kind, namespace and name."""
        metadata = self.raw.get("metadata")
        parts = [metadata.get("namespace"), metadata.get("name")] if isinstance(metadata, dict) else []
        name = "/".join(part for part in parts if part and isinstance(part, str))
        return f"{self.raw['kind']} {name}".strip()

    def describe(self, path: str, problem: str) -> str:
        """A message with file, line, object and field."""
        return ": ".join(filter(None, (self.locate(path), self.title, path, problem)))


def warn(lines: Iterable[str]) -> None:
    """Print warnings on standard error."""
    for line in lines:
        print(f"warning: {safe_message(line)}", file=sys.stderr)


def read(files: Iterable[str], recursive: bool = False, say: Warn = warn) -> list[Document]:
    """Read all objects of files, directories and patterns, with lists unwrapped. ``-`` is standard input.

    Raises :class:`InputError`.
    """
    arguments = list(files)
    paths = [Path(argument) for argument in arguments if not isinstance(argument, kustomize.Rendered)]
    if recursive and arguments and not paths:
        raise InputError(["-R applies only to the directories of -f; a kustomization lists its own files"])
    texts = sources.read(arguments, recursive)
    for folder in filter(Path.is_dir, paths):
        unread = (folder.rglob if recursive else folder.glob)(kustomize.BARE_NAME)
        say(f"{file}: {kustomize.left_out(file.name, str(file))}" for file in unread if file.is_file())
    return unwrapped(parse(texts, say), say)


def read_parameters(file: str, recursive: bool = False) -> tuple[list[Document], Any]:
    """Read a JSON or YAML file (``-`` is standard input). Returns its objects of the resource API, or if
    there are none, its one JSON value.

    Raises :class:`InputError`.
    """
    values = parse(sources.read([file], recursive))
    heads = [value.raw for value in values if isinstance(value.raw, dict)]
    if any(
        str(raw.get("apiVersion")).startswith("resource.k8s.io/") or raw.get("kind") == "List"
        for raw in heads
    ):
        return unwrapped(values), None
    values = [value for value in values if value.raw is not None] or values
    if len(values) != 1:
        raise InputError([f"{file}: has {len(values)} documents, not one"])
    return [], values[0].raw


def parse(texts: Iterable[sources.Source], say: Warn = warn) -> list[Document]:
    """Return the documents of the texts, which can be any JSON values. Raises :class:`InputError`."""
    values: list[Document] = []
    problems: list[str] = []
    repeated = Repeated()
    for source in texts:
        lines = Lines(source)
        try:
            for parsed in parsing.documents(source.text, repeated):
                values.append(Document(parsed.value, (lines, parsed)))
                if parsed.second_kind is not None:
                    where = lines.at(parsed.second_kind)
                    say([f"{where}: kind is set twice, and the later fields count; is --- missing above?"])
        except TextError as error:
            problems.append(f"{lines.at(error.offset)}: {error}")
    if problems:
        raise InputError(problems)
    return values


def unwrapped(values: Iterable[Document], say: Warn = warn) -> list[Document]:
    """Return the Kubernetes objects in documents and their lists. Raises :class:`InputError`."""
    documents: list[Document] = []
    problems: dict[str, str] = {}
    for value in values:
        if kind := kustomize.kind_of(value.raw, value.file):
            # At once, because the patches beside it often end the command.
            say([f"{value.locate()}: {kustomize.left_out(kind, value.file)}"])
            continue
        try:
            documents.extend(_objects(value))
        except InputError as error:
            problems.setdefault(value.file, str(error))
    if problems:
        raise InputError(problems.values())
    return _named(documents)


def _named(documents: list[Document]) -> list[Document]:
    """Give names to the objects that have only a ``generateName``."""
    taken: set[str] = set()
    counts: Counter[str] = Counter()
    for index, document in enumerate(documents):
        metadata = document.raw.get("metadata")
        prefix = (
            metadata.get("generateName") if isinstance(metadata, dict) and not metadata.get("name") else ""
        )
        if prefix and isinstance(prefix, str):
            counts[prefix] += 1
            taken.add(name := naming.generated(prefix, f"{prefix}/{counts[prefix]}", taken.__contains__))
            named = {**document.raw["metadata"], "name": name}
            documents[index] = replace(document, raw={**document.raw, "metadata": named})
    return documents


def _objects(document: Document) -> Iterator[Document]:
    content: Any = document.raw
    if content is None:
        return
    if not isinstance(content, dict):
        raise InputError([f"{document.locate()}: not a Kubernetes object"])
    kind, items = content.get("kind"), content.get("items")
    if not isinstance(kind, str) or not kind:
        raise InputError([f"{document.locate()}: kind is missing"])
    if not isinstance(items, list) and not (kind.endswith("List") and "items" in content):
        yield document
        return
    if not isinstance(items, list | None):
        raise InputError([f"{document.locate('items')}: {kind}: items is not a list"])
    for index, item in enumerate(items or ()):
        if isinstance(item, dict) and "kind" not in item and kind != "List":
            # The items of a typed list have no kind and version of their own.
            item = {"kind": kind.removesuffix("List"), "apiVersion": content.get("apiVersion"), **item}
        yield from _objects(replace(document, raw=item, path=f"{document.path}.items[{index}]".lstrip(".")))


def version_problem(document: Document) -> str:
    """Name a version of resource.k8s.io that has other fields than v1. Empty if there is no problem."""
    version = str(document.raw.get("apiVersion"))
    if not version.startswith("resource.k8s.io/") or version in _RESOURCE_VERSIONS:
        return ""
    return (
        ""
        if document.raw["kind"] == "DeviceTaintRule"
        else f"{version} is not supported; use resource.k8s.io/v1"
    )


def check_version(document: Document) -> None:
    """Raise :class:`InputError` for a `version_problem`."""
    if problem := version_problem(document):
        raise InputError([f"{document.locate('apiVersion')}: {problem}"])


def located(document: Document, build: Callable[[Any], Any]) -> Any:
    """Parse an object. Raises :class:`InputError` with the line of the problem."""
    try:
        return build(document.raw)
    except BadObject as error:
        raise InputError([f"{document.locate(error.path)}: {error}"]) from None
