"""Finding a profile, and what holds for each of them."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest
from harness.driver.driver_rig import Rig

from affinity_driver.cli import main
from affinity_driver.errors import ConfigError
from affinity_driver.profiles import PROFILES, Profile, ProfileError, ProfileOptions, find
from affinity_driver.publish.slices import Pool, problems
from affinity_driver.state.prepared import Share


@pytest.fixture(params=sorted(PROFILES))
def profile(request: pytest.FixtureRequest, tmp_path: Path) -> Profile:
    return Rig.make(tmp_path, profile=request.param).profile


def test_published_pool_is_valid(profile: Profile) -> None:
    for options in (
        ProfileOptions(),
        ProfileOptions(devices=200, slots=1),
        ProfileOptions(devices=1, slots=1000),
    ):
        other = type(profile)(options, profile.hardware)
        pool = Pool(profile.driver, "node-a", "uid", tuple(other.devices()), tuple(other.extractors()))
        assert problems(pool) == []


def test_every_share_has_an_environment(profile: Profile) -> None:
    for admin in (False, True):
        share = Share("r", "p", "dev-1", None, {}, {}, admin=admin)
        assert profile.environment(share)


def test_device_names_are_stable(profile: Profile) -> None:
    """Allocations and checkpoints name the devices, so a new version must keep the names."""
    names = {"nic.sharingaffinity.dev": ["eth1", "eth2"], "fpga.sharingaffinity.dev": ["fpga0", "fpga1"]}
    assert [device.name for device in profile.devices()] == names[profile.driver]


@pytest.mark.parametrize(
    "parameters", [None, 1, "x", [], {}, {"apiVersion": 1, "kind": []}, {"kind": "Other"}]
)
def test_parameters_of_another_kind_are_refused(profile: Profile, parameters: Any) -> None:
    with pytest.raises(ConfigError, match="parameters: "):
        profile.decode(parameters)


class TestFinding:
    BODY = """
from dataclasses import dataclass
from affinity_driver.profiles.nic import NicProfile

@dataclass
class Note:
    text: "str"

class Mine(NicProfile):
    name = "mine"
"""

    def test_a_profile_from_a_file(self, tmp_path: Path) -> None:
        path = tmp_path / "mine.py"
        path.write_text(self.BODY)
        kind = find(str(path))
        assert (kind.name, kind.driver) == ("mine", "nic.sharingaffinity.dev")
        assert find(str(path)) is kind

    def test_a_profile_from_a_module(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        (tmp_path / "acme").mkdir()
        (tmp_path / "acme" / "mine.py").write_text(self.BODY)
        monkeypatch.syspath_prepend(str(tmp_path))
        assert find("acme.mine").name == "mine"

    @pytest.mark.parametrize(
        ("name", "content", "problem"),
        [
            ("none", None, "unknown profile none; use fpga, nic, a file ending in .py, or a module"),
            ("missing.py", None, "missing.py: FileNotFoundError"),
            ("no.such.module", None, "no.such.module: ModuleNotFoundError"),
            ("bad.py", "def", "bad.py: SyntaxError"),
            ("empty.py", "", "must define one concrete subclass of Profile; it defines none"),
            (
                "two.py",
                BODY + BODY.replace("Mine", "More").replace('"mine"', '"more"'),
                "it defines mine, more",
            ),
        ],
    )
    def test_an_unusable_profile_is_explained(
        self, tmp_path: Path, name: str, content: str | None, problem: str
    ) -> None:
        path = str(tmp_path / name) if name.endswith(".py") else name
        if content is not None:
            Path(path).write_text(content)
        with pytest.raises(ProfileError, match=re.escape(problem)):
            find(path)
        assert main(["status", "--profile", "nic", "--kubelet-root-dir", str(tmp_path)]) == 0
        with pytest.raises(SystemExit) as ended:
            main(["status", "--profile", path])
        assert ended.value.code == 2
