"""Checks of `sharing-affinity doctor` that need no cluster."""

import pytest

from sharing_affinity import __version__
from sharing_affinity.commands.doctor import cluster as doctor
from sharing_affinity.commands.doctor import installation
from sharing_affinity.runtime.leader.leader_report import Leader


@pytest.mark.parametrize(
    ("version", "verdict"),
    [
        ("containerd://2.1.4", doctor.OK),
        ("containerd://v1.7.20", doctor.WARNING),
        ("containerd://1.6.1", doctor.WRONG),
        ("cri-o://1.33.0", doctor.OK),
        ("cri-o://1.20.0", doctor.WRONG),
        ("other://9.9", doctor.UNKNOWN),
        ("", doctor.UNKNOWN),
    ],
)
def test_doctor_judges_cdi_support_by_the_container_runtime_version(version: str, verdict: str) -> None:
    assert doctor.runtime(version, "node-a").verdict == verdict


@pytest.mark.parametrize(
    ("missing", "wrong"),
    [
        ((), []),
        (("create pods/eviction",), ["eviction"]),
        (("list services",), ["role"]),
        (("list services", "create pods/eviction"), ["eviction", "role"]),
    ],
)
def test_doctor_reports_a_missing_eviction_right_separately_from_other_rights(missing, wrong):
    findings = installation.operator(Leader("op", True, missing_permissions=missing))
    assert [finding.check for finding in findings if finding.verdict == doctor.WRONG] == wrong


@pytest.mark.parametrize(("version", "verdict"), [(__version__, "ok"), ("0.1.0", "warning"), ("", "warning")])
def test_doctor_warns_when_the_operator_has_another_version(version, verdict):
    (finding,) = (one for one in installation.operator(Leader("op", True, version)) if one.check == "version")
    assert finding.verdict == verdict
    assert f"version {version or '(not reported)'}" in finding.found
