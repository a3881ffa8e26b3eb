"""Comparing slices with what the API server has stored."""

from affinity_driver.publish.compare import differences, gates_of, same


class TestSemantic:
    def test_quantities_by_value_under_capacity_only(self) -> None:
        assert same({"capacity": {"a": {"value": "1000m"}}}, {"capacity": {"a": {"value": "1"}}})
        assert not same({"attributes": {"a": {"string": "1.0"}}}, {"attributes": {"a": {"string": "1"}}})
        assert not same({"capacity": {"a": {"value": "broken"}}}, {"capacity": {"a": {"value": "1"}}})

    def test_missing_fields_equal_empty_ones(self) -> None:
        assert same({"a": [], "b": None, "c": False}, {})
        assert not same({"a": [1]}, {})

    def test_time_of_a_taint_counts_only_when_we_set_it(self) -> None:
        assert same({"key": "k"}, {"key": "k", "timeAdded": "t"})
        assert not same({"key": "k", "timeAdded": "other"}, {"key": "k", "timeAdded": "t"})

    def test_order_of_devices_is_a_difference(self) -> None:
        assert not same([{"name": "a"}, {"name": "b"}], [{"name": "b"}, {"name": "a"}])

    def test_true_is_not_one(self) -> None:
        assert not same({"a": True}, {"a": 1})

    def test_dropped_fields_are_named_with_their_gate(self) -> None:
        sent = {"devices": [{"name": "a", "allowMultipleAllocations": True, "taints": [{"key": "k"}]}]}
        got = {"devices": [{"name": "a"}]}
        paths = list(differences(sent, got, "spec"))
        assert paths == ["spec.devices[0].allowMultipleAllocations", "spec.devices[0].taints"]
        assert gates_of(paths) == ["DRAConsumableCapacity", "DRADeviceTaints"]

    def test_fields_added_by_the_server_are_ignored(self) -> None:
        assert not list(differences({"a": 1}, {"a": 1, "b": 2}))
