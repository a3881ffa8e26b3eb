"""The leader's report in its Lease."""

import json
from dataclasses import replace

import pytest

from sharing_affinity import __version__
from sharing_affinity.engine import Options
from sharing_affinity.engine.types import ScoringStrategy
from sharing_affinity.runtime.leader.leader_report import ANNOTATION, Leader, decode, encode

OPTIONS = Options(
    False, False, frozenset({"a", "b"}), True, 1.5, 2.0, withhold_failing=True, grace=7.0, reopen_after=9.0
)
OPTIONS = replace(OPTIONS, packing=False, clean_reserve=0.25, scoring_strategy=ScoringStrategy.MOST_ALLOCATED)
OPTIONS = replace(OPTIONS, spread_devices=2, move_pods=True, repack=True, repack_moves=5)


def lease(holder, written):
    return {"metadata": {"annotations": written}, "spec": {"holderIdentity": holder}}


@pytest.mark.parametrize("holder", ["one", ""])
def test_leader_settings_round_trip_through_a_held_or_released_lease(holder):
    found = decode(lease(holder, encode("one", OPTIONS, ["blind"])))
    assert found == Leader(holder, False, __version__, OPTIONS, ("blind",))


@pytest.mark.parametrize(
    ("strategy", "most_allocated", "least_stranded"),
    [("LeastStranded", False, True), ("LeastAllocated", False, False), ("MostAllocated", True, False)],
)
def test_lease_stores_the_scoring_strategy_in_the_format_of_earlier_versions(
    strategy, most_allocated, least_stranded
):
    options = Options(scoring_strategy=ScoringStrategy(strategy))
    written = encode("one", options, [])
    report = json.loads(written[ANNOTATION])
    assert (report["mostAllocated"], report["leastStranded"]) == (most_allocated, least_stranded)
    assert decode(lease("one", written)).options == options


@pytest.mark.parametrize(
    "written",
    [
        encode("before", OPTIONS, []),
        {},
        *({ANNOTATION: text} for text in ("{", "[]", '{"identity": "one"}')),
    ],
)
def test_leader_report_in_the_lease_is_ignored_if_damaged_or_from_another_process(written):
    assert decode(lease("one", written)) == Leader("one")


def test_leader_that_reports_no_setting_for_local_data_deletes_none():
    """0.8.0 does not have the setting."""
    report = json.loads(encode("one", replace(OPTIONS, delete_emptydir_data=True), [])[ANNOTATION])
    del report["deleteEmptyDirData"]
    assert decode(lease("one", {ANNOTATION: json.dumps(report)})).options == OPTIONS


def test_report_without_settings_still_names_the_version():
    written = {ANNOTATION: json.dumps({"identity": "one", "version": "0.2.0"})}
    assert decode(lease("one", written)) == Leader("one", version="0.2.0")
