"""The list of what users can rely on: `python -m tools.surface` adds what is new, and removes nothing.

A line is a kind and an item. A Python item is the path by which a user imports it, with its arguments; ``=``
marks an optional one. It is kept as long as every call with these arguments is accepted.
"""

from __future__ import annotations

import argparse
import ast
import importlib
import inspect
import json
import pkgutil
import re
import tomllib
import warnings
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parent.parent
LIST = ROOT / "tests/compatibility/surface.txt"
PACKAGES = ("kubernetes_cel", "sharing_affinity", "affinity_driver")
#: The modules whose exported names are public.
MODULES = (
    "kubernetes_cel",
    *(f"sharing_affinity.{name}" for name in ("allocator", "api", "engine", "kubeconfig", "nodes")),
    *(f"affinity_driver.{name}" for name in ("errors", "json_types", "kube", "profiles", "state.prepared")),
    *(f"affinity_driver.profiles.{name}" for name in ("base", "config")),
    "affinity_driver.testing",
)
#: Names of other modules that the manual uses.
DOCUMENTED = (
    "affinity_driver.hardware:MockDevices",
    "kubernetes_cel.declarations:Library",
    "kubernetes_cel.device:device_variable",
)


def offered() -> set[str]:
    """The items of this checkout."""
    from affinity_driver import cli
    from affinity_driver.deprecated import commands as deprecated
    from sharing_affinity.cli import make_parser
    from tools import reference

    found = {*in_files(ROOT), *commands(make_parser()[0], "sharing-affinity")}
    for parser in (cli.parser(), deprecated.parser()):
        found.update(commands(parser, "affinity-driver"))
    for name, kind, labels in re.findall(r"\| `(\w+)` \| (\w+) \|([^|]*)\|", "\n".join(reference.metrics())):
        found |= {f"metric {name} {kind}", *(f"label {name} {label}" for label in re.findall(r"\w+", labels))}
    for path in (*DOCUMENTED, *(f"{module}:{name}" for module in MODULES for name in exported(module))):
        found.update(python_items(path))
    return found


def commands(parser: argparse.ArgumentParser, name: str) -> Iterator[str]:
    yield f"command {name}"
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for word, below in action.choices.items():
                yield from commands(below, f"{name} {word}")
        elif "--help" not in action.option_strings:
            yield from (f"flag {name} {flag}" for flag in action.option_strings)
            flag = max(action.option_strings, key=len, default="ARGUMENT")
            yield from (f"choice {name} {flag}={choice}" for choice in action.choices or ())


def in_files(root: Path) -> Iterator[str]:
    """The items that project files, schemas and manifests declare."""
    project = tomllib.loads((root / "pyproject.toml").read_text())["project"]
    yield from (f"command {name}" for name in project["scripts"])
    yield from (f"extra {name}" for name in project["optional-dependencies"])
    yield from (f"make {name}" for name in re.findall(r"(?m)^([\w-]+):.*##", (root / "Makefile").read_text()))
    values = json.loads((root / "charts/sharing-affinity/values.schema.json").read_text())
    yield from _fields("helm ", values, values)
    for path in root.glob("docs/schemas/*.schema.json"):
        schema = json.loads(path.read_text())
        yield from _fields(f"json {path.name.partition('.')[0]} ", schema, schema)
    for path in root.glob("crds/sharingaffinity.dev_*.yaml"):
        spec = yaml.safe_load(path.read_text())["spec"]
        for version in spec["versions"]:
            schema = version["schema"]["openAPIV3Schema"]
            yield from _fields(f"crd {spec['names']['kind']} {version['name']} ", schema, schema)
    rules = (root / "manifests/monitoring/rules.yaml").read_text()
    yield from (f"alert {name}" for name in re.findall(r"- alert: (\w+)", rules))
    # tests/compatibility/test_routes.py requests the listed routes from the running programs.
    for program, folder in (("operator", "operator"), ("webhook", "webhook"), ("driver", "driver-nic")):
        text = "".join(path.read_text() for path in root.glob(f"manifests/{folder}/*.yaml"))
        probes = re.findall(r"httpGet:[\s{]*path: (/\w+)", text)
        yield from (f"route {program} GET {route}" for route in (*probes, "/metrics"))
    hooks = yaml.safe_load((root / "manifests/webhook/configuration.yaml").read_text())["webhooks"]
    yield from (f"route webhook POST {hook['clientConfig']['service']['path']}" for hook in hooks)


def _fields(path: str, schema: dict[str, Any], document: dict[str, Any]) -> Iterator[str]:
    if "$ref" in schema:
        _, section, name = schema["$ref"].split("/")
        yield from _fields(path, document[section][name], document)
    for key in ("oneOf", "anyOf", "allOf"):
        for choice in schema.get(key, ()):
            yield from _fields(path, choice, document)
    for key in ("items", "additionalProperties"):
        if isinstance(schema.get(key), dict):
            yield from _fields(f"{path}[]", schema[key], document)
    yield from (f"{path}={value}" for value in schema.get("enum", ()))
    for name, field in schema.get("properties", {}).items():
        yield f"{path}.{name}"
        yield from _fields(f"{path}.{name}", field, document)


def exported(name: str) -> list[str]:
    """The names in ``__all__``; without it, the classes, functions, aliases and ``import x as x``."""
    module = importlib.import_module(name)
    found = []
    for node in ast.parse(inspect.getsource(module)).body:
        match node:
            case ast.ImportFrom(names=aliases):
                found += [alias.name for alias in aliases if alias.asname == alias.name]
            case ast.ClassDef(name=word) | ast.FunctionDef(name=word) | ast.AnnAssign(ast.Name(word)):
                found.append(word)
    return getattr(module, "__all__", [word for word in found if not word.startswith("_")])


def python_items(path: str) -> Iterator[str]:
    """The items of ``module:name`` and of its members."""
    for member, value in _members(pkgutil.resolve_name(path)).items():
        arguments = _arguments(value)
        yield f"python {path}{member}" + ("" if arguments is None else f"({arguments})")


def _members(value: object) -> dict[str, Any]:
    """The value under "", and each public member of a class under ".name"."""
    found = {"": value}
    for base in inspect.getmro(value) if inspect.isclass(value) else ():
        if base.__module__.startswith(PACKAGES):
            names = {*vars(base), *inspect.get_annotations(base)}
            found |= {f".{name}": getattr(value, name, None) for name in names if not name.startswith("_")}
    return found


def _constructor(value: Any) -> Any:
    if not inspect.isclass(value):
        return value
    return value.__new__ if issubclass(value, tuple | str) else value.__init__


def _arguments(value: Any) -> str | None:
    function = _constructor(value)
    if not (inspect.isfunction(function) or inspect.ismethod(function)):
        return None
    if function.__module__ in ("enum", "typing"):  # their arguments depend on the version of Python
        return None
    signature = inspect.signature(function)
    bare = [
        p.replace(annotation=p.empty, default=p.empty if p.default is p.empty else None)
        for p in signature.parameters.values()
        if p.name not in ("self", "cls", "_cls")
    ]
    return str(inspect.Signature(bare))[1:-1].replace("=None", "=")


def accepts(now: str, released: str) -> bool:
    """Whether a function with the arguments ``now`` takes every call for the ``released`` ones."""
    new, old = (re.findall(r"[^, ]+", text) for text in (now, released))
    new_order, old_order = (re.findall(r"\w+", text.partition("*")[0]) for text in (now, released))
    return (
        new_order[: len(old_order)] == old_order
        and all(word == "*" or word in new or f"{word}=" in new for word in old)
        and all(word in old or word.endswith("=") or word.startswith("*") for word in new)
    )


def _is_served(item: str) -> bool:
    parts = re.fullmatch(r"python ([\w.]+:\w+)(\.\w+|)(?:\((.*)\))?", item)
    if parts is None:
        return False
    path, member, released = parts.groups()
    try:
        with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
            value = _members(pkgutil.resolve_name(path))[member]
    except (ImportError, AttributeError, KeyError):
        return False
    forms = (_arguments(value), getattr(_constructor(value), "released_arguments", None))
    return released is None or any(form is not None and accepts(form, released) for form in forms)


def gone(items: Iterable[str], now: set[str]) -> list[str]:
    """The items that are neither offered ``now`` nor forwarded."""
    return sorted(item for item in items if item not in now and not _is_served(item))


def listed() -> set[str]:
    return set(LIST.read_text().splitlines())


def main() -> None:
    new = offered() - listed()
    LIST.write_text("".join(f"{item}\n" for item in sorted(listed() | new)))
    print("\n".join(f"added: {item}" for item in sorted(new)) or "nothing is new")


if __name__ == "__main__":
    main()
