"""The writes that a pool needs."""

import copy
from dataclasses import replace
from typing import Any

import pytest
from harness.builders.driver_objects import pool

from affinity_driver.publish.plan import Verb, fence_ages, has_open_devices, keep_fence_age, plan
from affinity_driver.publish.slices import METADATA_SLICES, RESOURCE_SLICES, Member, members


def stored(member: Member, generation: int) -> dict[str, Any]:
    """The object as an API server would hold it after creation."""
    body = copy.deepcopy(member.with_generation(generation))
    body["metadata"] |= {"uid": f"uid-{member.name}", "resourceVersion": "1"}
    for device in body["spec"].get("devices", ()):
        for taint in device.get("taints", ()):
            taint.setdefault("timeAdded", "2026-01-01T00:00:00Z")
    return body


def existing(wanted: tuple[Member, ...], generation: int) -> dict[str, list[dict[str, Any]]]:
    found: dict[str, list[dict[str, Any]]] = {RESOURCE_SLICES: [], METADATA_SLICES: []}
    for member in wanted:
        found[member.collection].append(stored(member, generation))
    return found


class TestPlan:
    def test_nothing_to_do(self) -> None:
        wanted = members(pool(100))
        assert plan(wanted, existing(wanted, 7)).writes == ()

    @pytest.mark.parametrize("keeps", [True, False])
    def test_keeps_setting_changes_within_a_generation(self, keeps: bool) -> None:
        before, wanted = (members(replace(pool(100), keeps_setting=one)) for one in (not keeps, keeps))
        todo = plan(wanted, existing(before, 7))
        (write,) = todo.writes
        assert (todo.generation, write.verb, write.collection) == (7, Verb.UPDATE, METADATA_SLICES)
        assert write.body["spec"]["pool"]["generation"] == 7
        assert write.body["spec"].get("keepsSetting", False) is keeps
        assert plan(wanted, existing(wanted, 7)).writes == ()

    def test_a_new_generation_has_keeps_setting_from_its_first_write(self) -> None:
        before, wanted = (members(replace(pool(count), keeps_setting=True)) for count in (2, 3))
        todo = plan(wanted, existing(before, 7))
        assert todo.generation == 8
        assert [write.body["spec"].get("keepsSetting") for write in todo.writes] == [True, None]

    def test_first_publication_is_generation_one_metadata_first(self) -> None:
        todo = plan(members(pool()), {})
        assert todo.generation == 1
        assert [(write.verb, write.collection) for write in todo.writes] == [
            (Verb.CREATE, METADATA_SLICES),
            (Verb.CREATE, RESOURCE_SLICES),
        ]

    def test_after_a_kubelet_restart_the_generation_exceeds_the_metadata(self) -> None:
        """The kubelet deletes ResourceSlices only; a reader may still know generation 7 of both."""
        wanted = members(pool())
        todo = plan(wanted, {METADATA_SLICES: existing(wanted, 7)[METADATA_SLICES]})
        assert todo.generation == 8
        assert [(write.verb, write.body["spec"]["pool"]["generation"]) for write in todo.writes] == [
            (Verb.UPDATE, 8),
            (Verb.CREATE, 8),
        ]

    @pytest.mark.parametrize("side", [RESOURCE_SLICES, METADATA_SLICES])
    def test_one_changed_slice_renews_all(self, side: str) -> None:
        wanted = members(pool(100))
        there = existing(wanted, 3)
        there[side][0]["spec"]["pool"]["resourceSliceCount"] = 99
        todo = plan(wanted, there)
        assert todo.generation == 4
        assert len(todo.writes) == len(wanted)

    def test_mixed_generations_are_replaced(self) -> None:
        wanted = members(pool())
        there = existing(wanted, 3)
        there[METADATA_SLICES][0]["spec"]["pool"]["generation"] = 4
        assert plan(wanted, there).generation == 5

    def test_obsolete_slices_are_deleted_first(self) -> None:
        there = existing(members(pool(150)), 1)
        todo = plan(members(pool(20)), there)
        verbs = [write.verb for write in todo.writes if write.collection == RESOURCE_SLICES]
        assert verbs == [Verb.DELETE, Verb.DELETE, Verb.UPDATE]

    def test_without_affinity_metadata_and_fence_go_together(self) -> None:
        there = existing(members(pool()), 1)
        todo = plan(members(pool(extractors=0, fenced=False)), there)
        assert [(write.verb, write.collection) for write in todo.writes] == [
            (Verb.DELETE, METADATA_SLICES),
            (Verb.UPDATE, RESOURCE_SLICES),
        ]

    def test_a_recreated_node_owns_the_slices(self) -> None:
        there = existing(members(pool()), 1)
        assert len(plan(members(pool(node_uid="u-2")), there).writes) == 2

    def test_immutable_fields_are_replaced_by_delete_and_create(self) -> None:
        wanted = members(pool())
        there = existing(wanted, 1)
        there[RESOURCE_SLICES][0]["spec"]["pool"]["name"] = "other"
        todo = plan(wanted, there)
        verbs = [write.verb for write in todo.writes if write.collection == RESOURCE_SLICES]
        assert verbs == [Verb.DELETE, Verb.CREATE]

    def test_updates_carry_the_version_seen_and_foreign_labels(self) -> None:
        wanted = members(pool())
        there = existing(wanted, 1)
        there[RESOURCE_SLICES][0]["metadata"]["labels"] = {"someone": "else"}
        there[RESOURCE_SLICES][0]["spec"]["devices"].pop()
        update = next(w for w in plan(wanted, there).writes if w.collection == RESOURCE_SLICES)
        assert update.body["metadata"]["resourceVersion"] == "1"
        assert update.body["metadata"]["labels"] == {"someone": "else"}


class TestFenceAge:
    def test_a_republished_fence_keeps_its_age(self) -> None:
        wanted = members(pool())
        ages = fence_ages(existing(wanted, 1)[RESOURCE_SLICES])
        assert ages == {"eth0": "2026-01-01T00:00:00Z", "eth1": "2026-01-01T00:00:00Z"}
        body = keep_fence_age(wanted[1].with_generation(2), {"eth0": "2025-01-01T00:00:00Z"})
        first, second = body["spec"]["devices"]
        assert first["taints"][0]["timeAdded"] == "2025-01-01T00:00:00Z"
        assert "timeAdded" not in second["taints"][0]

    def test_has_open_devices(self) -> None:
        assert not has_open_devices(existing(members(pool()), 1)[RESOURCE_SLICES])
        assert has_open_devices(existing(members(pool(fenced=False)), 1)[RESOURCE_SLICES])
