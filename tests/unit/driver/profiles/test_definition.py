"""Mistakes in the class of a profile are named."""

import inspect
import re

import pytest

from affinity_driver.driver import Driver, DriverOptions
from affinity_driver.events import DriverEvents
from affinity_driver.profiles import ProfileError, find, fpga
from affinity_driver.profiles.definition import unused_methods


def changed(folder, right, wrong):
    """The path of a copy of the FPGA profile with one mistake."""
    text = inspect.getsource(fpga).replace("from .", "from affinity_driver.profiles.")
    assert right in text
    (folder / "mine.py").write_text(text.replace(right, wrong))
    return str(folder / "mine.py")


@pytest.mark.parametrize(
    ("right", "wrong", "problem"),
    [
        ("def configure", "def confgure", "FpgaProfile must define configure() (is confgure() misspelt?)"),
        ("def unprepare_share", "def other", "FpgaProfile must define unprepare_share()"),
        ("name: ClassVar", "nmae: ClassVar", "FpgaProfile must set name"),
        ('= "fpga"', '= "my fpga"', "FpgaProfile must set name to one word"),
        ("driver: ClassVar", "drive: ClassVar", "FpgaProfile must set driver"),
        ("setting: ClassVar[bool] = True", 'setting = "no"', "must set keeps_setting to True or False"),
        ("def _device", "def __init__", "FpgaProfile.__init__() raised TypeError"),
        ("options.devices", "options.count", "FpgaProfile.devices() raised AttributeError at mine.py:"),
        ("return [Extractor", "[Extractor", "FpgaProfile.extractors() returned None"),
    ],
)
def test_the_driver_does_not_start(tmp_path, monkeypatch, right, wrong, problem):
    monkeypatch.setattr(DriverEvents, "warn", lambda *_: None)
    with pytest.raises(ProfileError, match=re.escape(problem)):
        Driver(DriverOptions(changed(tmp_path, right, wrong), "node-a", tmp_path, tmp_path), None)


@pytest.mark.parametrize(
    ("right", "wrong", "advice"),
    [
        ("def _device", "def faults", ["did you mean fault()?"]),
        ("ShareProfile", "Profile", ["derive from ShareProfile"]),
        ("def _device", "def device", []),
    ],
)
def test_a_method_that_is_never_called_gets_a_warning(tmp_path, right, wrong, advice):
    warnings = unused_methods(find(changed(tmp_path, right, wrong)))
    assert [warning.partition("; ")[2] for warning in warnings] == advice
