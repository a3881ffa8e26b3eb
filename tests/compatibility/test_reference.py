"""Each name in the reference pages of the last release still exists.

`tests/unit/docs` holds today's pages against the code. That alone would accept a loss, as soon as somebody
generates the pages again.
"""

import re

import pytest

from affinity_driver import cli as driver_cli
from sharing_affinity.cli import make_parser
from tools import reference

#: The pages with tables, and how many columns of each have names. The others have defaults and descriptions.
NAME_COLUMNS = {"custom-resources.md": 2, "helm-values.md": 1, "metrics.md": 3, "checks.md": 1}
#: What is gone on purpose. The changelog has to name it.
REMOVED = {"Checks: UnsafeScaleDown"}
CODE = re.compile(r"`([^`]+)`")
FLAG = re.compile(r"`(--?[A-Za-z][\w-]*)`")
LIST_OF_FLAGS = re.compile(r"(?:^\[Shared flags\]\S*|Defaults are in brackets:|Flags:) (.*)")


def sections(page):
    """Return the lines below each heading."""
    found = {}
    for part in re.split(r"(?m)^#+ ", page)[1:]:
        heading, *lines = part.splitlines()
        found[heading] = lines
    return found


def cells(row):
    return [cell.strip() for cell in re.split(r"(?<!\\)\|", row)[1:-1]]


def names(page, columns):
    """Find the names on a page. A label or an allowed value stands after the name that it belongs to."""
    found = set()
    for heading, lines in sections(page).items():
        for line in lines:
            if line.startswith("| `"):
                name, *parts = CODE.findall(" ".join(cells(line)[:columns]))
                found.add(f"{heading}: {name}")
                found.update(f"{heading}: {name} {part}" for part in parts)
            elif line.startswith("`status` also has"):
                found.update(f"{heading}: status.{name}" for name in CODE.findall(line)[1:])
            elif line.startswith(("Short name:", "These values have")):
                found.update(f"{heading}: {name}" for name in CODE.findall(line))
    return found


def shared_flags(lines):
    """Return the flags that an entry such as "the cluster flags" or "`--output`" stands for."""
    found, title = {}, ""
    for row in filter(lambda line: line.startswith("|"), lines):
        first = cells(row)[0]
        if first.endswith(" flag"):
            title = f"the {first}s"
        elif flags := FLAG.findall(first):
            found.setdefault(title, []).extend(flags)
            found[f"`{flags[-1]}`"] = flags
    return found


def documented_commands(page):
    """Find each command on the page, alone and with each of its flags."""
    by_heading = sections(page)
    shared = shared_flags(by_heading["sharing-affinity"])
    found = set()
    for command, lines in by_heading.items():
        if not command.startswith(("sharing-affinity ", "affinity-driver ")):
            continue
        flags = []
        for line in lines:
            if line.startswith("| `"):
                flags += FLAG.findall(cells(line)[0])
            elif line.startswith("[Shared flags]"):
                for entry in line.partition(": ")[2].rstrip(".").split(", "):
                    flags += shared[entry]
            elif listed := LIST_OF_FLAGS.search(line):
                flags += FLAG.findall(listed[1])
        found.add(command)
        found.update(f"{command} {flag}" for flag in flags)
    return found


def accepted_commands(parser):
    """Find each command below a parser, alone and with each of its flags."""
    found = {parser.prog, *(f"{parser.prog} {flag}" for flag in parser._option_string_actions)}
    for below in reference._commands_of(parser).values():
        found |= accepted_commands(below)
    return found


def test_no_command_or_flag_of_the_last_release_is_gone(last_release):
    documented = documented_commands((last_release / "docs/reference/commands.md").read_text())
    assert documented >= {
        "sharing-affinity locks -L",
        "sharing-affinity locks -o",
        "sharing-affinity explain --as-uid",
        "sharing-affinity extractors apply --force",
        "sharing-affinity run --no-leader-elect",
        "affinity-driver slices --device-class",
    }
    accepted = accepted_commands(make_parser()[0]) | accepted_commands(driver_cli.parser())
    assert sorted(documented - accepted) == []


@pytest.mark.parametrize(
    ("page", "example"),
    [
        ("custom-resources.md", "SharingAffinityDriver: spec.allocationPolicy Spread"),
        ("custom-resources.md", "SharingAffinityPool: status.counts.clean"),
        ("helm-values.md", "Helm values: webhook.logLevel"),
        ("metrics.md", "Example drivers: affinity_driver_claims_total outcome"),
        ("checks.md", "Checks: UnusedLabel"),
    ],
)
def test_no_field_value_metric_or_check_of_the_last_release_is_gone(last_release, page, example):
    documented = names((last_release / "docs/reference" / page).read_text(), NAME_COLUMNS[page])
    assert example in documented
    assert sorted(documented - REMOVED - names(reference.pages()[page], NAME_COLUMNS[page])) == []


@pytest.mark.parametrize("name", sorted(REMOVED))
def test_the_changelog_names_what_is_removed(name):
    assert f"`{name.partition(': ')[2]}`" in (reference.ROOT / "CHANGELOG.md").read_text()


def test_no_alert_of_the_last_release_is_gone(last_release):
    def alerts(tree):
        return set(re.findall(r"- alert: (\w+)", (tree / "manifests/monitoring/rules.yaml").read_text()))

    assert "SharingAffinityNoLeader" in alerts(last_release)
    assert sorted(alerts(last_release) - alerts(reference.ROOT)) == []
