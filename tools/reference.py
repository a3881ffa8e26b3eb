"""The reference pages of the documentation, made from the code: `python -m tools.reference` writes them.

Custom resources come from their schemas, commands from the parsers, Helm values from the comments in
values.yaml, and metrics from the registries of the processes. A test fails when a page is out of date.
"""

from __future__ import annotations

import argparse
import re
import sys
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import yaml
from prometheus_client import CollectorRegistry
from prometheus_client.metrics import MetricWrapperBase

from affinity_driver import cli as driver_cli
from affinity_driver.metrics import Metrics as DriverMetrics
from sharing_affinity.cli import make_parser
from sharing_affinity.cli._help import GROUPS
from sharing_affinity.runtime.reporting.metrics import Metrics
from sharing_affinity.webhook.metrics import Metrics as WebhookMetrics

ROOT = Path(__file__).resolve().parent.parent
FOLDER = ROOT / "docs/reference"
#: Objects of Kubernetes' own types, which its documentation describes.
KNOWN = frozenset({"conditions", "metadata", "nodeSelector", "apiVersion", "kind"})
CLUSTER_FLAGS = frozenset({"--kubeconfig", "--context", "--as", "--as-group", "--as-uid"})
#: A flag with its value, and its meaning.
Row = tuple[str, str]


def pages() -> dict[str, str]:
    """The text of each page by its file name."""
    made = {
        "custom-resources.md": custom_resources(),
        "commands.md": commands(),
        "helm-values.md": helm_values((ROOT / "charts/sharing-affinity/values.yaml").read_text()),
        "metrics.md": metrics(),
    }
    return {name: "\n".join(lines) + "\n" for name, lines in made.items()}


def custom_resources() -> Iterator[str]:
    yield from ("# Custom resources", "", "All objects have the API version `sharingaffinity.dev/v1alpha1`.")
    for path in sorted((ROOT / "crds").glob("sharingaffinity.dev_*.yaml")):
        spec = yaml.safe_load(path.read_text())["spec"]
        schema = spec["versions"][0]["schema"]["openAPIV3Schema"]
        names = ", ".join(f"`{name}`" for name in spec["names"]["shortNames"])
        yield from ("", f"## {spec['names']['kind']}", "", _line(schema["description"]), "")
        yield from (f"Short name: {names}.", "")
        yield from _table(("field", "type", "description"), _fields(schema, ""))


def _fields(schema: dict[str, Any], path: str) -> Iterator[tuple[str, str, str]]:
    for name, field in schema.get("properties", {}).items():
        if name in KNOWN and not path:
            continue
        required = name in schema.get("required", [])
        items = field.get("items", field)
        kind = f"list of {items['type']}s" if "items" in field else field["type"]
        if "enum" in field:
            kind = ", ".join(f"`{value}`".replace("True", "true") for value in field["enum"])
        where = f"{path}{name}"
        description = _line(field.get("description", ""))
        if path or description:
            yield f"`{where}`", kind + (", required" if required else ""), description
        if name not in KNOWN:
            yield from _fields(items, f"{where}[]." if "items" in field else f"{where}.")


def commands() -> Iterator[str]:
    yield from ("# Commands", "", "Durations are written like `90s`, `5m` or `1d`. Exit codes:", "")
    codes = (
        ("0", "success"),
        ("1", "a problem was found"),
        ("2", "wrong input"),
        ("3", "no access to the cluster"),
    )
    yield from _table(("code", "meaning"), codes)
    yield from ("", "For the output of `-o json`, see the [JSON schemas](../tasks/upgrade.md#json-output).")
    program: Any = make_parser()[0]
    yield from ("", "For examples, run `sharing-affinity help COMMAND`.")
    shared = _shared(program)
    yield from _program(program, shared)
    for title, names in GROUPS.items():
        yield from ("", f"## {title.capitalize()}", "")
        yield from (f"* [`{name}`](#{program.prog}-{name}) - {program.summaries[name]}" for name in names)
        for name in names:
            yield from _command(_commands_of(program)[name], f"{program.prog} {name}", 3, shared)
    driver = driver_cli.parser()
    shared = _shared(driver)
    yield from _program(driver, shared)
    for name, below in _commands_of(driver).items():
        yield from _command(below, f"{driver.prog} {name}", 3, shared)


def _shared(program: argparse.ArgumentParser) -> dict[Row, str]:
    """The rows that several commands have, with their flags. A flag has only its most common meaning here."""
    counts = Counter(_flags_below(program))
    usual = {flag: row for (flag, row), count in reversed(counts.most_common()) if count > 1}
    return {row: flag for flag, row in sorted(usual.items())}


def _flags_below(parser: argparse.ArgumentParser) -> Iterator[tuple[str, Row]]:
    for below in _commands_of(parser).values():
        for action in below._actions:
            if action.option_strings:
                yield from (
                    (max(action.option_strings, key=len), row) for row in _options([action], below.prog)
                )
        yield from _flags_below(below)


def _program(parser: argparse.ArgumentParser, shared: Mapping[Row, str]) -> Iterator[str]:
    yield from ("", f"## {parser.prog}", "", f"{parser.description} `--version` shows the version.", "")
    yield from ("Several commands share these flags. Each command below names those that it has.", "")
    rows = list(shared)
    if CLUSTER_FLAGS.issubset(shared.values()):
        yield from (*_table(("cluster flag", "meaning"), (r for r in rows if shared[r] in CLUSTER_FLAGS)), "")
        rows = [row for row in rows if shared[row] not in CLUSTER_FLAGS]
    yield from _table(("shared flag", "meaning"), rows)


def _command(
    parser: argparse.ArgumentParser, name: str, level: int, shared: Mapping[Row, str]
) -> Iterator[str]:
    """The parts of a command in the order of its help, without the examples."""
    yield from ("", f"{'#' * level} {name}")
    for text in (parser.description or "", *(parser.epilog or "").split("\n\n")):
        if text and not text.startswith("examples:"):
            yield from ("", _line(text))
    arguments, options, *groups = parser._action_groups
    tables = {"option": [*arguments._group_actions, *options._group_actions]}
    tables |= {str(group.title): group._group_actions for group in groups}
    for title, actions in tables.items():
        if rows := [row for row in _options(actions, name) if row not in shared]:
            yield from ("", *_table((title, "meaning"), rows))
    if flags := {shared[row] for row in _options(parser._actions, name) if row in shared}:
        cluster = ["the cluster flags"] if flags >= CLUSTER_FLAGS else []
        others = (f"`{flag}`" for flag in sorted(flags - CLUSTER_FLAGS if cluster else flags))
        yield from ("", f"[Shared flags](#{name.partition(' ')[0]}): {', '.join((*cluster, *others))}.")
    for word, below in _commands_of(parser).items():
        yield from _command(below, f"{name} {word}", level + 1, shared)


def _commands_of(parser: argparse.ArgumentParser) -> dict[str, argparse.ArgumentParser]:
    return next((a.choices for a in parser._actions if isinstance(a, argparse._SubParsersAction)), {})


def _options(actions: Iterable[argparse.Action], command: str) -> Iterator[tuple[str, str]]:
    formatter = argparse.HelpFormatter(command)
    for action in actions:
        if action.nargs == argparse.PARSER or action.help == argparse.SUPPRESS or action.dest == "help":
            continue
        words = ", ".join(f"`{option}`" for option in action.option_strings)
        value = "" if action.nargs == 0 else formatter._format_args(action, _placeholder(action))
        shown = f"{words} `{value}`" if words and value else words or f"`{value}`"
        yield shown, formatter._expand_help(action) if action.help else ""


def _placeholder(action: argparse.Action) -> str:
    if action.choices is not None and action.metavar is None:
        return "|".join(map(str, action.choices))
    return str(action.metavar or action.dest.upper())


def helm_values(text: str) -> Iterator[str]:
    """Each value with the comment above it; a comment above a group stands above its table."""
    yield from ("# Helm values", "", "Names that do not exist are refused.", "")
    rows, comment = [], list[str]()
    parents: list[str] = []
    for line in text.splitlines():
        found = re.match(r"( *)(\w+):(?: (.+))?$", line)
        if line.lstrip().startswith("#"):
            comment.append(line.strip("# "))
        elif found:
            parents[len(found[1]) // 2 :] = [found[2]]
            if found[3] or comment:
                rows.append(
                    (f"`{'.'.join(parents)}`", f"`{found[3]}`" if found[3] else "", " ".join(comment))
                )
            comment = []
        else:
            comment = []
    yield from _table(("value", "default", "meaning"), rows)


def metrics() -> Iterator[str]:
    yield from (
        "# Metrics",
        "",
        "All processes also have the usual metrics `process_*`, such as memory and CPU time.",
    )
    webhook = CollectorRegistry()
    WebhookMetrics(webhook)
    for title, registry in (
        ("Operator", Metrics().registry),
        ("Webhook", webhook),
        ("Example drivers", DriverMetrics("nic.sharingaffinity.dev", ["subnet"]).registry),
    ):
        yield from ("", f"## {title}", "")
        yield from _table(("metric", "type", "labels", "meaning"), _metrics(registry))


def _metrics(registry: CollectorRegistry) -> Iterator[tuple[str, str, str, str]]:
    for collector in list(registry._collector_to_names):
        if not isinstance(collector, MetricWrapperBase):
            continue
        (family,) = collector.describe()
        suffix = "_total" if family.type == "counter" else ""
        labels = ", ".join(f"`{label}`" for label in collector._labelnames)
        yield f"`{family.name}{suffix}`", family.type, labels, family.documentation


def _table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> Iterator[str]:
    yield f"| {' | '.join(head)} |"
    yield f"| {' | '.join('---' for _ in head)} |"
    for row in rows:
        yield f"| {' | '.join(_line(cell).replace('|', chr(92) + '|') for cell in row)} |"


def _line(text: str) -> str:
    return " ".join(text.split())


def outdated() -> list[str]:
    """The pages that differ from the code."""
    return [name for name, text in pages().items() if not _is(FOLDER / name, text)]


def _is(path: Path, text: str) -> bool:
    return path.exists() and path.read_text() == text


def main() -> int:
    FOLDER.mkdir(exist_ok=True)
    for name, text in pages().items():
        (FOLDER / name).write_text(text)
    return 0


if __name__ == "__main__":
    sys.exit(main())
