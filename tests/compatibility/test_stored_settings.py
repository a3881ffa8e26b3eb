"""Dumps of clusters with the operator of 0.4.0, the first one with `podLabel`, and 0.6.0 mean the same today.

In the first, an adopted driver has a `field` and `keepsSetting`, and another driver publishes `keepsSetting`.
The pod `low` has given way to `urgent`. In the second, the adopted driver has got a key from a pod label.
The pod `a` is older than that key, `plain` has no label, and `online` was relabelled to `offline`.
In the third, the driver has `allocationPolicy: Spread`. The pod `plain` got its label after its device.
"""

import json
from pathlib import Path

import pytest
from harness.builders import objects as o
from harness.cli.commands import Cli

from sharing_affinity.api import names, parse_affinity_driver, parse_claim
from sharing_affinity.api.dra import pod_labels
from sharing_affinity.api.stored import record

STORED, LABEL = Path(__file__).parent / "stored", "example.com/tier"
RELEASE, WITH_LABELS, WITH_SPREAD = "9d85951a", "685595ed", "2948ed99"


def stored(commit, kind):
    items = json.loads((STORED / commit / "cluster.json").read_text())["items"]
    return {raw["metadata"]["name"]: raw for raw in items if raw["kind"] == kind}


@pytest.fixture
def cli(tmp_path, capsys):
    return Cli(tmp_path, capsys)


@pytest.mark.parametrize("commit", [RELEASE, WITH_LABELS, WITH_SPREAD])
def test_records_and_extractors_would_be_written_alike(commit):
    for raw in stored(commit, "ResourceClaim").values():
        assert (
            record.encode(parse_claim(raw).record) == raw["metadata"]["annotations"][names.RECORD_ANNOTATION]
        )
    (raw,) = stored(commit, "SharingAffinityDriver").values()
    driver = parse_affinity_driver(raw)
    assert (driver.keeps_setting, driver.spreads) == (commit != WITH_SPREAD, commit == WITH_SPREAD)
    assert driver.unsupported == ()
    assert [extractor.as_json() for extractor in driver.extractors] == raw["spec"]["sharingAffinity"]


@pytest.mark.parametrize(("commit", "last"), [(RELEASE, 4), (WITH_LABELS, 1), (WITH_SPREAD, 0)])
def test_locks_and_last_settings_are_those_that_the_operator_showed(cli, commit, last):
    pools = cli.answer("locks", f"-f{STORED / commit}/cluster.json")["pools"]
    found = {(pool["pool"], row["device"]): row for pool in pools for row in pool["devices"]}
    views = stored(commit, "SharingAffinityPool").values()
    shown = {(view["spec"]["pool"], row["name"]): row for view in views for row in view["status"]["devices"]}
    assert found.keys() == shown.keys()
    assert sum("lastSetting" in row for row in shown.values()) == last
    for device, row in shown.items():
        for field in ("state", "lock", "lastSetting"):
            assert found[device].get(field) == row.get(field), (device, field)


def test_a_claim_that_gave_way_knows_its_node():
    claim = parse_claim(stored(RELEASE, "ResourceClaim")["low"])
    assert (claim.allocation, claim.record.released_from) == (None, "n2-team")


def test_the_label_is_in_the_allocation_and_in_the_record():
    raw = stored(WITH_LABELS, "ResourceClaim")["online"]
    claim = parse_claim(raw)
    assert pod_labels.read(claim.allocation.configs[-1]) == {LABEL: "online"}
    assert raw["status"]["allocation"]["devices"]["config"][-1] == pod_labels.entry({LABEL: "online"})
    (result,) = claim.record.results
    assert (result.keys, result.label_keys) == ((("subnet", "a"),), (("tier", "online"),))


def test_a_label_that_the_pod_lacked_is_stored_as_empty():
    raw = stored(WITH_SPREAD, "ResourceClaim")["plain"]
    assert pod_labels.read(parse_claim(raw).allocation.configs[-1]) == {LABEL: ""}
    assert raw["status"]["allocation"]["devices"]["config"][-1] == pod_labels.entry({LABEL: ""})


@pytest.mark.parametrize(
    ("commit", "subnet", "tier", "device"),
    [
        (RELEASE, "a", "", "eth1"),
        (RELEASE, "b", "", "eth2"),
        (RELEASE, "c", "", "eth3"),
        (WITH_LABELS, "a", "", "eth1"),
        (WITH_LABELS, "a", "online", "eth2"),
        (WITH_LABELS, "a", "offline", "eth3"),
    ],
)
def test_a_new_pod_gets_the_device_that_has_or_had_its_setting(cli, commit, subnet, tier, device):
    claim = o.claim("new") | {"spec": stored(commit, "ResourceClaim")["a"]["spec"]}
    claim["spec"]["devices"]["config"][0]["opaque"]["parameters"]["subnet"] = subnet
    pod = o.pod("new", nodeSelector={"kubernetes.io/hostname": "n1-team"})
    pod["metadata"]["labels"] = {LABEL: tier}
    files = f"-f{STORED / commit}/cluster.json", "-f", cli.file(claim, pod)
    answer = cli.answer("simulate", *files, warning="eth2 is mixed" * (tier == "online"))
    (new,) = (one["allocation"] for one in answer["claims"] if one["name"] == "new")
    assert [one["device"] for one in new["devices"]["results"]] == [device]
