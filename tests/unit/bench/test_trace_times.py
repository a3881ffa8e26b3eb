"""The experiments of `bench trace` in which pods come and go, on tiny traces."""

import math
from pathlib import Path
from xml.etree import ElementTree

import pytest

from bench import trace
from bench._trace import product, timelines, warm
from bench._trace.judge import Place, ReplayError
from bench._trace.timed_judge import Outcome, replay
from bench._trace.timelines import DAY, HOUR, REQUESTS, SERVICES, Job, Timeline, image_nodes
from bench._trace.workload import NODE_LIST, WHOLE, Case, Pod

OPTIONS = product.options_of([])
REQUEST_COLUMNS = "gmt_create,exec_time_seconds,checkpoint_model_version_id\n"
SERVICE_COLUMNS = "app_name,gpu_request,cpu_request,memory_request,creation_time,deletion_time\n"
POD_COLUMNS = "cpu_milli,memory_mib,num_gpu,gpu_milli,scheduled_time,deletion_time\n"
PODS = "openb_pod_list_default.csv"


def job(arrival, seconds, setting, share=WHOLE):
    return Job(arrival, seconds, Pod(1000, 1024, 1, share, setting))


def play(name, gpus, *jobs, end=math.inf):
    """A load takes 10 seconds."""
    return warm.play(name, Timeline(image_nodes(gpus), jobs, end=end), OPTIONS, 10)


@pytest.fixture
def data(tmp_path: Path) -> Path:
    requests = [
        f"2024-11-0{day} 00:{minute:02}:00,5.0,M{minute % 3}\n" for day in (1, 2) for minute in range(6 * day)
    ]
    unusable = "2024-11-01 01:00:00,0.0,M0\n2024-11-01 01:00:00,,M0\n2024-11-01 01:00:00,5.0,\n"
    (tmp_path / REQUESTS).write_text(REQUEST_COLUMNS + "".join(requests) + unusable)
    services = "a,1,8,40.0,,\n" * 7 + "b,1,8,40.0,,50\nc,0,8,40.0,10,20\nb,1,8,40.0,60,900\n"
    (tmp_path / SERVICES).write_text(SERVICE_COLUMNS + services)
    (tmp_path / NODE_LIST).write_text("cpu_milli,memory_mib,gpu\n" + "64000,64000,2\n" * 2)
    pods = [f"1000,1000,1,500,{day * DAY},{(day + 3) * DAY}\n" for day in range(0, 30, 2)]
    (tmp_path / PODS).write_text(POD_COLUMNS + "".join(pods) + "1,1,1,10,,9\n1,1,1,10,0,9\n1,1,0,0,0,9999\n")
    return tmp_path


def test_a_load_delays_its_pod_and_a_pod_that_joins_it():
    outcome = play(warm.SIMPLE, 1, job(1, 5, "a", 500), job(5, 5, "a", 500), job(100, 5, "a", 500))
    assert outcome == Outcome(pods=3, loads=1, wrong=0, waited=0, hours=0, mean=(10 + 6 + 0) / 3, p95=10)


def test_a_pod_waits_for_the_load_and_the_work_of_the_pod_before_it():
    outcome = play(warm.SIMPLE, 1, job(1, 5, "a", 500), job(2, 5, "b", 500))
    assert outcome == Outcome(pods=2, loads=2, wrong=0, waited=1, hours=14 / HOUR, mean=17, p95=24)


def test_kube_scheduler_puts_pods_on_a_wrong_setting_where_they_wait():
    jobs = job(1, 5, "a", 250), job(2, 5, "b", 250), job(3, 5, "c", 250), job(4, 5, "b", 250)
    outcome = play(warm.SCHEDULER, 2, *jobs)
    assert (outcome.wrong, outcome.loads, outcome.waited) == (3, 3, 0)
    assert outcome.mean == ((11 - 1) + (26 - 2) + (41 - 3) + (26 - 4)) / 4


def test_pods_from_before_the_trace_are_not_counted_and_waits_stop_at_its_end():
    outcome = play(warm.SIMPLE, 1, job(0, math.inf, "a"), job(HOUR, 5, "b"), end=3 * HOUR)
    assert (outcome.pods, outcome.loads, outcome.waited, outcome.hours) == (1, 0, 1, 2)


@pytest.mark.parametrize("second", [None, Place(0, (0,)), Place(0, (2,)), Place(1, (0,))])
def test_the_judge_rejects_a_wrong_answer(second):
    class Scripted:
        def place(self, number, pod):
            return second if number else Place(0, (0,))

    with pytest.raises(ReplayError, match="pod 1 "):
        replay(Timeline(image_nodes(2), [job(1, 5, "a", 500), job(2, 5, "b", 500)]), Scripted(), 10)


@pytest.mark.parametrize(
    ("name", "settings", "loads"),
    [
        (warm.SCHEDULER, "abab", 4),
        (warm.PLAIN, "abab", 4),
        (warm.KEEPING, "abab", 2),
        (warm.SIMPLE, "abacab", 4),
        (warm.SIMPLE, "abcabc", 6),
        (warm.FORESEEING, "abcabc", 4),
    ],
)
def test_the_loads_of_settings_that_take_turns_on_two_gpus(name, settings, loads):
    jobs = [job(100 * turn, 5, setting) for turn, setting in enumerate(settings, 1)]
    assert play(name, 2, *jobs).loads == loads


def test_the_foreseeing_rule_overwrites_a_second_copy_that_nobody_needs():
    jobs = (
        job(1, 5, "a"),
        job(2, 5, "a"),
        job(100, 5, "b"),
        job(200, 5, "c"),
        job(300, 5, "a"),
        job(400, 5, "b"),
    )
    assert play(warm.FORESEEING, 3, *jobs).loads == 4


@pytest.mark.parametrize("guess", [1, 2, 3, 6])
def test_the_gpus_needed_do_not_depend_on_the_guess(guess):
    timeline = Timeline([], [job(1, 5, setting, 500) for setting in "aaab"])
    assert warm.gpus_needed(warm.SIMPLE, timeline, OPTIONS, 10, guess) == 3


def test_the_seed_picks_the_day_of_requests(data):
    days = [timelines.images(data, seed, 250, 6) for seed in (0, 1)]
    assert [len(day.jobs) for day in days] == [6, 12]
    assert days[0].jobs[:2] == [job(1, 5, "M0", 250), job(61, 5, "M1", 250)]
    assert [node.gpus for node in days[0].nodes] == [4, 2]


def test_services_get_spare_gpus_and_keep_their_open_ends(data):
    timeline = timelines.services(data, 1, 1)
    assert [one[:2] for one in timeline.jobs] == [(0, 50), *[(0, math.inf)] * 7, (60, 840)]
    assert (len(timeline.nodes), timeline.end) == (2, 900)


def test_overlaid_pods_ask_for_88_percent(data):
    timeline = timelines.overlaid(data, Case(settings=8), 1, 1)
    assert timeline == timelines.overlaid(data, Case(settings=8), 1, 1)
    used = sum(one.pod.size * min(one.seconds, timeline.end - one.arrival) for one in timeline.jobs)
    assert 0 <= used - 0.88 * 4 * WHOLE * timeline.end < 500 * 3 * DAY
    assert {one.pod.share for one in timeline.jobs} == {500}


def test_warm_needs_only_its_two_files_and_draws_every_policy(data, capsys):
    (data / NODE_LIST).unlink()
    flags = ["--data", str(data), "--every", "1", "--seeds", "0", "1", "--figure", str(data / "a.svg")]
    code = trace.main(["warm", "--load-seconds", "3", *flags])
    output = capsys.readouterr().out
    assert code == ("MISSED" in output)
    assert "warm, images-whole: 24 GPUs, 9 arrivals, 3 settings, 3 s for a load, seeds 0 1" in output
    assert "GPUs needed" in output
    texts = [text.text for text in ElementTree.parse(data / "a.svg").findall("{*}text")]
    assert [texts.count(name) for name in warm.POLICIES] == [3] * 5
    assert "3 (1.1 s)" in texts


def test_waiting_compares_the_operator_with_itself(data, capsys):
    code = trace.main(["waiting", "--only", "zipf8", "--data", str(data), "--every", "1", "--seeds", "1"])
    output = capsys.readouterr().out
    assert code == ("MISSED" in output)
    assert warm.KEEPING in output
    assert "hours waited: " in output


@pytest.mark.parametrize(
    ("file", "content", "problem", "source"),
    [
        (REQUESTS, None, "No such file", "v2026-GenAI"),
        (REQUESTS, "<html>\n</html>\n", ":2: column gmt_create", "v2026-GenAI"),
        (REQUESTS, REQUEST_COLUMNS + "2024-11-01 01:00:00,nan,M\n", ":2: column exec_time", "v2026-GenAI"),
        (REQUESTS, REQUEST_COLUMNS + "2024-11-01 01:00:00,0,M\n", "no request has", "v2026-GenAI"),
        (SERVICES, None, "No such file", "gpu-v2025"),
        (SERVICES, SERVICE_COLUMNS + "a,1,8,40,-1,\n", ":2: column creation_time", "gpu-v2025"),
        (SERVICES, SERVICE_COLUMNS + "a,1,129,40,1,\n", ":2: a pod needs", "gpu-v2025"),
        (SERVICES, SERVICE_COLUMNS + "a,1,8,40,,\n", "no pod with a GPU arrives", "gpu-v2025"),
        (PODS, POD_COLUMNS + "1,1,1,10,0,\n", ":2: column deletion_time", "data/csv"),
        (PODS, POD_COLUMNS + "1,1,1,10,0,9\n", "no GPU pod has an hour", "data/csv"),
    ],
)
def test_bad_data_names_the_problem_and_the_source_before_any_replay(
    data, capsys, file, content, problem, source
):
    (data / file).unlink()
    if content is not None:
        (data / file).write_text(content)
    assert trace.main(["warm", "waiting", "--data", str(data)]) == 2
    output = capsys.readouterr()
    assert not output.out
    assert all(part in output.err for part in (file, problem, source))
