"""What `bench operator --filled` takes for a fault, a missed target or a wrong argument."""

import pytest

from bench import operator
from bench._large_cluster import faults


def claims(*values):
    result = {"pool": "node-00", "device": "eth0"}
    return [
        {
            "spec": {"devices": {"config": [{"opaque": {"parameters": {"subnet": value}}}]}},
            "status": {"allocation": {"devices": {"results": [result]}}},
        }
        for value in values
    ]


@pytest.mark.parametrize(
    ("values", "has_key", "found"),
    [
        ("aaaa", True, []),
        ("aaaaa", False, ["node-00/eth0 is overbooked"]),
        ("ab", True, ["node-00/eth0 is mixed"]),
        ("ab", False, []),
    ],
)
def test_faults(values, has_key, found):
    assert list(faults(claims(*values), has_key=has_key)) == found


@pytest.mark.parametrize(
    ("side", "rate", "cpu", "missed"),
    [
        ("Pack", 12.5, 7, []),
        ("Pack", 11, 9, ["pods per second", operator.TOGETHER]),
        ("policies", 9, 11, []),  # a control has no target
        ("Pack+webhook", 14, 5, []),  # near the limit
        ("Pack+webhook", 13, 7, ["pods per second", operator.TOGETHER]),
    ],
)
def test_targets_of_a_thousand_nodes(side, rate, cpu, missed):
    stock = {"rate": 10, "limit": 16, operator.TOGETHER: 10, operator.WHOLE: 30}
    runs = {"stock": [stock], side: [stock | {"rate": rate, operator.TOGETHER: cpu}]}
    assert list(operator.judge(1000, "half", side, runs)) == missed


@pytest.mark.parametrize("filled", ["empty", "half", "full"])
def test_a_burst_without_room_is_refused_before_a_cluster_starts(filled, capsys):
    with pytest.raises(SystemExit, match="2"):
        operator.main(["--filled", filled, "--nodes", "20", "--pods", "100"])
    assert "lower --pods" in capsys.readouterr().err
