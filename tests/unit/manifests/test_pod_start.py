"""How the kubelet starts the shipped pods."""

from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).parents[3]


@pytest.mark.parametrize(
    ("name", "seconds"),
    [
        ("manifests/operator/deployment.yaml", 120),
        ("manifests/webhook/deployment.yaml", 120),
        ("manifests/driver-nic/daemonset.yaml", 180),
        ("manifests/driver-fpga/daemonset.yaml", 180),
        ("examples/crypto-driver/deploy/daemonset.yaml", 180),
    ],
)
def test_only_the_startup_probe_waits_for_the_program(name, seconds):
    """A hook would hold back the pod's address: https://github.com/kubernetes/kubernetes/issues/85966."""
    (container,) = next(yaml.safe_load_all((ROOT / name).read_text()))["spec"]["template"]["spec"][
        "containers"
    ]
    assert "postStart" not in container.get("lifecycle", {})
    probe = container["startupProbe"]
    assert probe["periodSeconds"] * probe["failureThreshold"] == seconds
