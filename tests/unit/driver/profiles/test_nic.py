"""The NIC profile."""

from typing import Any

import pytest

from affinity_driver.errors import ConfigError
from affinity_driver.profiles import PROFILES, ProfileOptions


class TestNic:
    def decode(self, **parameters: Any) -> dict[str, Any]:
        made = PROFILES["nic"](ProfileOptions(), None)  # type: ignore[arg-type]
        return made.decode({"kind": "NICConfig", **parameters})

    def test_both_versions_give_the_same_settings(self) -> None:
        new = self.decode(apiVersion="nic.sharingaffinity.dev/v1", subnet="a", mtu=1500)
        old = self.decode(apiVersion="nic.sharingaffinity.dev/v1beta1", subnetID="a", mtu=1500)
        assert new == old == {"subnet": "a", "mtu": 1500}

    @pytest.mark.parametrize(("version", "field"), [("v1", "subnetID"), ("v1beta1", "subnet")])
    def test_a_field_of_the_other_version_is_unknown(self, version: str, field: str) -> None:
        with pytest.raises(ConfigError, match=f"parameters.{field}: unknown field"):
            self.decode(apiVersion=f"nic.sharingaffinity.dev/{version}", **{field: "a"})
