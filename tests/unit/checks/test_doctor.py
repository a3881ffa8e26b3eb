"""Checks of `sharing-affinity doctor` that need no cluster."""

from __future__ import annotations

import pytest

from sharing_affinity.checks.doctor import cluster as doctor


@pytest.mark.parametrize(
    ("version", "verdict"),
    [
        ("containerd://2.1.4", doctor.OK),
        ("containerd://v1.7.20", doctor.UNKNOWN),
        ("containerd://1.6.1", doctor.WRONG),
        ("cri-o://1.33.0", doctor.OK),
        ("cri-o://1.20.0", doctor.WRONG),
        ("other://9.9", doctor.UNKNOWN),
        ("", doctor.UNKNOWN),
    ],
)
def test_cdi_support_of_container_runtimes(version: str, verdict: str) -> None:
    assert doctor.runtime(version, "node-a").verdict == verdict
