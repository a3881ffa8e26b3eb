"""Text from files and cluster objects cannot control the terminal, and JSON and YAML keep it exactly."""

import argparse
import json
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from harness.builders import objects as o
from harness.cli.commands import Cli

from affinity_driver import cli as driver_cli
from sharing_affinity.cli._printing import formats

EXAMPLE = Path(__file__).parents[3] / "examples/nic-subnet.yaml"
TEXT = "a\x1b[2J\x9b\r\x07\x7fb"
ESCAPED = r"a\u001b[2J\u009b\u000d\u0007\u007fb"


def test_plain_print_of_a_command_is_escaped_on_both_streams(
    cli: Cli, monkeypatch: pytest.MonkeyPatch
) -> None:
    def run(_: argparse.Namespace) -> int:
        print(TEXT)
        print(TEXT, file=sys.stderr)
        return 0

    monkeypatch.setattr("sharing_affinity.cli.locks.run", run)
    assert cli.run("locks") == (0, f"{ESCAPED}\n", f"{ESCAPED}\n")


def test_error_of_the_driver_escapes_a_path(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / TEXT).write_text("not a folder")
    assert driver_cli.main(["status", "--kubelet-root-dir", str(tmp_path / TEXT)]) == 3
    assert ESCAPED in capsys.readouterr().err


@pytest.mark.parametrize("command", ["lint", "simulate"])
def test_unknown_field_with_control_characters_is_reported_on_one_line(cli: Cli, command: str) -> None:
    objects = list(filter(None, yaml.safe_load_all(EXAMPLE.read_text())))
    for one in objects:
        one.setdefault("spec", {})[f"first\n{TEXT}last"] = 1
    _, out, err = cli.run(command, "-f", cli.file(*objects))
    lines = (out + err).split("\n")
    assert all(line.isprintable() for line in lines)
    assert any("first" in line for line in lines)
    assert all(("first" in line) == ("blast" in line) for line in lines)


def test_lint_keeps_the_lines_that_point_into_a_wrong_expression(cli: Cli) -> None:
    file = cli.file(o.affinity_driver([{"name": "a", "expression": "1 +* 1"}]))
    assert "\n | 1 +* 1\n | ...^" in cli.run("lint", "-f", file)[1]


@pytest.mark.parametrize("form", ["json", "yaml"])
def test_json_and_yaml_keep_the_value_of_every_control_character(
    cli: Cli, monkeypatch: pytest.MonkeyPatch, form: str
) -> None:
    content = [f"a{chr(code)}é" for code in range(0xA1)]
    monkeypatch.setattr("sharing_affinity.cli.locks.run", lambda _: formats.write(content, form))
    out = cli.run("locks")[1]
    assert (json.loads if form == "json" else yaml.safe_load)(out) == content
    assert out.replace("\n", "").replace("\xa0", "").isprintable()


@pytest.mark.parametrize(
    ("package", "form"), [("sharing_affinity.process", "text"), ("affinity_driver", "console")]
)
def test_log_on_a_terminal_escapes_values_and_keeps_its_colours(package: str, form: str) -> None:
    program = f"""
import sys, structlog
from {package} import logs
from sharing_affinity.process.terminal import escaped_output
sys.stderr.isatty = lambda: True
with escaped_output():
    logs.configure({form!r})
    structlog.get_logger().error({TEXT!r}, claim={TEXT!r}, exc_info=ValueError({TEXT!r}))
"""
    log = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stderr
    assert log.count(ESCAPED) == 3
    assert "\x1b[0m" in log
