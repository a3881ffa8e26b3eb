"""``affinity-driver status`` for people."""

import json
from pathlib import Path

import pytest
import yaml

from affinity_driver import node_status
from affinity_driver.cli import main
from affinity_driver.hardware import MockDevices, boot_id
from affinity_driver.profiles import find

ROOT = Path(__file__).parents[3]


def test_control_characters_are_escaped(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """They are the users' own: no escape sequence of theirs reaches the terminal of who looks."""
    hardware = MockDevices(tmp_path / "hardware", "boot")
    values = {"subnet": "x\x1b[2J\ny"}
    hardware.program("eth1", values)
    assert node_status.show(tmp_path, "table", hardware) == 0
    out = capsys.readouterr().out
    assert "subnet=x\\u001b[2J\\u000ay" in out
    assert "\x1b" not in out
    assert node_status.show(tmp_path, "json", hardware) == 0
    assert json.loads(capsys.readouterr().out)["hardware"]["eth1"]["programmed"] == values


@pytest.mark.parametrize("name", ["nic", "fpga"])
def test_in_a_drivers_pod_no_flag_is_needed(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    manifest = yaml.safe_load((ROOT / f"manifests/driver-{name}/daemonset.yaml").read_text())
    for entry in manifest["spec"]["template"]["spec"]["containers"][0]["env"]:
        if "value" in entry:
            monkeypatch.setenv(entry["name"], entry["value"])
    hardware = MockDevices(tmp_path / f"plugins/{find(name).driver}/hardware", boot_id())
    hardware.program("dev1", {"key": name})

    assert main(["status", "--kubelet-root-dir", str(tmp_path)]) == 0
    assert f"key={name}" in capsys.readouterr().out
