"""Memos within a budget of bytes: what is forgotten, and that weights are honest."""

import gc
import tracemalloc
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kubernetes_cel import CompileError, Environment
from kubernetes_cel.memory import Memo, Memory

ENTRIES = st.tuples(st.integers(0, 2), st.sampled_from("abcdefgh"), st.integers(0, 5), st.integers(0, 9_000))


@given(st.lists(ENTRIES), st.integers(2_000, 64_000))
def test_the_cache_keeps_its_limit_and_its_answers_are_correct(
    steps: list[tuple[int, str, int, int]], limit: int
) -> None:
    memory = Memory(limit)
    memos = [Memo[int, int](memory) for _ in range(3)]
    put: dict[tuple[int, str, int], int] = {}
    for number, subject, question, weight in steps:
        memos[number].put(subject, question, weight, weight)
        put[number, subject, question] = weight
        assert memos[number].get(subject, question) == weight
        known = {key: memos[key[0]].get(*key[1:]) for key in put}
        assert all(answer in (None, put[key]) for key, answer in known.items())
        subjects = {key[:2] for key, answer in known.items() if answer is not None}
        assert memory.used <= limit or len(subjects) == 1


def test_many_large_entries_do_not_evict_small_ones() -> None:
    memory = Memory(1 << 20)
    ordinary, odd = Memo[int, bool](memory), Memo[int, bool](memory)
    for index in range(100):
        ordinary.put(f"device.driver == '{index}'", 0, True, 1000)
    for memo in (ordinary, odd):
        for index in range(1000):
            memo.put("x" * 10_000 + str(index), 0, True)
    assert all(ordinary.get(f"device.driver == '{index}'", 0) for index in range(100))


def test_used_entries_survive_many_new_ones() -> None:
    memory = Memory(1 << 20)
    memo = Memo[int, bool](memory)
    for index in range(10_000):
        memo.put(f"flood {index}", 0, True)
        if index % 100 == 0:
            memo.put("used", 0, True)
        assert memo.get("used", 0)
        assert memory.used <= memory.limit


PROGRAMS = {
    "constants": 'device.driver in ["' + '", "'.join(map(str, range(1500))) + '"]',
    "text": f'device.driver == "{"x" * 10_000}"',
    "comparisons": " || ".join(f'device.driver == "{i}"' for i in range(400)),
    "sums": " || ".join(["1 + 1 + 1 + 1 + 1 + 1 + 1 == 1"] * 300),
    "macros": " || ".join("[1].all(x, x > 0)" for _ in range(500)),
    "copied receivers": "optional.of(1)" + ".optMap(x, x)" * 8 + " == optional.of(1)",
    "patterns": " || ".join(f'device.driver.matches("((a{{9}}){{9}}){{9}}{i}")' for i in range(180)),
    "undeclared": " || ".join("a" for _ in range(2000)),
    "syntax": "(1 < 2) || " * 900,
}


@pytest.fixture
def frozen():
    """Keeps the objects of all other tests out of the collections."""
    gc.freeze()
    yield
    gc.unfreeze()


@pytest.mark.usefixtures("frozen")
@pytest.mark.parametrize("kind", PROGRAMS)
def test_the_estimated_size_of_programs_is_right(kind: str) -> None:
    """Large expressions take at most what they are counted with."""
    memory = Memory()
    environment = Environment.device(memory)
    with suppress(CompileError):
        environment.compile(PROGRAMS[kind] + " ", "bool")
    before = memory.used
    tracemalloc.start()
    with suppress(CompileError):
        environment.compile(PROGRAMS[kind], "bool")
    gc.collect()
    taken = tracemalloc.get_traced_memory()[0]
    tracemalloc.stop()
    assert taken <= 1.1 * (memory.used - before)


def test_the_estimated_size_of_small_answers_is_right() -> None:
    memory = Memory()
    memo = Memo[tuple[str, bytes], bool](memory)
    tracemalloc.start()
    for index in range(2000):
        for question in range(10):
            memo.put(f"subject {index}", ("driver", question.to_bytes(16, "big")), True)
    taken = tracemalloc.get_traced_memory()[0]
    tracemalloc.stop()
    assert 0.5 * memory.used <= taken <= 1.1 * memory.used


def test_a_pattern_takes_little_memory() -> None:
    """Patterns with thousands of states took 10 MiB each."""
    text = "".join("ab"[(i * i // 7 + i // 3) % 2] for i in range(2000))
    patterns = " || ".join(f't.matches("(a|b)*a(a|b){{{990 - i}}}c")' for i in range(20))
    program = Environment.device().compile(f'cel.bind(t, "{text}", {patterns})', "bool")
    before = resident()
    assert program.run({"device": None}).value is False
    assert resident() - before < 100 << 20


def resident() -> int:
    with open("/proc/self/statm", encoding="ascii") as file:  # noqa: PTH123
        return int(file.read().split()[1]) * 4096
