"""The entries in status.devices."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from harness.driver.driver_rig import nic_claim

from affinity_driver.claims.status import MAX_MESSAGE, prepared_entries, refused_entries, timed
from affinity_driver.errors import HardwareError, IncompatibleError
from affinity_driver.state.prepared import Share

DRIVER = "nic.example.com"


def report(share: Share) -> dict[str, Any]:
    return {"data": {"keys": dict(share.keys)}}


def types(entry: Mapping[str, Any]) -> dict[str, tuple[str, str]]:
    return {c["type"]: (c["status"], c["reason"]) for c in entry["conditions"]}


class TestEntries:
    def test_one_entry_for_each_share(self) -> None:
        first, second = prepared_entries(DRIVER, nic_claim("1", "a", "eth1", "eth2"), report)
        assert (first["device"], second["device"]) == ("eth1", "eth2")
        assert types(first) == {"Ready": ("True", "Prepared"), "AffinityLocked": ("True", "Locked")}
        assert first["data"] == {"keys": {"subnet": "a"}}
        assert "networkData" not in first

    def test_admin_access_is_reported_once_per_device(self) -> None:
        claim = nic_claim("1", "a")
        (share,) = claim.shares
        watcher = replace(share, admin=True, share_id=None)
        (entry,) = prepared_entries(DRIVER, replace(claim, shares=(watcher, watcher)), report)
        assert types(entry)["AffinityLocked"] == ("False", "AdminAccess")
        assert "shareID" not in entry

    def test_entries_of_a_refused_claim(self) -> None:
        claim = nic_claim("1", "a")
        (entry,) = refused_entries(DRIVER, claim, IncompatibleError("x" * 5000, "subnet"))
        assert types(entry) == {
            "Ready": ("False", "Incompatible"),
            "AffinityLocked": ("False", "NotPrepared"),
        }
        assert len(entry["conditions"][0]["message"]) == MAX_MESSAGE
        assert "data" not in entry

    def test_transition_times_change_with_the_status(self) -> None:
        claim = nic_claim("1", "a")
        before = timed(prepared_entries(DRIVER, claim, report), [], "T1")
        assert {c["lastTransitionTime"] for c in before[0]["conditions"]} == {"T1"}
        assert timed(prepared_entries(DRIVER, claim, report), before, "T2") == before
        after = timed(refused_entries(DRIVER, claim, HardwareError("no")), before, "T2")
        assert {c["lastTransitionTime"] for c in after[0]["conditions"]} == {"T2"}
