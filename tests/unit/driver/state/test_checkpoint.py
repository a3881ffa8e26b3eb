"""The checkpoint's format and its file."""

import json
from pathlib import Path
from typing import Any

import pytest
from harness.builders.driver_objects import claim, share, state

from affinity_driver.disk import Disk
from affinity_driver.state.checkpoint import CheckpointError, CheckpointFile, decode, encode
from affinity_driver.state.prepared import NodeState, Phase, PreparedClaim, Share

FROZEN = Path(__file__).parents[3] / "compatibility/stored/0aa2d0b/checkpoint.json"


class TestCheckpoint:
    def test_a_file_of_the_first_version(self):
        used = Share("nic/fast", "node-a", "eth1", "s1", {"subnet": "süd"}, {"mtu": 9000}, {"slots": "2"})
        watched = Share("nic", "node-a", "eth2", None, {}, {}, admin=True)
        claims = {
            "u1": PreparedClaim("u1", "team", "web", Phase.COMPLETED, (used,)),
            "u2": PreparedClaim("u2", "ops", "watch", Phase.STARTED, (watched,)),
        }
        assert decode(FROZEN.read_bytes()) == NodeState("boot-1", claims)
        assert encode(NodeState("boot-1", claims)) == FROZEN.read_bytes()  # for a driver that is rolled back

    def test_round_trip(self) -> None:
        full = state(claim("1", share(), share(device="eth2", share_id=None)), claim("2", share(admin=True)))
        assert decode(encode(full)) == full

    def test_the_same_state_gives_the_same_bytes(self) -> None:
        first, second = claim("1", share()), claim("2", share())
        assert encode(state(first, second)) == encode(state(second, first))

    def test_unknown_fields_are_ignored_in_a_checkpoint(self) -> None:
        payload = json.loads(encode(state(claim("1", share()))).split(b"\n", 1)[1])
        payload["later"] = 1
        payload["claims"][0]["later"] = 1
        assert decode(_file(payload)) == state(claim("1", share()))

    @pytest.mark.parametrize(
        ("damage", "expected"),
        [
            (lambda data: b"", "not readable"),
            (lambda data: data[:-5], "payload"),
            (lambda data: data.replace(b"tenant", b"tenanT"), "checksum"),
            (lambda data: data.replace(b'"version": 1', b'"version": 2'), "version 2"),
            (lambda data: b"\x00" * len(data), "not readable"),
            (lambda data: b'{"format": "other"}\n', "not a checkpoint"),
            (lambda data: b"[" * 100_000, "not readable"),
            (lambda data: _file({"bootID": "b", "claims": [{"uid": 1}]}), "not readable"),
        ],
    )
    def test_bad_bytes_are_explained(self, damage: Any, expected: str) -> None:
        with pytest.raises(CheckpointError, match=expected):
            decode(damage(encode(state(claim("1", share())))))

    def test_unreadable_files_are_kept(self, tmp_path: Path) -> None:
        file = CheckpointFile(tmp_path / "checkpoint.json", Disk())
        for _ in range(2):
            file.path.write_bytes(b"bad")
            file.quarantine()
        assert sorted(path.name for path in tmp_path.iterdir()) == [
            "checkpoint.json.bad.0",
            "checkpoint.json.bad.1",
        ]
        assert file.load() is None

    def test_after_a_reboot_all_claims_are_started(self) -> None:
        before = state(claim("1", share()))
        assert before.after_reboot("boot") is before
        after = before.after_reboot("next")
        assert after.claims["1"].phase is Phase.STARTED
        assert after.claims["1"].shares == before.claims["1"].shares


def _file(payload: Any) -> bytes:
    import hashlib

    data = json.dumps(payload).encode()
    digest = hashlib.sha256(data).hexdigest()
    head = {"format": "affinity-driver-checkpoint", "version": 1, "sha256": digest, "length": len(data)}
    return json.dumps(head).encode() + b"\n" + data
