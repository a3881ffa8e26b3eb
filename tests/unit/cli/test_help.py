"""The help leads a new user to the right command, and shows its examples before its flags."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from sharing_affinity.cli import make_parser, subcommands
from sharing_affinity.cli._flags import _help

COMMANDS = [name for name, _ in subcommands()]
ACTIONS = ("plan", "apply", "hold", "status", "expand")
IMITATING = "flags that imitate the operator"


@pytest.fixture(autouse=True)
def terminal(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")


def sections(text):
    """The lines below each title."""
    return {title: body.splitlines() for title, body in re.findall(r"(?m)^(\w[\w ]*):\n((?:  .*\n)+)", text)}


def flags(lines):
    return {
        flag
        for line in lines
        if line.startswith("  -")
        for flag in re.findall(r"^  (?:-\w.*?, )?(--[\w-]+)", line)
    }


def test_each_command_has_one_line_in_one_group(cli):
    groups = sections(cli.run("--help")[1])
    assert "completion" in "".join(groups.pop("examples"))
    names = [[line.split()[0] for line in lines] for lines in groups.values()]
    assert sorted(name for group in names for name in group) == COMMANDS
    assert (names[0][0], names[-1]) == ("explain", ["run", "webhook"])
    assert ["lint", "eval", "preflight", "doctor", "verify"] in names


def test_the_reference_has_the_groups_of_the_help(cli):
    page = (Path(__file__).parents[3] / "docs/reference/commands.md").read_text()
    expected = []
    for title, lines in list(sections(cli.run("--help")[1]).items())[:-1]:
        expected += [title.capitalize(), *(f"sharing-affinity {line.split()[0]}" for line in lines)]
    assert re.findall(r"(?m)^###? (.*)", page)[1 : len(expected) + 1] == expected


@pytest.mark.parametrize("command", [*COMMANDS, *(f"extractors {action}" for action in ACTIONS)])
def test_examples_come_before_all_flags(cli, command):
    text = cli.run(*command.split(), "--help")[1]
    assert f"sharing-affinity {command}" in sections(text)["examples"][0]
    assert next(iter(sections(text))) == "examples"
    assert text.splitlines()[1] == ""


@pytest.mark.parametrize(
    "usage",
    [
        "locks [options]",
        "explain [KIND [NAME] ...] [options]",
        "drain KIND NAME [options]",
        "verify --driver NAME [options]",
        "eval (-e CEL | -f FILE | --stdin) [options]",
        "extractors status --driver NAME [options]",
    ],
)
def test_the_usage_names_only_operands_and_required_flags(cli, usage):
    command = re.match(r"[a-z]+( status)?", usage)[0]
    assert cli.run(*command.split(), "--help")[1].startswith(f"usage: sharing-affinity {usage}\n")


@pytest.mark.parametrize("command", sorted(set(COMMANDS) - {"run", "webhook"}))
def test_flags_of_the_operator_come_last_in_their_own_group(cli, command):
    operator = sections(cli.run("run", "--help")[1])
    del operator["cluster"]
    settings = set().union(*map(flags, operator.values())) - {"--help", "--namespace"}
    own = sections(cli.run(command, "--help")[1])
    if command in ("drain", "rebalance"):
        settings.remove("--delete-emptydir-data")  # it is about the command's own moves
    repeated = set().union(*map(flags, own.values())) & settings
    assert repeated == flags(own.get(IMITATING, ()))
    assert (list(own)[-1] == IMITATING) == bool(repeated)
    assert bool(repeated) == (command in ("capacity", "explain", "lint", "locks", "preflight", "simulate"))


def test_the_help_of_the_plugin_names_kubectl(monkeypatch):
    monkeypatch.setattr("sys.argv", ["/usr/local/bin/kubectl-sharing_affinity"])
    text = make_parser()[0].format_help()
    assert text.startswith("usage: kubectl sharing-affinity COMMAND")
    assert "'kubectl sharing-affinity help COMMAND'" in text
    assert max(map(len, text.splitlines())) <= 80


@pytest.mark.parametrize("columns", ["1", "300"])
def test_the_help_has_the_same_words_in_any_terminal(cli, monkeypatch, columns):
    usual = [cli.run(*words, "--help")[1] for words in ((), ("verify",))]
    monkeypatch.setenv("COLUMNS", columns)
    other = [cli.run(*words, "--help")[1] for words in ((), ("verify",))]
    assert other != usual
    assert ["".join(text.split()) for text in other] == ["".join(text.split()) for text in usual]


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("status", '"status"; use "locks" for devices, "explain" for pending pods, or "doctor"'),
        ("-n team get locks -o wide", '"get"; use "locks" for devices'),
        ("help describe", '"describe"; use "locks" for devices, "explain" for pending pods'),
        ("validate -f a.yaml", '"validate"; use "lint" for files'),
        ("install", '"install"; use Helm or kubectl'),
        ("frobnicate", '"frobnicate"; use one of capacity, cleanup'),
        ("extractors get", '"get"; use one of plan, apply'),
    ],
)
def test_an_unknown_command_gets_the_command_that_does_its_work(cli, line, advice):
    code, out, err = cli.run(*line.split())
    assert (code, out) == (2, "")
    assert f"unknown command {advice}" in err


def test_suggested_commands_exist(cli):
    assert not _help._INSTEAD.keys() & set(COMMANDS)
    advice = " ".join(set(_help._INSTEAD.values()))
    for command in set(re.findall(r'"(?!kubectl)([a-z][a-z ]*[a-z])"', advice)):
        assert cli.run(*command.split(), "--help")[0] == 0, command


@pytest.mark.parametrize("command", ["", *COMMANDS, "install", "uninstall"])
def test_the_help_names_no_file_of_the_repository(cli, command):
    _, out, err = cli.run(*command.split(), "--help")
    assert re.findall(r"\b(?:docs|examples|manifests|charts)/\S*|README", out + err) == []


def test_the_help_says_when_to_use_each_check(cli):
    when = dict(re.findall(r"(?m)^  (\w+) +(while|before|after) .*: ", cli.run("--help")[1]))
    assert when == {"lint": "while", "preflight": "before", "doctor": "after", "verify": "after"}


@pytest.mark.parametrize("line", ["--help", "slices"])
def test_the_driver_has_help_and_slices_without_its_extra(line):
    code = "import sys; sys.modules['grpc'] = sys.modules['google.protobuf'] = None"
    code += "; from affinity_driver.__main__ import main; sys.exit(main())"
    done = subprocess.run([sys.executable, "-c", code, line], capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (0, "")
    assert "driver" in done.stdout


def test_the_reference_has_each_flag_and_explains_shared_ones_once(cli):
    page = (Path(__file__).parents[3] / "docs/reference/commands.md").read_text()
    assert [page.count(f"| `{flag}`") for flag in ("--as", "--lease", "--lock-preemption")] == [1, 1, 1]
    sets = {name: page.split(f"| {name} flag")[1].split("\n\n")[0] for name in ("cluster", "operator")}
    for command in COMMANDS:
        part = page.split(f"### sharing-affinity {command}\n")[1].split("\n#")[0]
        part += "".join(table for name, table in sets.items() if f"the {name} flags" in part)
        named = set(re.findall(r"`(--[\w-]+)`", part)) - {"--help"}
        assert flags(cli.run(command, "--help")[1].splitlines()) - named == {"--help"}, command
