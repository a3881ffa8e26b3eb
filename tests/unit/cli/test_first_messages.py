"""The messages that a new user meets first are plain."""

import json
from pathlib import Path

import pytest
import yaml
from harness.engine.rollouts import Rolling

from affinity_driver import cli as driver_cli

EXAMPLES = Path(__file__).parents[3] / "examples"


@pytest.fixture
def nics(cli, capsys, monkeypatch):
    """A file with the devices of the quick start."""
    monkeypatch.setattr(driver_cli, "configure", lambda *_: None)  # logging is global
    assert driver_cli.main(["slices", "--device-class=shared-nic.sharingaffinity.dev"]) == 0
    return cli.file(*yaml.safe_load_all(capsys.readouterr().out))


def test_the_first_waiting_pod_gets_one_sentence_and_no_cel(cli, nics):
    command = ("explain", "pod", "web-3", "-f", nics, str(EXAMPLES / "first-shared-device.yaml"))
    code, out, _ = cli.run(*command)
    (advice,) = " ".join(out.split()).split(" - ")[1:]
    assert code == 1
    assert 'with field "subnet" in a config of kind NICConfig' in advice
    assert "subnetID" not in out
    assert "parameters.?subnet" in cli.run(*command, "-o", "wide")[1]


def test_a_typo_is_named_without_cel(cli, nics):
    text = (EXAMPLES / "deployment.yaml").read_text().replace("subnet:", "subent:")
    file = cli.file(*yaml.safe_load_all(text), name="web.yaml")
    out = cli.run("explain", "deployment/web", "-f", nics, file)[1]
    assert '  - field "subent" is not read; did you mean "subnet"?\n\nWhat to do:' in out
    assert "parameters." not in out


@pytest.mark.parametrize(
    ("phase", "down", "word", "summary"),
    [
        ("Running", False, "Running", "1 of 1 pods run"),
        ("Pending", False, "AlreadyAllocated", "0 of 1 pods run, and 1 can start"),
        ("Running", True, "AlreadyAllocated", "0 of 1 pods run"),
    ],
)
def test_only_a_running_pod_is_called_running(cli, phase, down, word, summary):
    world = Rolling()
    world.start("web", "a", labels={"app": "web"})
    raws = json.loads(json.dumps(list(world.objects.values())))
    node, pod = (next(raw for raw in raws if raw["kind"] == kind) for kind in ("Node", "Pod"))
    pod["spec"]["nodeName"] = node["metadata"]["name"]
    pod.setdefault("status", {})["phase"] = phase
    if down:
        node["spec"] = {"taints": [{"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}]}
    file = cli.file(*raws)
    line = f"pod default/web: {word} on node"
    assert cli.run("explain", "pod", "web", "-f", file)[1].startswith(line)
    assert cli.run("explain", "-l", "app=web", "-f", file)[1].startswith(f"{summary}\n\n{line}")
    assert cli.answer("explain", "pod", "web", "-f", file)["reason"] == "AlreadyAllocated"
