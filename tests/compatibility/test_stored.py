"""Stored data opens whole. Each folder of `stored` was written by the commit of its name: never edit it."""

import json
import shutil
from pathlib import Path

import pytest
from harness.cli.commands import Cli

from affinity_driver import cli
from affinity_driver.cdi import CdiDirectory
from affinity_driver.disk import Disk
from affinity_driver.hardware import MockDevices
from affinity_driver.prepare import DeviceState
from affinity_driver.profiles import ProfileOptions, fpga
from affinity_driver.state import checkpoint
from affinity_driver.testing import Node
from sharing_affinity.api import Record, RecordedResult, parse_affinity_driver, parse_claim, parse_pod
from sharing_affinity.api.core.nodes import PodToleration
from sharing_affinity.api.parsing.reader import format_time
from sharing_affinity.api.sharing import rollout
from sharing_affinity.api.sharing.node_groups import parse_node_group
from sharing_affinity.api.stored import moves, record

STORED = Path(__file__).parent / "stored"
DRIVER = "nic.sharingaffinity.dev"


def load(name):
    return json.loads((STORED / name).read_bytes())


def part_of(new, old):
    """``new`` without the fields that ``old`` lacks."""
    if isinstance(old, dict):
        return {key: part_of(new[key], old[key]) for key in old}
    return [part_of(*pair) for pair in zip(new, old, strict=True)] if isinstance(old, list) else new


@pytest.mark.parametrize(
    ("commit", "profile", "files"), [("0aa2d0b", "nic", 1), ("c90b21c", "nic", 3), ("3222afc2", "fpga", 2)]
)
def test_cdi_files_have_the_completed_claims_of_the_checkpoint(commit, profile, files):
    claims = checkpoint.decode((STORED / commit / "checkpoint.json").read_bytes()).claims
    cdi = CdiDirectory(STORED / commit, f"{profile}.sharingaffinity.dev", profile, Disk())
    recovered = cdi.recover()
    assert len(recovered) == files
    assert recovered == {uid: claim for uid, claim in claims.items() if claim.phase == "Completed"}
    for uid, claim in recovered.items():
        spec = load(cdi.file(uid))
        assert cdi.device_id(uid, claim.shares[0]) == f"{spec['kind']}={spec['devices'][0]['name']}"


def test_device_nodes_and_mounts_would_be_written_alike(tmp_path, monkeypatch):
    """The files are those of a driver in /tmp/node. A container that restarts reads them again."""
    monkeypatch.setattr(fpga.FpgaProfile, "program_seconds", 0.0)
    node = Node(fpga.FpgaProfile, tmp_path)
    node.prepare("video", "fpga0", {"apiVersion": fpga.V1, "kind": fpga.KIND, "bitstream": "codec"})
    node.prepare("monitor", "fpga0", admin=True)
    old = {file.name: load(file) for file in (STORED / "3222afc2").glob("fpga.*.json")}
    texts = {file.name: file.read_text() for file in (tmp_path / "cdi").iterdir()}
    new = {name: json.loads(text.replace(str(tmp_path), "/tmp/node")) for name, text in texts.items()}
    assert len(old) == 2
    for spec in old.values():
        # The two changes for user namespaces: a file of zeros has the device's name, and variables its path.
        edits = spec["devices"][0]["containerEdits"]
        zeros = "/tmp/node/plugins/fpga.sharingaffinity.dev/hardware/zeros"
        edits["mounts"][0] |= {"hostPath": zeros, "options": ["bind", "ro", "nosuid"]}
        paths = ["FPGA_DEVICE_FILE=/dev/zero", "FPGA_FPGA0_DEVICE_FILE=/dev/zero"]
        edits["env"] = sorted([*edits["env"], *paths], key=lambda entry: entry.partition("=")[0])
    assert part_of(new, old) == old


@pytest.mark.parametrize("with_checkpoint", [True, False])
def test_the_claims_of_stored_cdi_files_keep_their_names_paths_and_variables(tmp_path, with_checkpoint):
    shutil.copytree(STORED / "3222afc2", tmp_path / "cdi")
    plugin = tmp_path / "plugins" / fpga.GROUP
    plugin.mkdir(parents=True)
    stored = checkpoint.decode((STORED / "3222afc2/checkpoint.json").read_bytes())
    if with_checkpoint:
        shutil.copy(STORED / "3222afc2/checkpoint.json", plugin)
    profile = fpga.FpgaProfile(ProfileOptions(), MockDevices(plugin / "hardware", stored.boot_id))
    cdi = CdiDirectory(tmp_path / "cdi", fpga.GROUP, "fpga", Disk())
    assert len(DeviceState(plugin, profile, cdi, stored.boot_id, Disk()).start().claims) == 2
    for uid in stored.claims:
        old, new = load(f"3222afc2/{cdi.file(uid).name}"), load(cdi.file(uid))
        before, after = (spec["devices"][0].pop("containerEdits") for spec in (old, new))
        assert new == old
        assert set(before["env"]) < set(after["env"])
        assert after["deviceNodes"] == before["deviceNodes"]
        assert [m["containerPath"] for m in after["mounts"]] == [m["containerPath"] for m in before["mounts"]]
        assert all(Path(mount["hostPath"]).exists() for mount in after["mounts"])


def test_status_shows_the_checkpoint(tmp_path, capsys):
    shutil.copytree(STORED / "c90b21c", tmp_path / "plugins" / DRIVER)
    assert cli.main(["status", f"--kubelet-root-dir={tmp_path}", "-o", "json"]) == 0
    holder = {
        "namespace": "default",
        "claim": "old-b-nic-lxgn9",
        "uid": "d93be0de-1f9e-46e8-98f1-b23d5c62e4a9",
        "request": "nic",
        "shareID": "9f47969c-dfcc-46c3-ba6e-cdc9b14ea3ac",
        "keys": {"subnet": "b"},
        "adminAccess": False,
        "phase": "Completed",
    }
    wanted = {
        "bootID": "e5b61dcf-7725-4d04-8cdb-7e396e0127a7",
        "devices": {"eth1": [{"claim": "old-a1-nic-nvwcd"}, {"claim": "old-a2-nic-tnrgz"}], "eth2": [holder]},
        "hardware": {"eth1": {"lock": {"subnet": "a"}, "programmed": {}, "fault": ""}},
    }
    assert part_of(json.loads(capsys.readouterr().out), wanted) == wanted


def test_claim_records():
    results = (
        RecordedResult(
            "nic/fast", "nic.example.com", "node-a", "eth1", "s1", (("pkey", "7"), ("subnet", "süd"))
        ),
        RecordedResult("admin", "nic.example.com", "node-a", "eth2", "", ()),
    )
    text = (STORED / "476c0ca/record.json").read_text("utf-8")
    assert record.decode(text) == Record("a1", "2026-01-02T03:04:05Z", results)

    share = "4a5f365c-96ad-4ee2-8671-cd6ef424d53d"
    result = RecordedResult("nic", DRIVER, "node-a", "eth1", share, (("subnet", "a"),))
    claim = parse_claim(load("c90b21c/claims.json")["items"][0])
    assert claim.record == Record("a353097ecd67440680a27b7df40491b1", "2026-12-24T23:24:02Z", (result,))


def test_extractors_annotations():
    first = rollout.decode((STORED / "a267625/extractors.json").read_text())
    assert {e.name: e.expression for e in first.extractors} == {
        "pkey": "object.pkey",
        "subnet": "object.subnet",
    }
    assert not first.hold

    item = load("c90b21c/crs.json")["items"][1]
    held = rollout.rolled_out([item])
    assert [extractor.as_json() for extractor in held.extractors] == item["spec"]["sharingAffinity"]
    assert held.hold


def test_slices_and_claims_give_the_same_locks(tmp_path, capsys):
    files = [f"-f{STORED}/c90b21c/{name}.json" for name in ("crs", "claims")]
    before = load("c90b21c/locks.json")
    assert part_of(Cli(tmp_path, capsys).answer("locks", *files), before) == before


def test_affinity_driver():
    driver = parse_affinity_driver(load("c6aebd8/driver.json"))
    assert (driver.meta.name, driver.unsupported) == ("nic.example.com", ())
    assert [extractor.as_json() for extractor in driver.extractors] == [
        {
            "name": "subnet",
            "apiGroup": "nic.example.com",
            "kind": "NICConfig",
            "expression": "parameters.subnet",
        },
        {"name": "vlan", "expression": 'has(object.vlan) ? object.vlan : ""'},
    ]


def test_node_group():
    group = parse_node_group(load("8f45d1e/node-group.json"))
    assert (group.name, group.autoscaler, group.unsupported) == ("nics", "Karpenter", ())
    assert group.device_classes == {"shared-nic-stored.sharingaffinity.dev"}
    assert group.node_selector == {"karpenter.sh/nodepool": "stored"}
    assert group.tolerations == (PodToleration("example.com/nics", "Equal", "yes", "NoSchedule"),)
    assert (group.max_nodes, group.startup_timeout) == (10, 8)
    assert (group.pause.failures, format_time(group.pause.until)) == (1, "2026-12-25T22:17:54Z")


@pytest.mark.parametrize(
    "old",
    [
        *load("c90b21c/crs.json")["items"][:4],
        *(load(f"{commit}/driver.json") for commit in ("c6aebd8", "2f432aa1", "2766929e")),
        load("8f45d1e/node-group.json"),
        load("adbb6aa/node-group-paused.json")["items"][0],
        load("2948ed99/node-group.json")["items"][0],
        *(raw for raw in load("3222afc2/cluster.json")["items"] if raw["kind"] == "SharingAffinityDriver"),
        *(
            raw
            for commit in ("9d85951a", "685595ed", "2948ed99")
            for raw in load(f"{commit}/cluster.json")["items"]
            if raw["kind"].startswith("SharingAffinity")
        ),
    ],
    ids=lambda old: old["kind"],
)
def test_the_api_server_keeps_every_field(control_plane, old):
    path, name = f"/apis/{old['apiVersion']}/{old['kind'].lower()}s", f"stored-{old['metadata']['name']}"
    made = control_plane.request("POST", path, {**old, "metadata": {"name": name}})
    try:
        stored = control_plane.request("PUT", f"{path}/{name}/status", {**made, "status": old["status"]})
        default = {"observedGeneration": 0} if old["kind"] == "SharingAffinityDriver" else {}
        assert (stored["spec"], stored["status"]) == (old["spec"], default | old["status"])
    finally:
        control_plane.request("DELETE", f"{path}/{name}")


@pytest.mark.parametrize(("commit", "spreads"), [("2f432aa1", False), ("2766929e", True)])
def test_the_allocation_policy(commit, spreads):
    driver = parse_affinity_driver(load(f"{commit}/driver.json"))
    assert (driver.spreads, driver.unsupported) == (spreads, ())


def test_plans_of_waiting_pods():
    pods = (
        {"metadata": {"name": "p"}, "status": {"conditions": [c]}} for c in load("39e537f/conditions.json")
    )
    devices, victims = ((DRIVER, "rack/node-a", "eth1"),), ("0b0e5a1c-6f1d-4d5e-9a51-3f2f6f0c7a11",)
    assert [parse_pod(pod).plan for pod in pods] == [
        (1798221600.0, "node-a", devices, victims, False, (), (), ()),
        (1798221600.0, "node-a", devices, (), True, (), (), ()),
        (1798221600.0, "", (), (), True, (), (), ()),
    ]


def test_an_open_move_without_a_destination():
    raw = load("c79c393c/released-pod.json")
    move = parse_pod(raw).move
    assert (move.deployment, move.template_hash, move.destination) == ("chat", "5c8d9f7b66", None)
    assert (move.is_new(raw["metadata"]["uid"]), move.is_new("11111111-2222")) == (False, True)
    (owner,) = moves.restoring(raw, move)["metadata"]["ownerReferences"]
    assert (owner["name"], owner["uid"]) == ("chat-5c8d9f7b66", "7d1f0c52-3a9e-4b6b-8c44-1e5a2b9d0f63")
