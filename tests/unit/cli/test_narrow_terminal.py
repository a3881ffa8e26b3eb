"""Tables fit a terminal of 80 columns, and lose nothing."""

import re
from pathlib import Path

import pytest
from harness.cli.commands import Cli

from affinity_driver import doctor
from sharing_affinity.process import tables, terminal

EXAMPLES = Path(__file__).parents[3] / "examples"


def words(text: str) -> set[str]:
    """All but the bars, which get shorter, and the names of columns, which may be empty."""
    return {word for word in re.sub(r"\[[#+.x]+\]", "", text).split() if not word.isupper()} - {"-"}


@pytest.mark.parametrize("node", ["node-a", "ip-10-120-130-140.eu-central-1.compute.internal"])
@pytest.mark.parametrize("example", ["nic-subnet", "fpga-bitstream", "gpu-aligned-nic"])
@pytest.mark.parametrize("command", ["simulate", "locks", "locks -o wide", "capacity", "explain pods -A"])
def test_commands(cli: Cli, monkeypatch: pytest.MonkeyPatch, command: str, example: str, node: str) -> None:
    file = cli.folder / "objects.yaml"
    file.write_text((EXAMPLES / f"{example}.yaml").read_text().replace("node-a", node))
    piped = cli.run(*command.split(), "-f", str(file))[1]
    monkeypatch.setattr(terminal, "width", lambda: 80)
    shown = cli.run(*command.split(), "-f", str(file))[1]
    assert max(map(len, shown.splitlines())) <= 80, shown
    if command == "locks":  # it keeps a device on one line instead
        shown = shown.replace(f"{node.partition('.')[0]}…", node)
    assert words(shown) == words(piped)


def test_columns_without_room_go_below_their_row(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(terminal, "width", lambda: 30)
    rows = [("eth1", "subnet=a", "default/web-1, default/web-2"), ("eth2", "", "")]
    tables.show("", ("DEVICE", "LOCK", "CLAIMS"), rows)
    assert capsys.readouterr().out.splitlines() == [
        "DEVICE  LOCK",
        "eth1    subnet=a",
        "  CLAIMS: default/web-1,",
        "    default/web-2",
        "eth2",
        "",
    ]


def test_the_doctor_of_a_driver(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    doctor.show([doctor.Finding("socket", doctor.WRONG, "word " * 20, "word " * 20)], "table")
    shown = capsys.readouterr().out
    assert max(map(len, shown.splitlines())) <= 80
    assert shown.count("word") == 40
