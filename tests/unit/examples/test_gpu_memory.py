"""The section "Share by memory" of "Share NVIDIA GPUs".

tests/long/test_nvidia_driver.py follows the section with the real driver.
"""

import re

import pytest
import yaml
from harness.builders import recipes
from harness.manual.transcripts import sections

RECIPE = "nvidia-time-slicing"
SECTION = sections((recipes.EXAMPLES.parent / "docs/tasks/nvidia.md").read_text())["Share by memory"]
_, TEMPLATES = map(yaml.safe_load, re.findall(r"```yaml\n(.*?)```", SECTION, re.DOTALL))
#: As the driver publishes it with consumableShares=memory.
MEMORY = {
    "value": "80Gi",
    "requestPolicy": {"default": "80Gi", "validRange": {"min": "1Mi", "max": "80Gi", "step": "1Mi"}},
}


def two_gpus(policy):
    driver, gpus = recipes.objects(RECIPE, "SharingAffinityDriver", "ResourceSlice")
    driver["spec"]["allocationPolicy"] = policy
    for device in gpus["spec"]["devices"]:
        device["capacity"] = {"memory": MEMORY}
    return [driver, gpus, *recipes.objects(RECIPE, "DeviceClass", "Node"), TEMPLATES]


def pod(index, size):
    made = recipes.objects(RECIPE, "Pod")[0]
    made["metadata"] |= {"name": f"pod{index}", "creationTimestamp": f"2026-01-01T00:0{index}:00Z"}
    made["spec"]["resourceClaims"][0]["resourceClaimTemplateName"] = size
    return made


@pytest.mark.parametrize("policy", ["Spread", "Pack"])
@pytest.mark.parametrize(
    ("sizes", "gpus"),
    [
        ("whole large small", "0 1 1"),
        ("whole large large small small small", "0 1 - 1 1 -"),
        ("whole whole small", "0 1 -"),
    ],
)
def test_a_gpu_takes_pods_until_its_memory_is_claimed(cli, policy, sizes, gpus):
    pods = [pod(index, size) for index, size in enumerate(sizes.split())]

    claims = cli.answer("simulate", "-f", cli.file(*two_gpus(policy), *pods))["claims"]

    found = [recipes.devices(claim["allocation"]) for claim in sorted(claims, key=lambda one: one["name"])]
    assert found == [[] if gpu == "-" else [f"node-g/gpu-{gpu}"] for gpu in gpus.split()]


def test_lint_finds_nothing(cli):
    assert cli.answer("lint", "-f", cli.file(*two_gpus("Spread")))["findings"] == []
