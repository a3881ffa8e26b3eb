"""The example of "Use idle GPUs first".

tests/long/test_nvidia_driver.py runs the example with the real driver.
"""

import pytest
import yaml
from harness.builders import recipes
from harness.manual.transcripts import File, steps

STEPS = list(steps((recipes.EXAMPLES.parent / "docs/tasks/idle-gpus.md").read_text()))


def test_the_example_has_the_object_of_the_page():
    shown = [one for step in STEPS if isinstance(step, File) for one in yaml.safe_load_all(step.text)]
    assert shown == recipes.objects("idle-gpus", "SharingAffinityDriver")


@pytest.mark.parametrize(("command", "exit_code"), [("lint", 1), ("simulate", 0)])
def test_another_policy_is_named(cli, command, exit_code):
    driver, *others = recipes.objects("idle-gpus", "SharingAffinityDriver", "Node")
    wrong = driver | {"spec": driver["spec"] | {"allocationPolicy": "spread"}}
    code, printed, errors = cli.run(command, "-f", cli.file(wrong, *others))
    assert code == exit_code
    assert "spec.allocationPolicy: must be one of Pack, Spread" in printed + errors


@pytest.mark.parametrize("command", ["lint", "simulate"])
@pytest.mark.parametrize("limit", [-1, "4", "25 %", "101%", 0.25])
def test_a_wrong_limit_of_extra_devices_is_named(cli, command, limit):
    driver, *others = recipes.objects("idle-gpus", "SharingAffinityDriver", "Node")
    wrong = driver | {"spec": driver["spec"] | {"maxExtraDevices": limit}}
    _, printed, errors = cli.run(command, "-f", cli.file(wrong, *others))
    assert "spec.maxExtraDevices: must be a number of devices, or a percentage" in printed + errors
