"""A mistake in a method of a profile stays with its device or claim, and is named."""

import re
import sys
from dataclasses import replace

import pytest
from harness.driver.driver_rig import Rig, nic_claim

from affinity_driver.errors import PrepareError
from affinity_driver.profiles import PROFILES, ProfileOptions
from affinity_driver.profiles.base import DeviceNode, Mount, ShareProfile
from affinity_driver.profiles.checked import CheckedProfile


class Radio(PROFILES["nic"], ShareProfile):
    def prepare_share(self, share, name):
        return []

    def unprepare_share(self, share, name):
        pass


def bug(*_):
    raise KeyError("a tenant's value")


async def never_awaited():
    pass


def break_eth2(monkeypatch, method, wrong):
    right = getattr(Radio, method)

    def either(self, about, *others):
        return wrong() if getattr(about, "device", about) == "eth2" else right(self, about, *others)

    monkeypatch.setattr(Radio, method, either)


@pytest.fixture
def warnings():
    return []


@pytest.fixture
def checked(warnings):
    return CheckedProfile(Radio(ProfileOptions(), None), lambda reason, text: warnings.append(text))


@pytest.mark.parametrize(
    ("method", "wrong", "problem"),
    [
        ("configure", bug, "raised KeyError at test_checked.py:"),
        ("configure", sys.exit, "raised SystemExit"),
        ("configure", never_awaited, "returned without running"),
        ("prepare_share", bug, "raised KeyError"),
        ("prepare_share", lambda: None, "returned None, not a list of DeviceNode or Mount"),
        ("prepare_share", lambda: ["/dev/x"], "returned a list with str, not DeviceNode or Mount"),
        ("prepare_share", lambda: [DeviceNode("x")], "returned a DeviceNode whose path is not absolute"),
        ("prepare_share", lambda: [Mount("/x", None)], "returned a Mount whose host_path is not absolute"),
        ("environment", bug, "raised KeyError"),
        ("environment", lambda: ["A=1"], "returned list, not a dict"),
        ("environment", dict, "returned no variable"),
        ("environment", lambda: {"": "1"}, "returned a variable with an invalid name"),
        ("environment", lambda: {"A": "tenant\0"}, "returned a variable that has a NUL character"),
        (
            "environment",
            lambda: {"\udcff": "1"},
            "returned a variable that has a NUL character or is not UTF-8",
        ),
        ("prepare_share", lambda: [Mount("/x", "/\udcff")], "returned a Mount whose host_path has a NUL"),
        ("prepare_share", lambda: [DeviceNode("/x\0")], "returned a DeviceNode whose path has a NUL"),
    ],
)
def test_only_the_claim_fails(tmp_path, monkeypatch, warnings, method, wrong, problem):
    Rig.make(tmp_path, profile=Radio).prepare(nic_claim("1", "a", "eth2"))
    next((tmp_path / "cdi").iterdir()).unlink()  # the start and each prepare try to repair it
    break_eth2(monkeypatch, method, wrong)
    rig = Rig.make(tmp_path, profile=Radio, warnings=warnings)
    text = f"Radio.{method}() for device eth2 {problem}"
    with pytest.raises(PrepareError, match=re.escape(text)):
        rig.prepare(nic_claim("2", "a", "eth2"))
    rig.prepare(nic_claim("3"))
    assert set(rig.state.snapshot().claims) == {"1", "3"}
    assert warnings[0].startswith(text)
    assert "tenant" not in "".join(warnings)


def test_a_bug_in_release_does_not_stop_the_start(tmp_path, monkeypatch, warnings):
    break_eth2(monkeypatch, "release", bug)
    assert Rig.make(tmp_path, profile=Radio, warnings=warnings).prepare(nic_claim("1"))
    assert warnings[0].startswith("Radio.release() for device eth2 raised KeyError")


@pytest.mark.parametrize("wrong", [bug, lambda *_: None, lambda *_: {"bands": {1}}])
def test_settings_that_the_checkpoint_cannot_hold_are_refused(checked, monkeypatch, wrong):
    monkeypatch.setattr(Radio, "decode", wrong)
    with pytest.raises(PrepareError, match=r"Radio.decode\(\) (raised|returned)"):
        checked.decode({})


@pytest.mark.parametrize("wrong", [bug, lambda *_: None, lambda *_: {"band": 1}, lambda *_: {"data": 1}])
def test_a_wrong_report_is_left_out(checked, monkeypatch, warnings, wrong):
    monkeypatch.setattr(Radio, "report", wrong)
    assert checked.report(nic_claim("1").shares[0]) == {}
    assert warnings[0].startswith("Radio.report() for device eth1")


@pytest.mark.parametrize("method", ["devices", "extractors"])
@pytest.mark.parametrize("wrong", [bug, lambda *_: None])
def test_the_last_list_stays(checked, monkeypatch, warnings, method, wrong):
    before = getattr(checked, method)()
    monkeypatch.setattr(Radio, method, wrong)
    assert getattr(checked, method)() == before
    assert warnings[0].startswith(f"Radio.{method}()")


def test_wrong_devices_are_left_out(checked, monkeypatch, warnings):
    first, second = checked.devices()
    monkeypatch.setattr(
        Radio, "devices", lambda _: ["eth0", first, first, replace(second, capacity={"a": 4})]
    )
    assert checked.devices() == (first,)
    assert len(warnings) == 3


@pytest.mark.parametrize(
    ("result", "fault"), [(None, ""), (True, "Radio.fault() for device eth1 returned bool, not a string")]
)
def test_a_fault_is_always_a_string(checked, monkeypatch, result, fault):
    monkeypatch.setattr(Radio, "fault", lambda *_: result)
    assert checked.fault("eth1") == fault
