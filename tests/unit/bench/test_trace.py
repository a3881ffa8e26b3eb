"""The benchmark `trace`, on small generated lists. No test depends on how well the product packs."""

import re
import sys
from pathlib import Path
from random import Random
from xml.etree import ElementTree

import pytest

from bench import trace
from bench._trace import labels, neighbours, product, references
from bench._trace.judge import Host, Place, ReplayError, Result, judge, replay
from bench._trace.workload import NODE_LIST, SOURCE, Case, Node, Pod, Workload, draw

SMALL, LARGE = Node(16_000, 64_000, 2), Node(96_000, 384_000, 8)
HALF, ONE, EIGHT = Pod(1000, 1000, 1, 500, "a"), Pod(1000, 1000, 1, 1000, "a"), Pod(1000, 1000, 8, 1000, "a")
COLUMNS = "cpu_milli,memory_mib,num_gpu,gpu_milli,qos\n"
PODS = "openb_pod_list_default.csv"
VARIANTS = [
    Case(settings="qos"),
    Case(settings=5, order="largest"),
    Case(cpu_pods="claiming"),
    Case(cpu_pods="bound"),
    Case(departures=True),
    Case(replicas=True),
]


@pytest.fixture
def data(tmp_path: Path) -> Path:
    random = Random(1)
    nodes = "".join(f"{node.cpu},{node.memory},{node.gpus}\n" for node in [SMALL] * 6 + [LARGE] * 2)
    (tmp_path / NODE_LIST).write_text("cpu_milli,memory_mib,gpu\n" + nodes)
    shapes = ["0,0", "1,250", "1,470", "1,810", "1,1000", "2,1000"]
    pods = [
        f"{random.choice((2000, 6000))},8000,{random.choice(shapes)},{random.choice(('LS', 'BE'))}\n"
        for _ in range(30)
    ]
    (tmp_path / PODS).write_text(COLUMNS + "".join(pods) + "8000,8000,8,1000,LS\n")
    return tmp_path


def test_a_seed_gives_one_workload_with_a_load_of_130_percent(data):
    workload = draw(data, Case(), 1, 1)
    assert workload == draw(data, Case(), 1, 1) != draw(data, Case(), 2, 1)
    assert 0 <= 1.3 * workload.capacity - sum(pod.size for pod in workload.pods) < EIGHT.size
    assert all(pod.gpus for pod in workload.pods)
    assert draw(data, Case(order="largest"), 1, 2).nodes == [LARGE, SMALL, SMALL, SMALL]


def test_departures_hold_the_load(data):
    workload, present = draw(data, Case(departures=True), 1, 1), {}
    for number, pod in enumerate(workload.pods):
        for gone in workload.leaving.get(number, ()):
            del present[gone]
        present[number] = pod.size
        assert sum(present.values()) <= 0.85 * workload.capacity
    assert workload.leaving


@pytest.mark.parametrize(
    ("second", "place"),
    [
        (HALF._replace(setting="b"), Place(0, (0,))),
        (HALF._replace(share=510), Place(0, (0,))),
        (HALF._replace(cpu=15_001), Place(0, (1,))),
        (HALF._replace(memory=63_001), Place(0, (1,))),
        (HALF._replace(gpus=2), Place(0, (1, 1))),
        (HALF._replace(models=("T4",)), Place(0, (1,))),
        (HALF, Place(0, ())),
        (HALF, Place(0, (2,))),
        (HALF, Place(1, (0,))),
        (HALF, None),
    ],
)
def test_the_judge_rejects_a_wrong_answer(second, place):
    with pytest.raises(ReplayError, match="pod 1 "):
        judge(Workload([SMALL], [HALF, second]), [Place(0, (0,)), place])


def test_the_judge_tries_a_refused_pod_again_after_a_departure():
    two = ONE._replace(gpus=2, setting="b")
    workload, first = Workload([SMALL], [HALF, two, two], leaving={2: [0]}), Place(0, (0,))
    assert judge(workload, [first, None, Place(0, (0, 1))]).allocated == 100
    with pytest.raises(ReplayError, match="pod 2 was refused"):
        judge(workload, [first, None, None])


def test_the_judge_counts_refusals_only_up_to_a_load_of_90_percent():
    workload = Workload([LARGE, SMALL, SMALL, LARGE], [ONE, ONE, EIGHT, HALF, EIGHT])
    result = judge(workload, [Place(0, (0,)), Place(3, (0,)), None, Place(1, (0,)), None])
    assert result[:5] == (12.5, 50, 2, 1, 1)
    assert (result.gpus_at_half, result.all_refused) == (16, 1)
    assert [result.curve[load] for load in (4, 5, 52, 53)] == [0, 5, 10, 12.5]


def test_the_judge_and_the_references_import_nothing_of_the_product():
    own = ("judge", "neighbours", "references", "timed_judge", "timelines", "warm_rules", "workload")
    for name in own:
        source = (product.ROOT / "bench" / "_trace" / f"{name}.py").read_text()
        for module in re.findall(r"^\s*(?:from|import) ([\w.]+)", source, re.MULTILINE):
            assert (
                module.split(".")[0] in sys.stdlib_module_names or module.removeprefix("bench._trace.") in own
            )


@pytest.mark.parametrize(
    ("name", "places"),
    [
        ("kube-scheduler", [Place(1, (0,)), Place(1, (0,))]),
        ("exclusive", [Place(1, (0,)), Place(1, (1,))]),
        ("best fit", [Place(0, (0,)), Place(0, (0,))]),
    ],
)
def test_where_a_reference_puts_two_halves(name, places):
    workload = Workload([SMALL, LARGE], [HALF, HALF])
    assert replay(workload, references.reference(name, workload)) == places


def test_fgd_keeps_a_node_whole_for_a_typical_pod():
    workload = Workload([LARGE, SMALL], [ONE, EIGHT])
    assert replay(workload, references.reference("FGD", workload))[0] == Place(1, (0,))


def test_fgd_leaves_a_model_to_the_pods_that_select_it():
    nodes = [SMALL._replace(model="T4"), SMALL._replace(model="P100")]
    workload = Workload(nodes, [ONE, ONE._replace(models=("T4",))])
    assert [place.node for place in replay(workload, references.reference("FGD", workload))] == [1, 0]


def test_models_count_only_in_their_case_and_reach_the_engine(data):
    (data / NODE_LIST).write_text("cpu_milli,memory_mib,gpu,model\n9000,9000,2,A\n9000,9000,2,B\n")
    (data / PODS).write_text("cpu_milli,memory_mib,num_gpu,gpu_milli,gpu_spec\n1,1,1,1000,C|B|B\n")
    for case, allocated in ((Case(), 100), (Case(models=True), 50)):
        workload = draw(data, case, 1, 1)
        places = replay(workload, product.Product(workload, product.options_of([])))
        assert judge(workload, places).allocated == allocated


def test_a_partition_lends_no_gpu_to_another_setting():
    workload = Workload([SMALL], [HALF] * 3 + [HALF._replace(setting="b")] * 3)
    places = replay(workload, references.reference("partition", workload))
    assert [place and place.gpus for place in places] == [(0,), (0,), None, (1,), (1,), None]


def test_the_heaps_give_the_cheapest_of_all_nodes(data):
    workload = draw(data, Case(settings=3, departures=True), 1, 1)
    hosts, rule = [Host(node) for node in workload.nodes], references.fgd(workload.drawn)
    places = replay(workload, references.reference("FGD", workload))
    for number, (pod, place) in enumerate(zip(workload.pods, places, strict=True)):
        for gone in workload.leaving.get(number, ()):
            if left := places[gone]:
                hosts[left.node].add(workload.pods[gone], left.gpus, -1)
        costs = [(rule(h, pod, gpus)[0], node) for node, h in enumerate(hosts) if (gpus := h.usable(pod))]
        assert (place.node if place else None) == (min(costs)[1] if costs else None)
        if place:
            hosts[place.node].add(pod, place.gpus)


@pytest.mark.parametrize("case", VARIANTS)
def test_all_policies_satisfy_the_judge(data, case):
    workload = draw(data, case, 1, 1)
    assert judge(workload, replay(workload, product.Product(workload, product.options_of([])))).allocated
    for name in references.names_for(workload):
        places = replay(workload, references.reference(name, workload))
        assert judge(workload, places, may_refuse=name in references.WASTEFUL).allocated


def test_replicas_reach_the_engine_as_replicas():
    def nodes(case):
        workload = Workload([LARGE] * 3, [HALF._replace(share=100)] * 3, case)
        return {place.node for place in replay(workload, product.Product(workload, product.options_of([])))}

    assert (len(nodes(Case())), len(nodes(Case(replicas=True)))) == (1, 3)


def test_neighbours_are_counted_among_the_pods_with_a_part_of_a_gpu():
    easy, other = (HALF._replace(share=250, setting=qos) for qos in ("be", "ls"))
    pods = [easy, other, other, other, ONE, ONE, ONE, other, easy, other]
    gpus = [0, 0, 0, 1, 2, 3, 4, 5, 1]
    workload, places = Workload([LARGE], pods), [*(Place(0, (gpu,)) for gpu in gpus), None]
    assert neighbours.count(workload, places, 50) == (1, pytest.approx(200 / 3))
    assert neighbours.count(workload, places) == (2, 75)


@pytest.mark.parametrize(
    ("policy", "allocated", "mixed"),
    [(labels.MODEL, 75, 1), ("no key", 75, 1), (labels.PREFERRED, 75, 1), (labels.REQUIRED, 62.5, 0)],
)
def test_only_a_required_label_refuses_a_pod_for_its_neighbours(policy, allocated, mixed):
    pods = [ONE, *(HALF._replace(share=250, setting=qos) for qos in ("be", "ls"))]
    found = labels.play(Workload([SMALL], pods), labels.POLICIES[policy], product.options_of([]))
    assert (found.allocated, found.full.mixed) == (allocated, mixed)


def test_a_preferred_label_reaches_the_engine():
    workload = Workload([LARGE], [HALF._replace(setting=qos) for qos in ("be", "ls")])
    found = [labels.play(workload, key, product.options_of([])).half.mixed for key in ("absent", "preferred")]
    assert found == [1, 0]


def test_the_experiment_labels_prints_its_targets(data, capsys):
    code = trace.main(["labels", "--data", str(data), "--every", "1", "--seeds", "1"])
    output = capsys.readouterr().out
    assert code == ("MISSED" in output)
    assert "met    required label, mixed GPUs: 0.00" in output


def test_one_pod_at_a_time_gives_the_places_of_simulate(data):
    workload, flags = draw(data, Case(settings="qos"), 1, 1), ["--scoring-strategy=MostAllocated"]
    run = product.simulate(workload, flags, data)
    assert run.places == replay(workload, product.Product(workload, product.options_of(flags)))


@pytest.mark.parametrize(
    ("ours", "missed"),
    [
        (Result(95, 0, 115, 3, 40, ()), []),
        (Result(94.99, 0, 116, 3.2, 40, ()), ["allocated", "8-GPU pods refused", "nodes at half load"]),
    ],
)
def test_targets_are_relative_to_fgd(ours, missed):
    found = trace.targets("cases", Case(), {trace.OURS: ours, "FGD": Result(95, 0, 100, 1, 40, ())})
    assert [target.what for target in found if not target.met] == missed


def test_the_command_prints_targets_and_draws_a_figure(data, capsys):
    (data / PODS).rename(data / "openb_pod_list_other.csv")
    flags = ["--data", str(data), "--every", "1", "--seeds", "1", "2", "--figure", str(data / "a.svg")]
    code = trace.main(["cases", "calls", "--only", "default", "--lists", "other", *flags])
    output = capsys.readouterr().out
    assert code == ("MISSED" in output)
    assert "cases, other: 8 nodes" in output
    assert "ratio of has_room" in output
    assert len(ElementTree.parse(data / "a.svg").findall("{*}polyline")) == 5


@pytest.mark.parametrize(
    ("file", "content", "problem"),
    [
        (NODE_LIST, None, "No such file"),
        (NODE_LIST, "cpu_milli,memory_mib,gpu\n0,1,1\n", ":2: a node needs"),
        (PODS, "", "no rows"),
        (PODS, "\xff", "not a CSV file"),
        (PODS, "<html>\n</html>\n", ":2: column cpu_milli"),
        (PODS, COLUMNS + "1,1,1,10\n1,1,-1,10\n", ":3: column num_gpu"),
        (PODS, COLUMNS + "1,1,1,15\n", "gpu_milli must be"),
        (PODS, COLUMNS + "1,1,0,0\n", "no pod asks for a GPU"),
    ],
)
def test_bad_data_names_the_problem_and_the_source(data, capsys, file, content, problem):
    (data / file).unlink()
    if content is not None:
        (data / file).write_text(content, encoding="latin-1")
    assert trace.main(["mixed", "--data", str(data)]) == 2
    error = capsys.readouterr().err
    assert all(part in error for part in (file, problem, SOURCE))
