"""The helper for authors' tests refuses what admission or the container runtime would refuse."""

import re
import warnings
from dataclasses import replace

import pytest
import yaml
from harness.builders.device_attributes import LISTS, SCALARS
from harness.cli.commands import Cli

from affinity_driver.profiles import ProfileError, ProfileOptions
from affinity_driver.profiles.base import DeviceNode, Mount, ShareProfile
from affinity_driver.profiles.nic import KIND, V1, NicProfile
from affinity_driver.publish.preview import preview
from affinity_driver.publish.slices import Pool
from affinity_driver.testing import Node
from sharing_affinity.api import Extractor

A = {"apiVersion": V1, "kind": KIND, "subnet": "a"}
COSTLY = 'parameters.list.all(x, x == "a") ? "a" : "b"'


def changed(**members):
    return type("Changed", (NicProfile,), members)


def refusal(profile, folder):
    try:
        Node(profile, folder)
    except AssertionError as error:
        return str(error)
    return ""


def one(expression, **fields):
    return [Extractor("key", expression, **fields)]


@pytest.mark.parametrize(
    ("extractors", "problem"),
    [
        (one('string(parameters.?mhz.hasValue() ? parameters.mhz : "")'), ""),
        (one("string(parameters.?mhz.orValue(0))"), "has no bound.* write: 'string.*hasValue"),
        (one("parameters.mhz +"), "Syntax error"),
        (one("config.mhz"), "undeclared reference"),
        (one("1090"), "string"),
        (one(""), "0 bytes"),
        (one('"a"', api_group="radio.example.com/v1"), "without a version"),
        (one('"a"', default="a"), ""),
        (one('"a"', preferred=True), "only a SharingAffinityDriver can have preferred"),
        (one('"a"') * 2, "declared 2 times"),
        (one(COSTLY), ""),
        ([Extractor(f"key{n}", COSTLY) for n in range(40)], "over the shared budget"),
    ],
)
def test_extractors_are_refused_as_by_lint(tmp_path, capsys, extractors, problem):
    found = refusal(changed(extractors=lambda _: extractors), tmp_path)
    assert re.search(problem or "^$", found), found
    devices = NicProfile(ProfileOptions(), None).devices()
    pool = Pool(NicProfile.driver, "node", "", tuple(devices), tuple(extractors))
    cli = Cli(tmp_path, capsys)
    file = cli.file(*yaml.safe_load_all(preview(pool, "class", with_node=False)))
    assert cli.run("lint", "-f", file)[0] == bool(problem)


def test_a_precedence_that_no_slice_can_publish_is_refused(tmp_path):
    profile = changed(extractors=lambda _: one('"a"', last_only=True))
    assert "only a SharingAffinityDriver can have configPrecedence" in refusal(profile, tmp_path)


@pytest.mark.parametrize("name", ["5g", "_radio", "radio-", "radio.", "rädio", "radio/5g", "radio\n", ""])
def test_a_name_that_cdi_refuses_as_a_class(tmp_path, name):
    with pytest.raises(ProfileError, match="CDI needs an ASCII letter first"):
        Node(changed(name=name), tmp_path)


@pytest.mark.parametrize(
    "names", [{"name": "r"}, {"name": "Radio_5g.v-2"}, {"driver": "5g.example.com"}, {"driver": "a" * 63}]
)
def test_names_that_work(tmp_path, names):
    assert Node(changed(**names), tmp_path).prepare("a", "eth1", A).env["NIC_SUBNET"] == "a"


@pytest.mark.parametrize(
    "driver", ["Radio.example.com", "radio_5g.example.com", "example.com/radio", "a" * 64]
)
def test_a_driver_name_that_admission_refuses(tmp_path, driver):
    assert f"driver name {driver!r} is not a lowercase DNS name" in refusal(changed(driver=driver), tmp_path)


@pytest.mark.parametrize(("attributes", "problem"), [*SCALARS, *LISTS])
def test_attributes_that_the_api_server_refuses(tmp_path, attributes, problem):
    profile = changed(devices=lambda self: [replace(NicProfile.devices(self)[0], attributes=attributes)])
    assert re.search(problem or "^$", refusal(profile, tmp_path))


def test_a_capacity_name_that_the_api_server_refuses(tmp_path):
    def devices(self):
        return [replace(NicProfile.devices(self)[0], capacity={"tx-queues": self.slot_capacity()})]

    assert "'tx-queues' is no name" in refusal(changed(devices=devices), tmp_path)


def prepare_with(file, folder):
    methods = {"prepare_share": lambda *_: [file], "unprepare_share": lambda *_: None}
    return Node(type("WithFile", (NicProfile, ShareProfile), methods), folder).prepare("a", "eth1", A)


def test_a_link_or_a_folder_is_no_device_node(tmp_path):
    (tmp_path / "by-id").symlink_to("/dev/null")
    with pytest.raises(AssertionError, match="by-id is a symbolic link; use the path of its target"):
        prepare_with(DeviceNode("/dev/radio", tmp_path / "by-id"), tmp_path)
    with pytest.raises(AssertionError, match="is a folder"):
        prepare_with(DeviceNode(tmp_path), tmp_path)


def test_files_that_may_be_meant_so_get_a_warning(tmp_path):
    with pytest.warns(UserWarning, match="is a regular file"):
        prepare_with(DeviceNode("/dev/radio", __file__), tmp_path)
    with pytest.warns(UserWarning, match="can stop pods with hostUsers: false"):
        prepare_with(Mount("/dev/radio", "/dev/zero"), tmp_path)


@pytest.mark.parametrize(
    "file", [DeviceNode("/dev/absent0"), DeviceNode("/dev/null"), Mount("/a", "/absent")]
)
def test_the_hardware_may_be_missing(tmp_path, file):
    with warnings.catch_warnings(action="error"):
        container = prepare_with(file, tmp_path)
    assert list({**container.device_nodes, **container.mounts}) == [file.path]
