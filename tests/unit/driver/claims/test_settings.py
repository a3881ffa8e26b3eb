"""A claim changes only those settings of its class that it sets."""

from itertools import permutations

import pytest

from affinity_driver.claims.settings import settings_of
from affinity_driver.errors import ConfigError
from affinity_driver.profiles import ProfileOptions
from affinity_driver.profiles.checked import CheckedProfile
from affinity_driver.profiles.nic import KIND, V1, V1BETA1, NicProfile
from sharing_affinity.api import parse_allocation


class WithDefaults(NicProfile):
    def decode(self, parameters):
        del parameters["apiVersion"], parameters["kind"]
        if {"dhcp", "address"} <= parameters.keys():
            raise ConfigError("set dhcp or address")
        return {"mtu": 1500, **parameters}


def settings(kind, of_class, of_claim):
    """The settings, and the reasons of warnings."""
    configs = [
        {"source": source, "opaque": {"driver": "d", "parameters": {"apiVersion": V1, "kind": KIND, **own}}}
        for source, own in (("FromClaim", of_claim), ("FromClass", of_class))
    ]
    reasons = []
    profile = CheckedProfile(kind(ProfileOptions(), None), lambda reason, text: reasons.append(reason))
    allocation = parse_allocation({"devices": {"config": configs}}, "c")
    return settings_of(profile, allocation.configs, "r", "uid"), reasons


@pytest.mark.parametrize(
    ("kind", "of_class", "of_claim", "merged"),
    [
        (NicProfile, {"subnet": "a", "mtu": 9000}, {"vlan": 5}, {"subnet": "a", "mtu": 9000, "vlan": 5}),
        (NicProfile, {"mtu": 9000}, {"mtu": 1500}, {"mtu": 1500}),
        (NicProfile, {"apiVersion": V1BETA1, "subnetID": "a"}, {"vlan": 5}, {"subnet": "a", "vlan": 5}),
        (WithDefaults, {"mtu": 9000}, {"vlan": 5}, {"mtu": 9000, "vlan": 5}),
        (WithDefaults, {"q": {"a": 1, "b": [1]}}, {"q": {"b": [2]}}, {"mtu": 1500, "q": {"a": 1, "b": [2]}}),
    ],
)
def test_fields_are_merged(kind, of_class, of_claim, merged):
    assert settings(kind, of_class, of_claim) == (merged, [])


def test_a_config_that_excludes_that_of_the_class_replaces_it_with_a_warning():
    found = settings(WithDefaults, {"dhcp": True}, {"address": "a"})
    assert found == ({"mtu": 1500, "address": "a"}, ["SettingsReplaced"])


def test_an_error_names_the_config_that_has_it():
    with pytest.raises(ConfigError, match="config of the DeviceClass"):
        settings(NicProfile, {"mtu": 1}, {"mtu": 1500})
    with pytest.raises(ConfigError, match="config of the claim"):
        settings(NicProfile, {"mtu": 1500}, {"mtu": 1})


class NeedsSubnet(NicProfile):
    def decode(self, parameters):
        if "subnet" not in parameters:
            raise ConfigError("parameters.subnet: required")
        return super().decode(parameters)


def test_class_or_claim_can_leave_a_required_field_to_the_other():
    for configs in permutations([{"mtu": 9000}, {"subnet": "a"}]):
        assert settings(NeedsSubnet, *configs) == ({"subnet": "a", "mtu": 9000}, [])


@pytest.mark.parametrize(
    ("of_class", "of_claim", "problem"),
    [
        ({"subnet": "a"}, {"mtu": 1}, "config of the claim .*mtu"),
        ({"mtu": 1}, {"subnet": "a"}, "merged configs .*mtu"),
        ({"mtu": 9000}, {"subnet": "a", "vlna": 5}, "merged configs .*vlna"),
        ({"mtu": 9000}, {"vlan": 5}, "subnet: required"),
    ],
)
def test_an_error_asks_for_no_field_that_the_other_config_has(of_class, of_claim, problem):
    with pytest.raises(ConfigError, match=problem):
        settings(NeedsSubnet, of_class, of_claim)
