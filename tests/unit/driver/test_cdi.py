"""CDI specs and their files."""

import json
from pathlib import Path

import pytest
import yaml
from harness.builders.driver_objects import claim, share

from affinity_driver.cdi import ANNOTATION, CdiDirectory, device_name, spec
from affinity_driver.disk import Disk
from affinity_driver.state.prepared import Phase, PreparedClaim


class TestCdi:
    def test_one_device_for_each_share(self) -> None:
        two = claim("1f", share(), share(device="eth2", share_id=None))
        environment = {device_name(two.uid, each): {"A": each.device} for each in two.shares}
        body = spec("nic.example.com/nic", two, environment)
        assert body["cdiVersion"] == "0.6.0"
        assert [device["name"] for device in body["devices"]] == ["1f-eth1-s-1f", "1f-eth2"]
        assert body["devices"][0]["containerEdits"] == {"env": ["A=eth1"]}

    def test_two_requests_for_one_dedicated_device_are_one_cdi_device(self) -> None:
        twice = PreparedClaim(
            "1", "t", "c", Phase.COMPLETED, (share(share_id=None), share(share_id=None, request="other"))
        )
        body = spec("k/c", twice, {"1-eth1": {"A": "1"}})
        assert len(body["devices"]) == 1

    def test_files_are_ours_readable_and_recoverable(self, tmp_path: Path) -> None:
        directory = CdiDirectory(tmp_path, "nic.example.com", "nic", Disk())
        one = claim("1", share())
        environment = {device_name("1", one.shares[0]): {"A": "1"}}
        assert directory.ensure(one, environment)
        assert not directory.ensure(one, environment)
        (path,) = tmp_path.iterdir()
        assert path.name == "nic.example.com-nic_1.json"
        assert path.stat().st_mode & 0o777 == 0o644
        (tmp_path / "vendor.com-gpu_2.json").write_text("{}")
        assert directory.claims() == {"1"}
        assert directory.recover() == {"1": one}
        path.write_text("{}")
        assert directory.recover() == {}
        assert directory.remove("1")
        assert not directory.remove("1")

    @pytest.mark.parametrize(
        "value", ["\U0001f680", "\\ud83d\\ude80", "\\\U0001f680", "é\x7f\x85\u2028\ufffe\n"]
    )
    def test_a_yaml_parser_reads_each_value_as_written(self, tmp_path: Path, value: str) -> None:
        directory, one = CdiDirectory(tmp_path, "nic.example.com", "nic", Disk()), claim("1", share(value))
        directory.ensure(one, {device_name("1", one.shares[0]): {"A": value}})
        data = directory.file("1").read_bytes()
        assert yaml.safe_load(data) == json.loads(data)
        assert json.loads(data)["devices"][0]["containerEdits"]["env"] == [f"A={value}"]
        assert directory.recover() == {"1": one}

    def test_the_vendor_begins_with_a_letter_and_files_keep_their_names(self, tmp_path: Path) -> None:
        directory, one = CdiDirectory(tmp_path, "5g.example.com", "radio", Disk()), claim("1", share())
        directory.ensure(one, {device_name("1", one.shares[0]): {"A": "1"}})
        kind = json.loads((tmp_path / "5g.example.com-radio_1.json").read_bytes())["kind"]
        assert kind == "dra_5g.example.com/radio"
        assert directory.device_id("1", one.shares[0]) == f"{kind}=1-eth1-s-1"

    def test_annotation_is_a_string(self) -> None:
        body = spec("k/c", claim("1", share()), {device_name("1", claim("1", share()).shares[0]): {"A": "1"}})
        assert isinstance(body["annotations"][ANNOTATION], str)
