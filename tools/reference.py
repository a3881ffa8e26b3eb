"""The reference pages of the documentation, made from the code: `python -m tools.reference` writes them.

Custom resources come from their schemas, commands from the parsers, Helm values from the comments in
values.yaml, and metrics from the registries of the processes. A test fails when a page is out of date.

The pages name every command, flag, field, value and metric. They explain each thing once, and leave those
that few readers need to `--help` and `kubectl explain`.
"""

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
from sharing_affinity.checks import catalog
from sharing_affinity.checks.snapshot import LIVE, OPERATOR_LACKS
from sharing_affinity.cli import make_parser
from sharing_affinity.cli._flags._help import GROUPS
from sharing_affinity.runtime.app.webhook.app import Metrics as WebhookMetrics
from sharing_affinity.runtime.reporting.metrics import Metrics

ROOT = Path(__file__).resolve().parent.parent
FOLDER = ROOT / "docs/reference"
#: Objects of Kubernetes' own types, which its documentation describes.
KNOWN = frozenset({"conditions", "metadata", "nodeSelector", "tolerations", "apiVersion", "kind"})
#: The fields of a status that have a limit, or that a reader acts on. The others are only named.
DESCRIBED_STATUS = frozenset(
    f"status.{name}"
    for name in (
        "conditions",
        "devices",
        "devices[].holders",
        "devices[].lock",
        "keyHistory",
        "lastHeartbeatTime",
        "pausedUntil",
    )
)
#: Sets of flags that commands have as a whole.
FLAG_SETS = {
    "cluster": frozenset({"--kubeconfig", "--context", "--as", "--as-group", "--as-uid"}),
    "operator": frozenset(
        {
            "--clean-reserve",
            "--closed-share",
            "--extractor-errors",
            "--feature-gates",
            "--lock-preemption",
            "--packing",
            "--move-pods",
            "--repack",
            "--repack-moves",
            "--rule-fences",
            "--scheduler-names",
            "--scoring-strategy",
            "--spread-devices",
        }
    ),
}
#: Commands that the manifests set up, or that authors of extractors use. Their flags have only their default.
SELDOM_RUN = frozenset(
    f"sharing-affinity {name}" for name in ("eval", "extractors apply", "lint", "verify", "webhook")
)
#: The same for groups of flags, each with its name on the page.
SELDOM_SET = {
    "leader election": "leader election",
    "API server": "API server",
    "decisions": "timer",
    "preemption of locks": "timer",
    "node groups": "node group",
}
#: Kinds, fields, Helm values and commands that another page explains: how many sentences stand here, and that
#: page.
EXPLAINED = {
    "SharingAffinityDriver": (1, "tasks/drivers.md"),
    "SharingAffinityNodeGroup": (1, "tasks/autoscaling.md"),
    "SharingAffinitySlice": (1, "reference/driver-contract.md#what-to-publish"),
    "operator.extractorErrors": (1, "tasks/configure.md#when-an-extractor-fails"),
    "operator.lockPreemption": (1, "tasks/preemption.md#choose-a-mode"),
    "spec.acceptedValues": (1, "tasks/lock-limits.md#accept-only-some-values"),
    "spec.allocationPolicy": (2, "tasks/idle-gpus.md"),
    "spec.configPrecedence": (1, "tasks/cel.md#defaults-and-several-configurations"),
    "spec.consolidate": (1, "tasks/autoscaling.md#remove-little-used-nodes"),
    "spec.keepsSetting": (1, "tasks/warm-devices.md"),
    "spec.lockLimits": (1, "tasks/lock-limits.md"),
    "spec.shareWithin": (1, "tasks/similar-pods.md#keep-namespaces-apart"),
    "spec.sharingAffinity[].default": (1, "tasks/cel.md#defaults-and-several-configurations"),
    "spec.sharingAffinity[].expression": (2, "tasks/cel.md#try-an-expression"),
    "spec.sharingAffinity[].field": (1, "tasks/cel.md#fields"),
    "spec.sharingAffinity[].podLabel": (1, "tasks/similar-pods.md#pod-labels"),
    "spec.sharingAffinity[].preferred": (1, "tasks/cel.md#preferred-keys"),
    "sharing-affinity cleanup": (3, "tasks/uninstall.md"),
    "sharing-affinity cordon": (1, "tasks/drain.md#keep-new-pods-away"),
    "sharing-affinity doctor": (1, "troubleshooting.md#check-the-installation"),
    "sharing-affinity drain": (1, "tasks/drain.md"),
    "sharing-affinity explain": (2, "troubleshooting.md#a-pod-stays-pending"),
    "sharing-affinity locks": (1, "tasks/your-cluster.md#look-at-the-cluster"),
    "sharing-affinity rebalance": (1, "tasks/rebalance.md"),
    "sharing-affinity verify": (2, "tasks/drivers.md#test-it-with-pods"),
}
#: Parts of help texts that the top of the page says once for all commands.
SAID_ONCE = re.compile(
    r" Durations are written like [^;]*; a plain number is in seconds\."
    r"| (?:In a cluster|With --cluster), the flags that imitate the operator default to its settings\."
    r"|^Exit code: 0 if nothing is wrong, 1 if something is\.$"
    r"|[,;] 2 for bad input(?:, 3 without access to the cluster)?"
    r"| \(YAML or JSON files, or directories; - for standard input; repeatable\)"
)
#: Flags with nearly the same meaning in each command. `--help` has the differences.
USUAL = {
    "--driver": ("`--driver` `NAME`", "the DRA driver"),
    "-n": ("`-n`, `--namespace` `NAMESPACE`", "the namespace; `--help` has its use and default"),
    "-A": ("`-A`, `--all-namespaces`", "read all namespaces"),
    "-o": ("`-o`, `--output` `FORM`", "form of the output, such as json or wide; `--help` lists the forms"),
}
CHECKS_NOTES = """
* **cluster:** `doctor`, and `preflight -f` for the drivers in its files, as they would be after the change.
* **commands:** these two, `lint` and `simulate`.
* **all:** also the condition `ChecksPassed` of a SharingAffinityDriver.
  It sees workloads only by their pods, within a minute, and later in a large cluster.

A custom workload with claims in the files turns off `UnusedLabel`, `SimilarLabel` and `UninheritedLabel`.

With `--strict`, a warning fails `lint`, `preflight` and `doctor`.
With `-o json`, a finding has `code`, `severity`, `found`, `remedy`, and its `object` if there is one.
`lint` and `simulate` list them under `warnings`.

Other findings have their topic as the code: `Manifest` for a single object or file,
`Workloads` for pods that would wait, `Keys` for a change that removes one,
and `Policies` or `PodWebhook` for those parts of the installation."""
#: Operands that explain themselves.
DEVICE = "device POOL/DEVICE"
#: A flag with its value, and its meaning.
Row = tuple[str, str]


def pages() -> dict[str, str]:
    """The text of each page by its file name."""
    made = {
        "custom-resources.md": custom_resources(),
        "commands.md": commands(),
        "helm-values.md": helm_values((ROOT / "charts/sharing-affinity/values.yaml").read_text()),
        "metrics.md": metrics(),
        "checks.md": checks(),
    }
    return {name: "\n".join(lines) + "\n" for name, lines in made.items()}


def checks() -> Iterator[str]:
    yield from ("# Checks", "", "Each mistake has a code, which is the same wherever it is reported:", "")
    yield from ("| code | meaning | reported by |", "| --- | --- | --- |")
    for check in (one for one in catalog.CHECKS if one.code):
        who = "all" if OPERATOR_LACKS.isdisjoint(check.needs) else "commands"
        yield f"| `{check.code}` | {check.meaning} | {'cluster' if LIVE in check.needs else who} |"
    yield CHECKS_NOTES


def custom_resources() -> Iterator[str]:
    yield from ("# Custom resources", "", "All objects have the API version `sharingaffinity.dev/v1alpha1`.")
    yield "`kubectl explain` describes every field, as in `kubectl explain sap.status.counts`."
    first: dict[tuple[str, str], str] = {}
    for path in sorted((ROOT / "crds").glob("sharingaffinity.dev_*.yaml")):
        spec = yaml.safe_load(path.read_text())["spec"]
        schema, kind = spec["versions"][0]["schema"]["openAPIV3Schema"], spec["names"]["kind"]
        names = ", ".join(f"`{name}`" for name in spec["names"]["shortNames"])
        summary = _summary(kind, _line(schema["description"]))
        yield from ("", f"## {kind}", "", summary, "", f"Short name: {names}.", "")
        rows, named = [], []
        for field, form, description in _fields(schema, ""):
            if field.startswith("status.") and field not in DESCRIBED_STATUS:
                named.append(f"`{field.removeprefix('status.')}`")
            elif field != "status":
                # The descriptions of one field in two kinds differ in what they call their object.
                owner = first.setdefault((field, description.replace("this slice", "this object")), kind)
                text = _summary(field, description) if owner == kind else f"As in {owner}."
                rows.append((f"`{field}`", form, text))
        yield from _table(("field", "type", "description"), rows)
        yield from ("", f"`status` also has {', '.join(named)}.")


def _summary(name: str, description: str) -> str:
    """Shorten a description to its beginning and a link, if another page has the rest."""
    if name not in EXPLAINED:
        return description
    count, page = EXPLAINED[name]
    return " ".join((*re.split(r"(?<=\.)\s+", description)[:count], f"[Details](../{page})."))


def _fields(schema: dict[str, Any], path: str) -> Iterator[tuple[str, str, str]]:
    for name, field in schema.get("properties", {}).items():
        if name in KNOWN and not path:
            continue
        required = name in schema.get("required", [])
        items = field.get("items", field)
        kind = "integer or string" if items.get("x-kubernetes-int-or-string") else items["type"]
        if "items" in field:
            kind = f"list of {kind}s"
        if "enum" in field:
            kind = ", ".join(f"`{value}`".replace("True", "true") for value in field["enum"])
        where = f"{path}{name}"
        description = _line(field.get("description", ""))
        if path or description:
            yield where, kind + (", required" if required else ""), description
        if name not in KNOWN:
            yield from _fields(items, f"{where}[]." if "items" in field else f"{where}.")


def commands() -> Iterator[str]:
    yield from ("# Commands", "", "For examples, run `sharing-affinity help COMMAND`.", "")
    yield "* Durations are written like `90s`, `5m` or `1d`. For `run` and `webhook`, a number is in seconds."
    yield "* `-f FILE [FILE ...]` reads YAML or JSON files, directories, or `-` for standard input."
    yield from ("  It can be repeated.", "* In `POOL/DEVICE`, the name of the pool may have slashes.")
    yield from ("* The output of `-o json` has [schemas](../tasks/upgrade.md#json-output).", "")
    codes = (
        ("0", "success"),
        ("1", "a problem was found"),
        ("2", "wrong input"),
        ("3", "no access to the cluster"),
    )
    yield from _table(("exit code", "meaning"), codes)
    program: Any = make_parser()[0]
    shared = _shared(program)
    yield from _program(program)
    yield from _shared_tables(shared)
    for title, names in GROUPS.items():
        yield from ("", f"## {title.capitalize()}")
        for name in names:
            yield from _command(_commands_of(program)[name], f"{program.prog} {name}", 3, shared)
    driver = driver_cli.parser()
    yield from _program(driver)
    yield f"`{driver.prog} COMMAND --help` explains the flags."
    (choice,) = (action for action in driver._actions if isinstance(action, argparse._SubParsersAction))
    for command in choice._choices_actions:
        flags = ", ".join(map(_long_flags, filter(_is_shown, choice.choices[command.dest]._actions)))
        summary = str(command.help)
        yield from ("", f"### {driver.prog} {command.dest}", "")
        yield f"{summary[0].upper()}{summary[1:]}. Flags: {flags}."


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


def _program(parser: argparse.ArgumentParser) -> Iterator[str]:
    yield from ("", f"## {parser.prog}", "", f"{parser.description} `--version` shows the version.")


def _shared_tables(shared: Mapping[Row, str]) -> Iterator[str]:
    yield from ("", "Several commands share these flags. Each command below names those that it has.")
    yield "The operator flags are those of `run`. On a cluster, `explain`, `simulate` and `capacity` take"
    yield "their defaults from the installed operator."
    in_sets = frozenset[str]().union(*FLAG_SETS.values())
    for title, flags in (FLAG_SETS | {"shared": frozenset(shared.values()) - in_sets}).items():
        yield from ("", *_table((f"{title} flag", "meaning"), (r for r in shared if shared[r] in flags)))


def _command(
    parser: argparse.ArgumentParser, name: str, level: int, shared: Mapping[Row, str]
) -> Iterator[str]:
    """The parts of a command in the order of its help, without the examples."""
    yield from ("", f"{'#' * level} {name}")
    for text in (_summary(name, parser.description or ""), *(parser.epilog or "").split("\n\n")):
        if (text := SAID_ONCE.sub("", _line(text))) and not text.startswith("examples:"):
            yield from ("", text)
    arguments, options, *groups = parser._action_groups
    operands = arguments._group_actions
    if " ".join(map(_placeholder, operands)) == DEVICE:
        yield from ("", f"Usage: `{name} {DEVICE}`.")
        operands = []
    tables = {"option": [*operands, *options._group_actions]}
    for group in groups:
        title = SELDOM_SET.get(str(group.title), "option")
        tables.setdefault(title, []).extend(group._group_actions)
    for title, actions in tables.items():
        own = {a: row for a in actions for row in _options([a], name) if row not in shared}
        if own and (name in SELDOM_RUN or title != "option"):
            listed = ", ".join(
                _short_flags(a) + _long_flags(a, _default(meaning)) for a, (_, meaning) in own.items()
            )
            subject = "these flags" if title == "option" else f"the {title} flags"
            yield from ("", f"`--help` explains {subject}. Defaults are in brackets: {listed}.")
        elif own:
            yield from ("", *_table((title, "meaning"), own.values()))
    if flags := {shared[row] for row in _options(parser._actions, name) if row in shared}:
        whole = {title: members for title, members in FLAG_SETS.items() if flags >= members}
        others = sorted(flags.difference(*whole.values()))
        listed = ", ".join((*(f"the {title} flags" for title in whole), *(f"`{flag}`" for flag in others)))
        yield from ("", f"[Shared flags](#{name.partition(' ')[0]}): {listed}.")
    for word, below in _commands_of(parser).items():
        yield from _command(below, f"{name} {word}", level + 1, shared)


def _short_flags(action: argparse.Action) -> str:
    return "".join(f"`{option}` or " for option in action.option_strings if not option.startswith("--"))


def _long_flags(action: argparse.Action, default: str = "") -> str:
    first, *others = (f"`{option}`" for option in action.option_strings if option.startswith("--"))
    return ", ".join((first + default, *others))


def _default(meaning: str) -> str:
    found = re.search(r"\(default: (\S+)\)$", meaning)
    return f" ({found[1]})" if found else ""


def _is_shown(action: argparse.Action) -> bool:
    return action.nargs != argparse.PARSER and action.help != argparse.SUPPRESS and action.dest != "help"


def _commands_of(parser: argparse.ArgumentParser) -> dict[str, argparse.ArgumentParser]:
    return next((a.choices for a in parser._actions if isinstance(a, argparse._SubParsersAction)), {})


def _options(actions: Iterable[argparse.Action], command: str) -> Iterator[tuple[str, str]]:
    formatter = argparse.HelpFormatter(command)
    for action in filter(_is_shown, actions):
        if action.option_strings and action.option_strings[0] in USUAL:
            yield USUAL[action.option_strings[0]]
            continue
        words = ", ".join(f"`{option}`" for option in action.option_strings)
        value = "" if action.nargs == 0 else formatter._format_args(action, _placeholder(action))
        shown = f"{words} `{value}`" if words and value else words or f"`{value}`"
        yield shown, SAID_ONCE.sub("", formatter._expand_help(action)) if action.help else ""


def _placeholder(action: argparse.Action) -> str:
    if action.choices is not None and action.metavar is None:
        return "|".join(map(str, action.choices))
    return str(action.metavar or action.dest.upper())


def helm_values(text: str) -> Iterator[str]:
    """Each value with the comment above it. The first value of a group also gets the group's comment."""
    yield from ("# Helm values", "", "Names that do not exist are refused.", "")
    rows, comment = [], list[str]()
    parents: list[str] = []
    for line in text.splitlines():
        found = re.match(r"( *)(\w+):(?: (.+))?$", line)
        if line.lstrip().startswith("#"):
            comment.append(line.strip("# "))
        elif found:
            parents[len(found[1]) // 2 :] = [found[2]]
            if found[3]:
                value = ".".join(parents)
                rows.append((f"`{value}`", f"`{found[3]}`", _summary(value, " ".join(comment))))
                comment = []
        else:
            comment = []
    as_operator = {
        (name.replace("`operator.", "`webhook."), *rest) for name, *rest in rows if "`operator." in name
    }
    twins = [row for row in rows if row in as_operator]
    yield from _table(("value", "default", "meaning"), (row for row in rows if row not in twins))
    names = ", ".join(name for name, _, _ in twins)
    yield from ("", f"These values have the same default and meaning as for the operator: {names}.")


def metrics() -> Iterator[str]:
    yield from (
        "# Metrics",
        "",
        "All processes also have the usual metrics `process_*`, such as memory and CPU time.",
        "Metrics with the label `claim_namespace` [need a token](../tasks/monitoring.md#use-by-namespace).",
    )
    operator, webhook = Metrics(), CollectorRegistry()
    WebhookMetrics(webhook)
    for title, *registries in (
        ("Operator", operator.registry, operator.namespace_registry),
        ("Webhook", webhook),
        ("Example drivers", DriverMetrics("nic.sharingaffinity.dev", ["subnet"]).registry),
    ):
        yield from ("", f"## {title}", "")
        rows = (row for registry in registries for row in _metrics(registry))
        yield from _table(("metric", "type", "labels", "meaning"), rows)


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
