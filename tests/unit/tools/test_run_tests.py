"""The runner behind `make test`: its counts, its failures, and that it stops what it started."""

import signal
import subprocess
import sys
import time
from pathlib import Path
from types import SimpleNamespace

import pytest
from harness.plugins import stages

from e2e import local
from tools import results, run_tests
from tools.results import Result

TESTS = Path(__file__).parents[2]


@pytest.fixture
def tree(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A small repository: the skip policy, no clusters."""
    (tmp_path / "tests").mkdir()
    (tmp_path / "pytest.ini").write_text(
        "[pytest]\naddopts = -p harness.plugins.policy -p harness.plugins.stages -p xdist -p timeout\n"
        "filterwarnings = ignore::pytest.PytestUnknownMarkWarning\n"
    )
    monkeypatch.setenv("PYTHONPATH", f"{TESTS}:{TESTS.parent}")
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_XDIST_AUTO_NUM_WORKERS", "2")
    monkeypatch.setenv("CI", "true")
    monkeypatch.setattr(run_tests, "ROOT", tmp_path)
    monkeypatch.setattr(run_tests, "RESULTS", tmp_path / "results")
    return tmp_path


def run(*arguments):
    return results.read([run_tests.run(["unit"], arguments)])


def failed(tests):
    return [name for name, test in tests.items() if test.outcome == "failed"]


def write(tree: Path, text: str) -> None:
    (tree / "tests" / "test_it.py").write_text("import pytest, time\n" + text)


def test_a_stage_counts_what_pytest_did(tree: Path) -> None:
    write(
        tree,
        "def test_a(): pass\n"
        "def test_b(): assert False\n"
        "@pytest.mark.skip(reason='[nodes] needs nodes')\ndef test_c(): pass\n"
        "@pytest.fixture\ndef broken():\n    yield\n    assert False\n"
        "def test_d(broken): pass\n",
    )
    tests = run()
    assert [test.outcome for test in tests.values()] == ["passed", "failed", "skipped", "failed"]
    assert tests["tests/test_it.py::test_c"] == Result("unit", "skipped", "[nodes] needs nodes")


@pytest.mark.long
def test_the_stage_1_38_repeats_stages_and_is_counted_apart(tree, monkeypatch):
    write(
        tree,
        "import os\n"
        "@pytest.mark.integration\ndef test_a(): assert os.environ.get('E2E_KUBERNETES') != '1.38'\n"
        "@pytest.mark.faults\ndef test_b(): pass\n",
    )
    python, built = run_tests.python, []

    def without_builds(*arguments, **variables):
        if "harness.plugins.programs" in arguments:
            built.extend(arguments[2:])
        return python(*arguments, **variables) if "pytest" in arguments else 0

    monkeypatch.setattr(run_tests, "python", without_builds)
    monkeypatch.delenv("E2E_KUBERNETES", raising=False)
    tests = results.read([run_tests.run([stage], ["-n0"]) for stage in ("integration", "1.38-others")])
    assert {name: (test.stage, test.outcome) for name, test in tests.items()} == {
        "tests/test_it.py::test_a": ("integration", "passed"),
        "tests/test_it.py::test_a (1.38)": ("1.38-others", "failed"),
    }
    assert built == ["integration"]


def test_the_seconds_of_a_file_are_those_of_all_its_phases(tmp_path):
    phases = [("a.py::one", 1.4), ("b.py::one", 2), ("a.py::two", 1.4), ("quick.py::one", 0.1)]
    path = tmp_path / "results.jsonl"
    path.write_text("".join(f'{{"id": "{name}", "seconds": {time}}}\n' for name, time in phases))
    results.add(path, "lint", "mypy", "passed")
    assert results.seconds([path]).most_common() == [("a.py", 3), ("b.py", 2)]


def test_workers_refuse_an_undeclared_skip(tree):
    write(tree, "def test_a(): pytest.skip('no time')\n")
    assert failed(run()) == ["tests/test_it.py::test_a"]


@pytest.mark.parametrize(
    ("text", "note"),
    [
        ("import there_is_no_such_module\n", "exit code 2"),
        ("def test_a():\n    import os\n    os._exit(0)\n", "exit code 0 in the middle"),
        ("def test_a():\n    import os\n    os._exit(7)\n", "exit code 7 in the middle"),
    ],
    ids=["does not import", "ends with 0", "crashes"],
)
def test_a_stage_that_ends_early_fails(tree: Path, text: str, note: str) -> None:
    write(tree, text)
    (tree / "tests" / "test_good.py").write_text("def test_a(): pass\n")
    assert len(failed(run())) == 1
    assert failed(run("-n0")) == [f"unit: {note}"]


def test_an_empty_stage_fails(tree: Path) -> None:
    write(tree, "")
    assert failed(run()) == ["unit: no tests"]
    assert run("-k", "nothing") == {}  # the user asked for it


@pytest.mark.long
def test_a_test_that_hangs_is_stopped_and_cleans_up(tree, monkeypatch):
    write(
        tree,
        "@pytest.fixture\ndef cluster():\n    yield\n    open('cleaned', 'w').close()\n"
        "def test_a(cluster): time.sleep(60)\n",
    )
    monkeypatch.setattr(run_tests, "TEST_TIMEOUT", 1)
    assert failed(run("-o", "timeout_func_only=true")) == ["tests/test_it.py::test_a"]
    assert (tree / "cleaned").exists()


@pytest.mark.long
def test_termination_reaches_pytest(tree: Path) -> None:
    """A cancelled CI job signals one process, and all have to end, in order."""
    write(
        tree,
        "@pytest.fixture\ndef cluster():\n    open('up', 'w').close()\n    yield\n"
        "    open('cleaned', 'w').close()\n"
        "def test_a(cluster): time.sleep(60)\n",
    )
    code = (
        "import sys, pathlib; from tools import run_tests as r; sys.argv[1:] = ['--stages', 'unit'];"
        f"r.ROOT = pathlib.Path({str(tree)!r}); r.RESULTS = r.ROOT / 'results'; sys.exit(r.main())"
    )
    process = subprocess.Popen([sys.executable, "-c", code], start_new_session=True)
    deadline = time.monotonic() + 60
    while not (tree / "up").exists() and time.monotonic() < deadline:
        time.sleep(0.1)
    process.send_signal(signal.SIGTERM)
    assert process.wait(60) == 130
    assert (tree / "cleaned").exists()


def test_one_failure_is_enough(capsys: pytest.CaptureFixture[str]) -> None:
    good = {"a": Result("unit", "passed"), "b": Result("unit", "skipped", "no disk")}
    assert results.report(good, ["unit"], None) == 0
    assert results.report({**good, "c": Result("lint", "failed")}, ["unit"], None) == 1
    printed = capsys.readouterr().out.splitlines()
    assert "  unit: 1 x no disk" in printed
    assert "  integration: needs a compiled Kubernetes; make test-all" in printed
    assert printed[-1] == "1 passed, 1 failed, 1 skipped"


def test_without_tests_ci_fails(monkeypatch: pytest.MonkeyPatch, capsys) -> None:
    monkeypatch.setenv("CI", "true")
    assert results.report({}, ["unit"], None) == 1
    monkeypatch.setenv("CI", "")
    assert results.report({}, ["unit"], None) == 0
    assert "selects no test" in capsys.readouterr().out


def test_test_plan_is_compared_with_the_results(tree, monkeypatch, capsys):
    (tree / "tests" / "kep").mkdir()
    (tree / "tests" / "kep" / "items.toml").write_text(
        'finished = ["api"]\n'
        '[[item]]\nid = "i-passed"\narea = "api"\ntests = ["t.py::a"]\n'
        '[[item]]\nid = "i-skipped"\narea = "api"\ntests = ["t.py::b"]\n'
        '[[item]]\nid = "i-absent"\narea = "api"\ntests = ["t.py::c"]\n'
        '[[item]]\nid = "i-partly"\narea = "api"\ntests = ["t.py::d"]\n'
        '[[item]]\nid = "i-later"\narea = "engine"\ntests = ["t.py::e"]\n'
    )
    outcomes = {
        "t.py::a[1]": "passed",
        "t.py::a[2]": "passed",
        "t.py::b": "skipped",
        "t.py::d[1]": "passed",
        "t.py::d[2]": "failed",
    }
    for number, (name, outcome) in enumerate(outcomes.items()):
        results.add(run_tests.fresh(f"session-{number}"), "unit", name, outcome)
    monkeypatch.setattr(sys, "argv", ["run_tests", "--summary"])
    monkeypatch.setattr(run_tests.interrupts, "end_in_order", lambda: None)
    assert run_tests.main() == 1
    printed = capsys.readouterr().out.splitlines()
    assert printed[-1] == "3 passed, 4 failed, 1 skipped"
    assert [line.removeprefix("test plan: ") for line in printed if line.startswith("test plan")] == [
        "i-skipped: t.py::b skipped",
        "i-absent: t.py::c not run",
        "i-partly: t.py::d failed/passed",
    ]


def test_stages_are_disjoint_and_picked_by_name() -> None:
    assert run_tests.pick("") == list(run_tests.STAGES)
    assert run_tests.pick("none") == []
    assert run_tests.pick("e2e, unit") == ["e2e", "unit"]
    with pytest.raises(SystemExit, match="no such stage: x"):
        run_tests.pick("x")
    for markers, stage in {
        "": "unit",
        "integration": "integration",
        "integration differential": "differential",
        "integration e2e": "e2e",
        "faults e2e": "faults",
        "e2e long": "long",
    }.items():
        assert stages.stage_of(item("a.py::test", markers)) == stage


def item(nodeid, markers, *fixtures, **parameters):
    return SimpleNamespace(
        nodeid=nodeid,
        path=nodeid.partition("::")[0],
        fixturenames=fixtures,
        callspec=SimpleNamespace(params=parameters),
        get_closest_marker=lambda name: name in markers.split(),
    )


def test_tests_that_share_a_cluster_stay_together_and_the_longest_start_first(monkeypatch):
    monkeypatch.setattr(stages, "SECONDS", {"a": 1, "e": 100})
    items = [
        item("a::own", "integration", "own_control_plane"),
        item("b::own", "integration", "own_control_plane"),
        item("b::shared", "integration", "control_plane"),
        item("c::faults", "integration faults", "control_plane"),
        item("d::named", "integration", cluster="control_plane_1_36"),
        item("e::host", "e2e"),
        item("f::nodes", "e2e faults", "two_nodes"),
    ]
    assert [[one.nodeid for one in group] for group in stages.groups(items).values()] == [
        ["e::host", "f::nodes"],
        ["b::own", "b::shared", "d::named"],
        ["c::faults"],
        ["a::own"],
    ]


@pytest.mark.long
def test_one_worker_runs_a_whole_group(tree):
    write(
        tree,
        "@pytest.mark.parametrize('number', range(20))\n"
        "def test_a(number, worker_id): open(worker_id, 'w').close()\n",
    )
    assert (len(run()), len(list(tree.glob("gw*")))) == (20, 1)


def test_a_long_group_runs_its_own_tests_on_all_cores_and_builds_nothing(tree):
    """The tree has no `harness.plugins.programs`, so a build would fail."""
    write(tree, "raise AssertionError('a file of another group is imported')\n")
    (tree / "tests/mutants").mkdir()
    (tree / "tests/mutants/test_many.py").write_text(
        "import pytest\ndef test_short(): pass\n"
        "@pytest.mark.long\n@pytest.mark.parametrize('number', range(6))\n"
        "def test_a(number, worker_id): open(worker_id, 'w').close()\n"
    )
    tests = results.read([run_tests.run(["mutants"], [])])
    assert [(test.stage, test.outcome) for test in tests.values()] == [("mutants", "passed")] * 6
    assert len(list(tree.glob("gw*"))) == 2


def test_workers_never_choose_the_same_port(monkeypatch):
    monkeypatch.setenv("PYTEST_XDIST_WORKER_COUNT", "3")
    chosen = []
    for worker in ("gw0", "gw1", "gw2"):
        monkeypatch.setenv("PYTEST_XDIST_WORKER", worker)
        chosen.append({port % 3 for port in local.free_ports(4)})
    assert chosen == [{2}, {0}, {1}]
