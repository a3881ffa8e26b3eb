"""The experiments `crowding` and `moving` of `bench trace`, on tiny traces."""

from types import SimpleNamespace
from xml.etree import ElementTree

import pytest

from bench import trace
from bench._trace import crowding, moving_judge, product
from bench._trace.crowding import Row
from bench._trace.judge import Place, ReplayError
from bench._trace.timelines import DAY, Job, Timeline
from bench._trace.workload import WHOLE, Node, Pod

COLUMNS = "cpu_milli,memory_mib,num_gpu,gpu_milli,scheduled_time,deletion_time\n"


def play(policy, *shares):
    """Busy pods ask for 100 seconds on a node with two GPUs."""
    jobs = [Job(0, 100, Pod(1, 1, 1, share, "one")) for share in shares]
    timeline = Timeline([Node(1000, 1000, 2)], jobs, end=1000)
    return crowding.play(timeline, [WHOLE] * len(jobs), Row(policy), product.options_of([]))


@pytest.mark.parametrize(
    ("policy", "served"), [("kube-scheduler", 50), ("Pack", 50), ("device plugin", 100), ("Spread", 100)]
)
def test_two_pods_on_one_gpu_get_half_of_their_time(policy, served):
    assert play(policy, 250, 250) == (served, 100, 0, 0)


def test_a_waiting_pod_gets_no_time():
    assert play("Spread", WHOLE, WHOLE, WHOLE) == pytest.approx((75, 75, 100 / 3, 0))


def late_tier(gpus):
    """Two pods of one tier come at once, and a pod of another tier when half of their time is over."""
    jobs = [Job(arrival, 100, Pod(1, 1, 1, 250, tier)) for arrival, tier in ((0, "a"), (0, "a"), (50, "b"))]
    return Timeline([Node(1000, 1000, gpus)], jobs, end=1000)


@pytest.mark.parametrize(
    ("movable", "outcome"), [(True, (250 / 3, 100, 0, 100 / 3)), (False, (200 / 3, 100, 0, 0))]
)
def test_a_move_makes_room_for_a_late_tier_and_crowds_from_then_on(movable, outcome):
    row = Row("Spread", "two tiers", movable=movable)
    assert crowding.play(late_tier(2), [WHOLE] * 3, row, product.options_of([])) == pytest.approx(outcome)


@pytest.mark.parametrize(
    ("gpus", "answers", "error"),
    [
        (2, [[(0, 0)], [(1, 1), (0, 1)]], "pod 0 was moved, but no pod waits"),
        (2, [[(0, 0)], [(1, 1)], [(2, 0), (0, 1)]], "pod 2 does not fit"),
        (3, [[(0, 0)], [(1, 1)], []], "pod 2 waits, but it fits"),
    ],
)
def test_the_judge_refuses_wrong_answers(gpus, answers, error):
    policy = SimpleNamespace(arrive=lambda number, *_: [(n, Place(0, (gpu,))) for n, gpu in answers[number]])
    with pytest.raises(ReplayError, match=error):
        moving_judge.stays(late_tier(gpus), policy)


def test_moving_prints_its_rows_and_targets(tmp_path, capsys, monkeypatch):
    monkeypatch.setitem(crowding.CLUSTERS, "8x8-medium", crowding.Cluster(1, 2, 1))
    write_trace(tmp_path)

    code = trace.main(["moving", f"--data={tmp_path}", "--only=8x8-medium", "--seeds=1"])

    printed = capsys.readouterr().out
    assert code == 0, printed
    assert "  Spread, two tiers, movable " in printed
    assert "moves for 100 pods: 0.00" in printed


def write_trace(tmp_path):
    pods = (f"1000,1000,1,500,{day * DAY},{(day + 9) * DAY}\n" for day in range(0, 30, 3))
    (tmp_path / "openb_pod_list_default.csv").write_text(COLUMNS + "".join(pods))


def test_the_command_prints_all_rows_and_draws_the_figure(tmp_path, capsys):
    write_trace(tmp_path)
    figure = tmp_path / "figure.svg"

    code = trace.main(
        ["crowding", f"--data={tmp_path}", "--only=2x4-light", "--seeds=1", f"--figure={figure}"]
    )

    printed = capsys.readouterr().out
    assert code == 0, printed
    assert all(f"  {row} " in printed for row in crowding.ROWS)
    assert "Spread, two tiers" in "".join(ElementTree.parse(figure).getroot().itertext())


def test_a_trace_without_such_pods_is_refused(tmp_path, capsys):
    (tmp_path / "openb_pod_list_default.csv").write_text(f"{COLUMNS}1,1,2,1000,0,{DAY}\n")
    assert trace.main(["crowding", f"--data={tmp_path}"]) == 2
    assert "no pod with one GPU ran for an hour" in capsys.readouterr().err
