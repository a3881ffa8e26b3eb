"""The doctor reports what it cannot read, and continues with the other checks."""

from pathlib import Path
from typing import Any

import pytest

from affinity_driver import doctor
from affinity_driver.disk import Disk
from affinity_driver.kube import AccessError

DENIED = PermissionError(13, "Permission denied", "/plugins/nic/file")


def denied(*_: object) -> Any:
    raise DENIED


def no_credentials() -> Any:
    raise AccessError("not inside a cluster")


def test_a_user_without_access_to_files_and_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    directory = tmp_path / "plugins" / "d"
    directory.mkdir(parents=True)
    (directory / "dra.sock").touch()
    monkeypatch.setattr(doctor, "live_instances", denied)
    monkeypatch.setattr(Disk, "read", denied)
    findings = doctor.examine(directory, tmp_path / "cdi", "nic", "n", no_credentials)
    found = {finding.check: finding for finding in findings}
    for check in ("driver", "checkpoint"):
        assert found[check].verdict == doctor.WRONG
        assert "Permission denied" in found[check].found
        assert "root" in found[check].remedy
    assert "sockets" not in found  # it is unknown which are in use
    assert "not inside a cluster" in found["API server"].found
