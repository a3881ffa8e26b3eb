"""The slices of a pool."""

from typing import Any

import pytest
from harness.builders.driver_objects import SLOTS, pool

from affinity_driver.publish.slices import (
    METADATA_SLICES,
    RESOURCE_SLICES,
    Device,
    member_name,
    members,
    natural,
    problems,
)
from sharing_affinity.api import Extractor


class TestDesired:
    def test_metadata_comes_before_devices_and_carries_no_devices(self) -> None:
        metadata, devices = members(pool())
        assert (metadata.collection, devices.collection) == (METADATA_SLICES, RESOURCE_SLICES)
        assert "devices" not in metadata.body["spec"]
        assert "sharingAffinity" not in devices.body["spec"]

    @pytest.mark.parametrize(("fenced", "device_count"), [(True, 3), (False, 2)])
    def test_counts(self, fenced: bool, device_count: int) -> None:
        """150 devices: 3 slices of 64 with taints, 2 of 128 without; 9 extractors: 2 metadata slices."""
        wanted = members(pool(150, 9, fenced))
        metadata = [member.body for member in wanted if member.collection == METADATA_SLICES]
        slices = [member.body for member in wanted if member.collection == RESOURCE_SLICES]
        assert len(metadata) == 2
        assert {body["spec"]["pool"]["resourceSliceCount"] for body in metadata} == {
            len(metadata) + len(slices)
        }
        assert {body["spec"]["pool"]["resourceSliceCount"] for body in slices} == {device_count}

    def test_taint_fence_is_on_every_device_beside_its_own_taints(self) -> None:
        own = {"key": "example.com/broken", "effect": "NoExecute"}
        (_, devices) = members(
            pool(devices=(Device("eth0", {}, SLOTS, taints=(own,)), Device("eth1", {}, SLOTS)))
        )
        first, second = devices.body["spec"]["devices"]
        fence = {"key": "sharingaffinity.dev/managed", "effect": "NoSchedule"}
        assert first["taints"] == [own, fence]
        assert second["taints"] == [fence]

    def test_no_fence_means_no_taint(self) -> None:
        for device in members(pool(fenced=False))[1].body["spec"]["devices"]:
            assert "taints" not in device

    def test_owner_is_the_node(self) -> None:
        for member in members(pool()):
            (owner,) = member.body["metadata"]["ownerReferences"]
            assert (owner["kind"], owner["name"], owner["uid"]) == ("Node", "node-a", "u-1")

    def test_order_of_devices_does_not_depend_on_the_profile(self) -> None:
        shuffled = pool(devices=tuple(Device(f"eth{number}", {}, SLOTS) for number in (10, 2, 1)))
        names = [device["name"] for device in members(shuffled)[1].body["spec"]["devices"]]
        assert names == ["eth1", "eth2", "eth10"]

    def test_empty_pool_has_one_empty_slice(self) -> None:
        (_, devices) = members(pool(0))
        assert devices.body["spec"]["devices"] == []

    def test_names_sort_in_order_and_are_valid(self) -> None:
        names = [member_name(index, "nic.example.com", "node-a") for index in range(300)]
        assert names == sorted(names)
        assert names[0] == "00000-nic.example.com-node-a"

    def test_long_pool_names_get_a_hash(self) -> None:
        long = member_name(0, "nic.example.com", "n" * 253)
        assert len(long) <= 253
        assert long != member_name(0, "nic.example.com", "n" * 252)
        assert member_name(0, "d", "a/b") != member_name(0, "d", "a-b")

    def test_natural_order(self) -> None:
        assert sorted(["eth10", "eth9", "a", "1"], key=natural) == ["1", "a", "eth9", "eth10"]


class TestProblems:
    def test_good_pool(self) -> None:
        assert problems(pool(100, 8)) == []

    @pytest.mark.parametrize(
        ("changes", "expected"),
        [
            ({"devices": (Device("eth0", {}, SLOTS), Device("eth0", {}, SLOTS))}, "2 times"),
            ({"devices": (Device("Eth_0", {}, SLOTS),)}, "DNS label"),
            ({"devices": (Device("e", {f"a{n}": {"int": n} for n in range(32)}, SLOTS),)}, "attributes"),
            ({"devices": (Device("e", {}, {"slots": {"value": "1"}}),)}, "need a requestPolicy"),
            ({"devices": (Device("e", {}, SLOTS, shareable=False),)}, "others cannot have one"),
            ({"devices": (Device("e", {}, SLOTS, taints=({"key": "k"},) * 16),)}, "taints"),
            ({"extractors": (Extractor("a", "x"), Extractor("a", "y"))}, "2 times"),
            ({"extractors": (Extractor("a b", "x"),)}, "qualified name"),
            ({"extractors": (Extractor("a", ""),)}, "0 bytes"),
            ({"extractors": (Extractor("a", "é" * 5121),)}, "10242 bytes"),
        ],
    )
    def test_bad_pools(self, changes: dict[str, Any], expected: str) -> None:
        (problem,) = problems(pool(**changes))
        assert expected in problem
