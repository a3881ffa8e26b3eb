"""The events of the benchmark `instructions`, played without callgrind."""

from unittest.mock import Mock

import pytest

from bench import _player, instructions
from bench.instructions import Setup


@pytest.mark.parametrize(("keeps", "starts"), [(True, (6, 6)), (False, (0, 0))])
def test_half_of_the_workloads_find_warm_devices_if_the_field_is_set(monkeypatch, tmp_path, keeps, starts):
    monkeypatch.setattr(_player.ctypes, "CDLL", Mock())
    setup = Setup(replicas=2, whole=True, used_before=True, keeps_setting=keeps)
    played = _player.play(_player.Player(tmp_path), instructions.script(setup))
    assert len(played["nodes"]) == 12
    assert (played["warm"], played["cold"]) == starts


@pytest.mark.parametrize("has_key", [True, False])
def test_the_label_reaches_the_allocation_only_with_its_key(monkeypatch, tmp_path, has_key):
    monkeypatch.setattr(_player.ctypes, "CDLL", Mock())
    player, setup = _player.Player(tmp_path), Setup(replicas=1, labelled=True, label_key=has_key)
    player.play(list(instructions.cluster(setup)), "")
    (placed,) = player.play(instructions.arrivals(1, setup), "")
    last = placed.writes[0].allocation["devices"]["config"][-1]["opaque"]["parameters"]
    assert last.get("labels") == ({"example.com/tier": "tier-1"} if has_key else None)
