"""Random prepares, unprepares, restarts, reboots and kills, compared with a model. Sometimes two instances
run side by side, as during an upgrade.

After every step: claims prepared on one device have equal keys; a claim has a CDI file exactly if it is
prepared (an unfinished one may have one); repeated calls have equal answers; a device without users is blank.
"""

import contextlib
import os
import shutil
import tempfile
from dataclasses import replace
from pathlib import Path
from typing import Any

import hypothesis
import pytest
from harness.driver.driver_rig import Rig, nic_claim
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from affinity_driver import disk
from affinity_driver.errors import IncompatibleError
from affinity_driver.profiles import ProfileOptions
from affinity_driver.state import checkpoint
from affinity_driver.state.prepared import Phase, PreparedClaim

UIDS = st.sampled_from("12345")
SUBNETS = st.sampled_from("AB")
DEVICES = st.sampled_from([("eth1",), ("eth2",), ("eth1", "eth2")])
SLOTS = 3
MEMORY = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
"""Fast, because fsync does nothing there. Killing a process cannot test fsync anyway."""


class Killed(BaseException):
    """The process was killed; nothing after this changes a file."""


class DriverMachine(RuleBasedStateMachine):
    """The model: which claims were answered as prepared, and which a kill left in between."""

    def __init__(self) -> None:
        super().__init__()
        self.root = Path(tempfile.mkdtemp(prefix="driver-machine-", dir=MEMORY))
        self.steps_left: int | None = None
        self.other: Rig | None = None
        self.prepared: dict[str, PreparedClaim] = {}
        self.unsure: dict[str, PreparedClaim] = {}
        self.answers: dict[str, Any] = {}
        self.boot = 1

    @initialize()
    def first_start(self) -> None:
        self._start()

    def _start(self, damaged: bool = False) -> None:
        self.steps_left = None
        if not damaged:
            self._check_what_a_kill_left()
        options = ProfileOptions(slots=SLOTS)
        self.other = None
        self.rig = Rig.make(self.root, disk.Disk(self._tick), f"boot-{self.boot}", options=options)

    def _check_what_a_kill_left(self) -> None:
        """The checkpoint is readable at every moment, and knows of every device and file that was touched."""
        data = disk.Disk().read(self.root / "plugin" / "checkpoint.json")
        known = checkpoint.decode(data).claims if data is not None else {}
        if hasattr(self, "rig"):
            assert {path.stem.rpartition("_")[2] for path in (self.root / "cdi").glob("*.json")} <= set(known)
            devices = {share.device for claim in known.values() for share in claim.shares}
            assert {device for device in self.rig.devices if self.rig.programmed(device)} <= devices

    def _tick(self, step: str, path: Path) -> None:
        if self.steps_left is not None:
            if self.steps_left == 0:
                if step == "fsync" and path.suffix == ".tmp":
                    path.write_bytes(
                        path.read_bytes()[:7]
                    )  # a power failure may leave this of an unsynced file
                raise Killed
            self.steps_left -= 1

    def _fits(self, claim: PreparedClaim) -> bool:
        """Whether the model lets the claim in beside who is prepared or unsure."""
        others = [c for uid, c in {**self.unsure, **self.prepared}.items() if uid != claim.uid]
        for share in claim.shares:
            here = [other for c in others for other in c.shares if other.device == share.device]
            if any(dict(other.keys) != dict(share.keys) for other in here) or len(here) >= SLOTS:
                return False
        return True

    @rule(uid=UIDS, subnet=SUBNETS, devices=DEVICES, steps=st.none() | st.integers(0, 30))
    def prepare(self, uid: str, subnet: str, devices: tuple[str, ...], steps: int | None) -> None:
        """Prepare, and maybe be killed after some steps. A known claim comes as it was: it's immutable."""
        known = self.prepared.get(uid) or self.unsure.get(uid)
        claim = known or nic_claim(uid, subnet, *devices)
        fits = self._fits(claim)
        surely = not self.unsure or set(self.unsure) == {uid}
        self.steps_left = steps
        try:
            answer = self.rig.prepare(replace(claim, phase=Phase.STARTED))
        except Killed:
            if uid not in self.prepared:
                self.unsure[uid] = claim
            self._start()
            return
        except IncompatibleError:
            assert not fits or not surely, "refused what fits"
            assert uid not in self.prepared, "refused what is prepared"
            self.unsure.pop(uid, None)
            return
        finally:
            self.steps_left = None
        assert fits or not surely or uid in self.prepared, "let in what does not fit"
        assert self.answers.setdefault(uid, answer) == answer
        self.unsure.pop(uid, None)
        self.prepared[uid] = claim

    @rule(uid=UIDS, steps=st.none() | st.integers(0, 30))
    def unprepare(self, uid: str, steps: int | None) -> None:
        self.steps_left = steps
        try:
            self.rig.state.unprepare(uid)
        except Killed:
            if uid in self.prepared:
                self.unsure[uid] = self.prepared.pop(uid)
            self._start()
            return
        finally:
            self.steps_left = None
        self.prepared.pop(uid, None)
        self.unsure.pop(uid, None)
        self.answers.pop(uid, None)

    @rule(steps=st.none() | st.integers(0, 10))
    def restart(self, steps: int | None) -> None:
        """A new process; maybe killed while it starts."""
        if steps is not None:
            self.steps_left = steps
            with contextlib.suppress(Killed):
                Rig.make(self.root, disk.Disk(self._tick), f"boot-{self.boot}")
        self._start()

    @rule()
    def the_other_instance(self) -> None:
        """The kubelet calls the other one from now on; it starts beside this one where there is none yet."""
        second = self.other or Rig.make(
            self.root, disk.Disk(self._tick), f"boot-{self.boot}", options=ProfileOptions(slots=SLOTS)
        )
        self.rig, self.other = second, self.rig

    @rule(wipe=st.booleans())
    def reboot(self, wipe: bool) -> None:
        """Containers and NICs start over; the kubelet prepares what its pods still need, in any order."""
        self.boot += 1
        if wipe:
            shutil.rmtree(self.root / "cdi", ignore_errors=True)
        self._start()
        assert all(claim.phase is Phase.STARTED for claim in self.rig.state.snapshot().claims.values())
        self.unsure.update(self.prepared)
        self.prepared.clear()

    @rule()
    def lose_cdi_files(self) -> None:
        """Somebody empties the tmpfs; the next prepare or start puts it right."""
        shutil.rmtree(self.root / "cdi", ignore_errors=True)
        self._start()

    @rule(damage=st.sampled_from([b"", b"\0" * 64]))
    def lose_checkpoint(self, damage: bytes) -> None:
        """The file is damaged, and the CDI files still name the prepared claims."""
        path = self.root / "plugin" / "checkpoint.json"
        if path.exists() and not self.unsure:
            path.write_bytes(damage)
            self._start(damaged=True)
            assert self.rig.state.recovered == 1

    @invariant()
    def holds(self) -> None:
        if not hasattr(self, "rig"):
            return
        state = self.rig.state.snapshot()
        for device in self.rig.devices:
            # Not by state.holders, which is under test.
            holders = [(c, s) for c in state.claims.values() for s in c.shares if s.device == device]
            assert len({tuple(sorted(share.keys.items())) for _, share in holders}) <= 1
            assert len(holders) <= SLOTS
            programmed = self.rig.programmed(device)
            assert holders or programmed == {}
            for claim, share in holders:
                if claim.uid in self.prepared:
                    assert programmed == dict(share.keys)
        completed = {uid for uid, claim in state.claims.items() if claim.phase is Phase.COMPLETED}
        assert set(self.prepared) <= completed
        assert set(state.claims) <= set(self.prepared) | set(self.unsure)
        assert completed <= self.rig.cdi_files() <= set(state.claims)

    def teardown(self) -> None:
        self.steps_left = None
        if hasattr(self, "rig"):
            for uid in "12345":
                self.rig.state.unprepare(uid)
            assert self.rig.cdi_files() == set()
            assert not self.rig.state.snapshot().claims
            assert [self.rig.programmed(device) for device in self.rig.devices] == [{}, {}]
            left = {path.name.partition(".bad.")[0] for path in (self.root / "plugin").iterdir()}
            assert left <= {"checkpoint.json", "serialize.lock", "hardware"}
            assert not list((self.root / "plugin" / "hardware").glob("*"))
        shutil.rmtree(self.root, ignore_errors=True)


def _run(examples: int, steps: int) -> None:
    settings = hypothesis.settings(
        max_examples=examples,
        stateful_step_count=steps,
        deadline=None,
        database=None,
        suppress_health_check=list(hypothesis.HealthCheck),
    )
    run_state_machine_as_test(DriverMachine, settings=settings)


def test_random_histories() -> None:
    _run(examples=20, steps=30)


@pytest.mark.long
def test_many_random_histories() -> None:
    _run(examples=1500, steps=60)
