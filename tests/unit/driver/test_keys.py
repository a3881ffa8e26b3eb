"""Optional keys in a driver: from class and claim, and while its versions change under prepared claims."""

import json

import pytest
from harness.driver.driver_rig import Rig

from affinity_driver.claims import status
from affinity_driver.claims.resolve import Resolver
from affinity_driver.errors import ConfigError, IncompatibleError
from affinity_driver.node_status import describe
from affinity_driver.profiles.nic import GROUP, KIND, V1, NicProfile
from affinity_driver.testing import Node
from sharing_affinity.api import Extractor, expression_for

A = {"apiVersion": V1, "kind": KIND, "subnet": "a"}
RED, BLUE = {**A, "pkey": "0x8001"}, {**A, "pkey": "0x8002"}
SUBNET = Extractor("subnet", expression_for("subnet"), GROUP, KIND)
VLAN = Extractor("vlan", expression_for("vlan"), GROUP, KIND, default="1")
BUILT_IN = Extractor("vlan", "string(parameters.?vlan.hasValue() ? parameters.vlan : 1)", GROUP, KIND)


def version(*further):
    """A driver whose methods read each of its keys."""
    keys = [SUBNET, *further]
    members = {
        "extractors": lambda _: keys,
        "configure": lambda self, device, given: self.hardware.program(
            device, {key.name: given[key.name] for key in keys}
        ),
        "environment": lambda _, share: {key.name: share.keys[key.name] for key in keys},
    }
    return type("Version", (NicProfile,), members)


def prepare(rig, uid, parameters, published=None):
    result = {"request": "nic", "driver": GROUP, "pool": "n", "device": "eth1", "shareID": uid}
    config = {"source": "FromClaim", "opaque": {"driver": GROUP, "parameters": parameters}}
    claim = {
        "metadata": {"name": uid, "namespace": "default", "uid": uid},
        "status": {"allocation": {"devices": {"results": [result], "config": [config]}}},
    }
    published = published or rig.profile.extractors()
    known = rig.state.snapshot().claims.get(uid)
    rig.state.prepare(Resolver(GROUP, "n", rig.profile).resolve(claim, known, lambda: published), published)


def test_the_nic_keeps_partitions_apart_and_sets_the_rest_for_each_share(tmp_path):
    node = Node(NicProfile, tmp_path)
    node.check_sharing("eth1", [A, {**A, "pkey": "0xffff"}, {**A, "mtu": 9000, "vlan": 7}], [RED], [BLUE])
    env = node.prepare("all", "eth1", {**RED, "mtu": 9000, "vlan": 7}).env
    assert (env["NIC_PKEY"], env["NIC_MTU"], env["NIC_VLAN"]) == ("0x8001", "9000", "7")
    assert node.profile.hardware.values("eth1") == {"pkey": "0x8001", "subnet": "a"}


@pytest.mark.parametrize(
    ("of_class", "of_claim", "value"),
    [({}, {}, "1"), ({"vlan": 5}, {}, "5"), ({"vlan": 5}, {"vlan": 1}, "1"), ({}, {"vlan": 6}, "6")],
)
def test_class_and_claim_count_as_they_are_merged(tmp_path, of_class, of_claim, value):
    node = Node(version(VLAN), tmp_path)
    node.prepare("one", "eth1", A | of_claim, class_config=A | of_class)
    assert node.profile.hardware.values("eth1") == {"subnet": "a", "vlan": value}


def test_a_default_inside_the_expression_cannot_override_the_class(tmp_path):
    node = Node(version(BUILT_IN), tmp_path)
    with pytest.raises(ConfigError, match="key vlan has another value in the merged configs"):
        node.prepare("wrong", "eth1", A, class_config={**A, "vlan": 5})
    assert node.prepare("both", "eth1", {**A, "vlan": 6}, class_config={**A, "vlan": 5}).env["vlan"] == "6"


def test_a_claim_with_only_defaults_shows_its_lock(tmp_path):
    rig = Rig.make(tmp_path, profile=type("OnlyOptional", (NicProfile,), {"extractors": lambda _: [VLAN]}))
    prepare(rig, "one", A)
    state = rig.state.snapshot()
    assert describe(state, rig.profile.hardware)["hardware"]["eth1"]["lock"] == {"vlan": "1"}
    assert status._lock(state.claims["one"].shares[0]) == ("True", "Locked", 'vlan="1"')


def test_a_default_that_is_no_string_is_a_mistake(tmp_path):
    with pytest.raises(AssertionError, match='default that is no string; write it like "false"'):
        Node(version(Extractor("fd", expression_for("fd"), default=False)), tmp_path)


@pytest.mark.parametrize(("held", "value"), [(A, "1"), ({**A, "vlan": 5}, "5")])
def test_an_older_claim_gets_the_further_key(tmp_path, held, value):
    Node(version(), tmp_path).prepare("old", "eth1", held)
    node = Node(version(VLAN), tmp_path)
    assert node.prepare("old", "eth1", held).env["vlan"] == value
    assert node.prepare("new", "eth1", held).env["vlan"] == value
    with pytest.raises(IncompatibleError, match="another vlan by 2 prepared claims"):
        node.prepare("other", "eth1", {**A, "vlan": 6})


def test_a_rollback_keeps_devices_open_whose_claims_have_the_default(tmp_path):
    node = Node(version(VLAN), tmp_path)
    node.prepare("default", "eth1", A)
    node.prepare("other", "eth2", {**A, "vlan": 5})
    (checkpoint,) = tmp_path.glob("plugins/*/checkpoint.json")
    claims = json.loads(checkpoint.read_text().partition("\n")[2])["claims"]
    # 0.8.0 compares all that it finds in `keys`.
    assert {one["name"]: one["shares"][0]["keys"] for one in claims}["default"] == {"subnet": "a"}
    node = Node(version(), tmp_path)
    node.prepare("joins", "eth1", A)
    with pytest.raises(IncompatibleError, match="another vlan"):
        node.prepare("refused", "eth2", A)


def test_a_changed_default_does_not_program_a_device_in_use(tmp_path):
    Node(version(VLAN), tmp_path).prepare("old", "eth1", A)
    node = Node(version(Extractor("vlan", VLAN.expression, default="2")), tmp_path)
    assert node.prepare("old", "eth1", A).env["vlan"] == "1"
    with pytest.raises(IncompatibleError, match="another vlan"):
        node.prepare("new", "eth1", A)


def test_a_changed_default_does_not_program_a_device_whose_claim_is_older_than_the_key(tmp_path):
    Node(version(), tmp_path).prepare("old", "eth1", A)
    Node(version(VLAN), tmp_path)
    node = Node(version(Extractor("vlan", VLAN.expression, default="2")), tmp_path)
    with pytest.raises(IncompatibleError, match="another vlan"):
        node.prepare("new", "eth1", A)


@pytest.mark.parametrize("boot", ["boot-1", "boot-2"])
def test_claims_that_shared_a_nic_with_different_partitions_stay(tmp_path, boot):
    old = Rig.make(tmp_path, profile=version())
    configs = {"red": RED, "blue": BLUE, "plain": A}
    for uid, config in configs.items():
        prepare(old, uid, config)
    new = Rig.make(tmp_path, boot=boot)
    for uid, config in configs.items():
        prepare(new, uid, config)
    assert new.cdi_files() == configs.keys()
    for config in configs.values():
        with pytest.raises(IncompatibleError, match="another pkey by 2 prepared claims"):
            prepare(new, "further", config)


@pytest.mark.parametrize("further", [VLAN, BUILT_IN])
def test_a_held_pool_is_configured_with_the_keys_of_the_new_version(tmp_path, further):
    prepare(Rig.make(tmp_path, profile=version()), "old", A)
    new = Rig.make(tmp_path, profile=version(further))
    prepare(new, "new", A, published=[SUBNET])
    assert new.programmed("eth1") == {"subnet": "a", "vlan": "1"}
    with pytest.raises(IncompatibleError, match="another vlan"):
        prepare(new, "other", {**A, "vlan": 5}, published=[SUBNET])


def test_an_optional_key_of_an_administrator_counts_for_older_claims(tmp_path):
    rig = Rig.make(tmp_path, profile=version())
    prepare(rig, "old", {**A, "vlan": 5})
    prepare(rig, "same", {**A, "vlan": 5}, published=[SUBNET, VLAN])
    with pytest.raises(IncompatibleError, match="another vlan by 2"):
        prepare(rig, "other", A, published=[SUBNET, VLAN])
