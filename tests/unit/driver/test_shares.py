"""Shares with device nodes and mounts: through repeated calls, errors, kills, reboots and other versions."""

import json
import os
import shutil
from contextlib import suppress
from dataclasses import replace
from itertools import count
from pathlib import Path

import pytest
from harness.driver.driver_rig import Rig, nic_claim

from affinity_driver.disk import Disk
from affinity_driver.errors import HardwareError, IncompatibleError, PrepareError
from affinity_driver.profiles import PROFILES, ProfileOptions
from affinity_driver.profiles.base import DeviceNode, Mount, ShareProfile
from affinity_driver.state.prepared import Phase, PreparedClaim, Share


class Functions(PROFILES["nic"], ShareProfile):
    """A share is two files, so it can be half set up."""

    def prepare_share(self, share, name):
        assert share.admin or {"pkey": "0xffff", **self.hardware.values(share.device)} == share.keys
        for path in self._files(name):
            if not path.exists():
                self.hardware.disk.write(path, b"")
        function, queue = self._files(name)
        return [DeviceNode(f"/dev/{name}", function), Mount(f"/run/{name}", queue, read_only=False)]

    def unprepare_share(self, share, name):
        self.hardware.disk.sweep_temporaries(self.hardware.directory, name)
        for path in self._files(name):
            self.hardware.disk.remove(path)

    def _files(self, name):
        return [self.hardware.directory / f"{name}.{part}" for part in ("function", "queue")]


class FpgaWithoutShares(PROFILES["fpga"]):
    """The FPGA of 0.2.0."""

    def release(self, device):
        pass


class Killed(BaseException):
    pass


BOTH = nic_claim("1", "a", "eth1", "eth2")


@pytest.fixture(autouse=True)
def no_fsync(monkeypatch):
    monkeypatch.setattr(os, "fsync", lambda descriptor: None)


@pytest.fixture
def rig(tmp_path):
    return Rig.make(tmp_path, profile=Functions)


def edits(rig, uid):
    return [device["containerEdits"] for device in json.loads(rig.state.cdi.file(uid).read_text())["devices"]]


def usable(rig, uid):
    """The number of the claim's device nodes and mounts that exist on the node."""
    files = [file for edit in edits(rig, uid) for kind in ("deviceNodes", "mounts") for file in edit[kind]]
    return sum(Path(file["hostPath"]).exists() for file in files)


def left(rig):
    hardware = (path.name for path in rig.profile.hardware.directory.glob("*"))
    return {*hardware, *rig.cdi_files(), *rig.state.snapshot().claims}


def fail_on(monkeypatch, method, device, *, after):
    works = getattr(Functions, method)

    def fails(self, share, name):
        result = works(self, share, name) if after or share.device != device else None
        if share.device == device:
            raise HardwareError("no answer")
        return result

    monkeypatch.setattr(Functions, method, fails)


def fpga_claim(uid, admin=False):
    keys = {} if admin else {"bitstream": "a"}
    share = Share("r", "n", "fpga0", f"s{uid}", keys, keys, admin=admin)
    return PreparedClaim(uid, "ns", uid, Phase.STARTED, (share,))


@pytest.mark.parametrize("reboot", [False, True])
@pytest.mark.parametrize("prepared_again", [False, True])
def test_a_kill_at_any_step_leaves_nothing_behind(tmp_path, reboot, prepared_again):
    for last in count():
        steps, warnings = count(), []

        def kill(step, path, steps=steps, last=last):
            if next(steps) >= last:
                raise Killed

        root, neighbour = tmp_path / str(last), nic_claim("2")
        Rig.make(root, profile=Functions).prepare(neighbour)
        with suppress(Killed):
            doomed = Rig.make(root, Disk(kill), profile=Functions)
            doomed.prepare(BOTH)
            doomed.state.unprepare("1")
            break
        if reboot:
            shutil.rmtree(root / "cdi")
            for path in root.rglob("*.function"):  # like /dev, while the queues stay
                path.unlink()
        rig = Rig.make(root, boot="boot-2" if reboot else "boot-1", profile=Functions, warnings=warnings)
        if reboot:
            rig.prepare(neighbour)
        if prepared_again:
            rig.prepare(BOTH)
            assert usable(rig, "1") == 4, last
        rig.state.unprepare("1")
        assert usable(rig, "2") == 2, last
        rig.state.unprepare("2")
        assert (left(rig), warnings) == (set(), []), last
    assert last > 50


def test_a_repeated_call_and_a_restart_write_nothing(rig):
    # A claim without the defaults is one of an older version, and a restart adds them.
    claim = replace(BOTH, shares=tuple(replace(one, default_keys={"pkey": "0xffff"}) for one in BOTH.shares))
    answer, steps = rig.prepare(claim), []
    assert rig.restart(Disk(lambda step, path: steps.append(step))).prepare(claim) == answer
    assert steps == []


def test_a_share_that_fails_half_way_is_removed_with_the_others(rig, monkeypatch):
    fail_on(monkeypatch, "prepare_share", "eth2", after=True)
    with pytest.raises(HardwareError):
        rig.prepare(BOTH)
    assert left(rig) == set()


def test_running_containers_keep_their_shares_if_a_later_call_fails(rig, monkeypatch):
    rig.prepare(BOTH)
    fail_on(monkeypatch, "prepare_share", "eth2", after=False)
    with pytest.raises(HardwareError):
        rig.restart().prepare(BOTH)
    assert usable(rig, "1") == 4


def test_a_share_that_cannot_be_removed_keeps_its_device_until_a_retry(tmp_path, monkeypatch):
    rig = Rig.make(tmp_path, profile=Functions, warnings=(warnings := []))
    rig.prepare(BOTH)
    with monkeypatch.context() as patched:
        fail_on(patched, "unprepare_share", "eth2", after=False)
        with pytest.raises(PrepareError, match="no answer"):
            rig.state.unprepare("1")
    assert "unprepare_share() for device eth2 raised HardwareError" in warnings[0]
    assert usable(rig, "1") == 2
    with pytest.raises(IncompatibleError):
        rig.prepare(nic_claim("2", "b", "eth2"))
    assert rig.state.unprepare("1", seen=rig.state.snapshot().claims["1"])  # as the sweep does
    assert left(rig) == set()


def test_a_reallocated_claim_loses_its_old_share(rig):
    rig.prepare(nic_claim("1", "a", "eth1"))
    rig.prepare(nic_claim("1", "a", "eth2"))
    assert not [name for name in left(rig) if "eth1" in name]


def test_a_claim_that_does_not_fit_after_a_reboot_loses_its_share(rig):
    rig.prepare(nic_claim("1"))
    rig.prepare(nic_claim("2"))
    smaller = Rig.make(rig.root, boot="boot-2", profile=Functions, options=ProfileOptions(slots=1))
    with pytest.raises(IncompatibleError):
        smaller.prepare(nic_claim("2"))
    smaller.state.unprepare("1")
    assert left(smaller) == set()


def test_a_lost_cdi_file_or_checkpoint_loses_no_share(rig):
    rig.prepare(BOTH)
    rig.state.cdi.file("1").unlink()
    rig.prepare(nic_claim("2"))
    assert usable(rig, "1") == 4
    (rig.root / "plugin/checkpoint.json").unlink()
    for uid in "12":
        rig.restart().state.unprepare(uid)
    assert left(rig) == set()


def test_methods_of_an_older_profile_with_the_same_names_are_not_called(tmp_path):
    for base, claim in (("nic", nic_claim("1")), ("fpga", fpga_claim("1"))):
        kind = type("Older", (PROFILES[base],), {"prepare_share": None, "unprepare_share": None})
        rig = Rig.make(tmp_path / base, profile=kind)
        rig.prepare(claim)
        assert [set(edit) for edit in edits(rig, "1")] == [{"env"}]
        assert rig.state.unprepare("1")


class TestFpga:
    def test_two_claims_have_one_device_file_and_a_folder_each(self, tmp_path):
        rig = Rig.make(tmp_path, profile="fpga")
        for uid in "12":
            rig.prepare(fpga_claim(uid))
            (edit,) = edits(rig, uid)
            # In a user namespace, runc looks for a device node's path on the host.
            assert edit["deviceNodes"] == [
                {"path": "/dev/zero", "hostPath": "/dev/zero", "permissions": "rw"}
            ]
            assert {"FPGA_DEVICE_FILE=/dev/zero", "FPGA_FPGA0_DEVICE_FILE=/dev/zero"} <= set(edit["env"])
            _, mount = edit["mounts"]
            assert (mount["containerPath"], mount["options"]) == (
                f"/run/fpga/s{uid}",
                ["bind", "ro", "nosuid"],
            )
            assert Path(mount["hostPath"], "bitstream").read_text() == "a\n"
        rig.state.unprepare("2")
        assert not Path(mount["hostPath"]).exists()
        assert usable(rig, "1") == 3
        rig.state.unprepare("1")
        assert left(rig) == {"fpga0.json", "zeros"}

    @pytest.mark.parametrize("admin", [False, True])
    def test_no_mount_comes_from_dev_and_the_name_of_the_device_reads_zeros(self, tmp_path, admin):
        """In a user namespace, CDI 1.1.1 asks for ID-mapped mounts, which the node's /dev refuses."""
        rig = Rig.make(tmp_path, profile="fpga")
        rig.prepare(fpga_claim("2"))
        rig.prepare(fpga_claim("1", admin))
        rig.state.unprepare("2")
        mounts = {mount["containerPath"]: mount for mount in edits(rig, "1")[0]["mounts"]}
        assert all(Path(mount["hostPath"]).is_relative_to(tmp_path) for mount in mounts.values())
        assert "ro" in mounts["/dev/fpga0"]["options"]
        with Path(mounts["/dev/fpga0"]["hostPath"]).open("rb") as file:
            assert file.read(2**20) == bytes(2**20)

    def test_admin_access_reads_the_device_and_programs_nothing(self, tmp_path):
        rig = Rig.make(tmp_path, profile="fpga")
        rig.prepare(fpga_claim("1", admin=True))
        assert edits(rig, "1")[0]["deviceNodes"][0]["permissions"] == "r"
        assert left(rig) == {"1", "zeros"}

    def test_the_holder_of_a_dedicated_device_decides_over_admin_access(self, tmp_path):
        rig = Rig.make(tmp_path, profile="fpga")
        shares = (replace(fpga_claim("1", admin).shares[0], share_id=None) for admin in (True, False))
        rig.prepare(replace(fpga_claim("1"), shares=tuple(shares)))
        assert [edit["deviceNodes"][0]["permissions"] for edit in edits(rig, "1")] == ["rw"]

    def test_upgrade_from_a_driver_without_shares_and_back(self, tmp_path):
        Rig.make(tmp_path, profile=FpgaWithoutShares).prepare(fpga_claim("1"))
        stored = (tmp_path / "plugin/checkpoint.json").read_bytes()
        new = Rig.make(tmp_path, profile="fpga")
        assert usable(new, "1") == 3
        assert (tmp_path / "plugin/checkpoint.json").read_bytes() == stored
        assert Rig.make(tmp_path, profile=FpgaWithoutShares).state.unprepare("1")
        assert left(new.restart()) == {"fpga0.json", "zeros"}
