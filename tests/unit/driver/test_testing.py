"""The helper for authors' tests: it shows what a container gets, and finds profiles that are wrong."""

from dataclasses import replace
from pathlib import Path

import pytest

from affinity_driver.errors import ClaimChangedError, ConfigError, HardwareError, IncompatibleError
from affinity_driver.profiles import ProfileOptions
from affinity_driver.profiles.base import DeviceNode, Mount, ShareProfile
from affinity_driver.profiles.config import Field, boolean, decode_fields, integer
from affinity_driver.profiles.nic import KIND, V1, V1BETA1, NicProfile
from affinity_driver.testing import Node
from sharing_affinity.api import Extractor, expression_for

A = {"apiVersion": V1, "kind": KIND, "subnet": "a"}
OLD_A = {"apiVersion": V1BETA1, "kind": KIND, "subnetID": "a"}
B, JUMBO_A = {**A, "subnet": "b"}, {**A, "mtu": 9000}


@pytest.fixture
def node(tmp_path):
    return Node(NicProfile, tmp_path)


def changed(**methods):
    return type("Changed", (NicProfile,), methods)


def test_a_container_gets_variables_device_nodes_and_mounts(tmp_path):
    class WithFiles(NicProfile, ShareProfile):
        def prepare_share(self, share, name):
            nodes = DeviceNode("/dev/null"), DeviceNode("/dev/in", "/dev/zero", read_only=True)
            return [*nodes, Mount("/in", tmp_path), Mount("/out", tmp_path, read_only=False)]

        def unprepare_share(self, share, name):
            pass

    container = Node(WithFiles, tmp_path).prepare("a", "eth1", {**A, "subnet": "x=y"}, class_config=JUMBO_A)
    assert (container.env["NIC_SUBNET"], container.env["NIC_MTU"]) == ("x=y", "9000")
    assert container.device_nodes == {"/dev/null": Path("/dev/null"), "/dev/in": Path("/dev/zero")}
    assert container.mounts == {"/in": tmp_path, "/out": tmp_path}
    assert container.read_only == {"/dev/in", "/in"}


def test_a_claim_holds_its_device_over_a_restart_until_it_is_unprepared(node, tmp_path):
    container = node.prepare("a", "eth1", A)
    node = Node(NicProfile, tmp_path)
    assert node.prepare("a", "eth1", A) == container
    with pytest.raises(IncompatibleError, match="another subnet by 1 prepared claim"):
        node.prepare("b", "eth1", B)
    assert node.prepare("monitor", "eth1", admin=True).env["NIC_DEVICE"] == "eth1"
    node.unprepare("a")
    node.prepare("b", "eth1", B)
    assert node.profile.hardware.values("eth1") == {"subnet": "b"}


def test_claims_consume_the_default_or_the_given_amount(node):
    node.prepare("large", "eth1", A, consumed={"slots": "15"})
    node.prepare("last", "eth1", A)
    with pytest.raises(IncompatibleError, match="insufficient slots"):
        node.prepare("surplus", "eth1", A)


def test_wrong_calls_are_named(node):
    with pytest.raises(ValueError, match="no capacity slot;"):
        node.prepare("a", "eth1", A, consumed={"slot": "2"})
    with pytest.raises(ClaimChangedError, match="eth9 does not exist"):
        node.prepare("a", "eth9", A)
    with pytest.raises(ConfigError, match="sets subnet"):
        node.prepare("a", "eth1")
    for groups in ((), ([],), (A, B)):
        with pytest.raises(ValueError, match="each a list"):
            node.check_sharing("eth1", *groups)
    node.prepare("a", "eth1", A)
    with pytest.raises(ValueError, match="unprepare claim a first"):
        node.check_sharing("eth1", [A])


@pytest.mark.parametrize("method", ["decode", "configure", "release", "environment", "report", "fault"])
def test_a_mistake_is_no_refusal(tmp_path, method):
    with pytest.raises(AssertionError, match=rf"Changed\.{method}\(\).*KeyError"):
        Node(changed(**{method: lambda *_: {}["oops"]}), tmp_path).prepare("a", "eth1", A)


def test_a_device_that_cannot_be_reset_is_no_mistake(tmp_path):
    def release(self, device):
        raise HardwareError("stuck")

    node = Node(changed(release=release), tmp_path)
    node.prepare("a", "eth1", A)
    node.unprepare("a")
    assert node.prepare("b", "eth1", B).env["NIC_SUBNET"] == "b"


def test_a_misspelt_optional_method_gets_a_warning(tmp_path):
    with pytest.warns(UserWarning, match="did you mean fault"):
        Node(changed(faults=lambda *_: ""), tmp_path)


def test_a_pool_that_cannot_be_published_fails_at_once(tmp_path):
    profile = changed(devices=lambda self: [replace(NicProfile.devices(self)[0], name="Eth_1")])
    with pytest.raises(AssertionError, match="Eth_1"):
        Node(profile, tmp_path)


def test_a_correct_profile_passes_the_check_and_its_device_stays_unused(node):
    node.check_sharing("eth1", [A, OLD_A, JUMBO_A], [B])
    assert node.profile.hardware.values("eth1") == {}


@pytest.mark.parametrize(
    ("expression", "problem"),
    [
        ('"same"', "no extractor separates them"),
        ("parameters.apiVersion", "extractor subnet separates configs of one group"),
        ('parameters.?subnet.orValue("")', "refuses .*subnetID.*no config .* sets subnet"),
        ("parameters.subnet", "refuses .*no such key: subnet"),
    ],
)
def test_the_check_finds_a_wrong_extractor(tmp_path, expression, problem):
    node = Node(changed(extractors=lambda _: [Extractor("subnet", expression)]), tmp_path)
    with pytest.raises(AssertionError, match=problem):
        node.check_sharing("eth1", [A, OLD_A], [B])
    assert node.profile.hardware.values("eth1") == {}


@pytest.mark.parametrize("error", [HardwareError("another MTU"), IncompatibleError("another MTU", "mtu")])
@pytest.mark.parametrize("groups", [[[A, JUMBO_A]], [[A], [JUMBO_A]]], ids=["together", "apart"])
def test_the_check_finds_a_refusal_that_no_extractor_foresees(tmp_path, error, groups):
    mtus = {}

    class OneMtu(NicProfile, ShareProfile):
        def prepare_share(self, share, name):
            mtus[name] = share.settings.get("mtu")
            if len(set(mtus.values())) > 1:
                raise error
            return []

        def unprepare_share(self, share, name):
            mtus.pop(name, None)

    with pytest.raises(AssertionError, match=r"(?s)but the profile refuses: another MTU.*second: .*9000"):
        Node(OneMtu, tmp_path).check_sharing("eth1", *groups)


def test_a_number_and_a_boolean_are_keys_without_cel(tmp_path):
    group, kind = "radio.example.com", "RadioConfig"
    version = f"{group}/v1"
    fields = {"frequencyMHz": Field(integer(24, 1766)), "biasTee": Field(boolean())}
    profile = changed(
        extractors=lambda _: [Extractor(name, expression_for(name), group, kind) for name in fields],
        decode=lambda _, parameters: decode_fields(parameters, {(version, kind): fields}),
    )
    node = Node(profile, tmp_path)
    planes = {"apiVersion": version, "kind": kind, "frequencyMHz": 1090, "biasTee": False}
    node.check_sharing("eth1", [planes], [{**planes, "frequencyMHz": 162}], [{**planes, "biasTee": True}])
    for wrong in ("false", 0, None):
        with pytest.raises(ConfigError, match="biasTee: must be true or false"):
            node.prepare("wrong", "eth1", {**planes, "biasTee": wrong})
    with pytest.raises(ConfigError, match="sets frequencyMHz"):
        node.prepare("untuned", "eth1", {"apiVersion": version, "kind": kind, "biasTee": True})
    node.prepare("planes", "eth1", planes)
    assert node.profile.hardware.values("eth1") == {"frequencyMHz": "1090", "biasTee": "false"}


def test_the_check_does_not_take_a_full_device_for_a_lock(tmp_path):
    with pytest.raises(AssertionError, match="no room for two claims: insufficient slots"):
        Node(NicProfile, tmp_path, ProfileOptions(slots=1)).check_sharing("eth1", [A], [B])


def test_a_share_that_cannot_be_prepared_again_is_a_mistake(tmp_path):
    class Once(NicProfile, ShareProfile):
        def prepare_share(self, share, name):
            (tmp_path / name).mkdir()
            return []

        def unprepare_share(self, share, name):
            pass

    with pytest.raises(AssertionError, match=r"prepare_share.*FileExistsError"):
        Node(Once, tmp_path).prepare("a", "eth1", A)
