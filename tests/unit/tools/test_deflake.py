"""`make deflake`: a seed repeats its order, and the first failure names its seed."""

from types import SimpleNamespace

from harness.plugins import shuffle

from tools import deflake

TESTS = [f"test_{module}.py::test_{test}" for module in "abcdef" for test in "ba"]


def order(seed, tests=TESTS):
    items = [SimpleNamespace(nodeid=test) for test in tests]
    shuffle.pytest_collection_modifyitems(SimpleNamespace(option=SimpleNamespace(shuffle=seed)), items)
    return [item.nodeid for item in items]


def test_a_seed_orders_whole_modules_also_in_a_narrower_run():
    assert TESTS == order(None) != order(0) != order(1)
    assert [test[-1] for test in order(1)] == ["b", "a"] * 6
    assert order(1, TESTS[4:]) == [test for test in order(1) if test in TESTS[4:]]


def test_the_first_failure_ends_the_rounds_and_says_how_to_repeat_it(monkeypatch, capsys):
    played = []
    monkeypatch.setattr(deflake, "play", lambda seed, *_: played.append(seed) or seed != 8)
    assert deflake.repeat(5, 2, "", []) == 0
    assert deflake.repeat(7, 3, "unit e2e", ["-k", "lock"]) == 1
    assert played == [5, 6, 7, 8]
    assert capsys.readouterr().out.endswith("make deflake SEED=8 ROUNDS=1 STAGES='unit e2e' ARGS='-k lock'\n")
