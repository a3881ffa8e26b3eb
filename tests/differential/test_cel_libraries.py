"""Every overload of every function library against cel-go, with edge cases of each type as arguments."""

import itertools
import json
import math
import random
import zlib
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest
from differential.cel_compare import Engine, upstream
from differential.cel_generator import quoted
from differential.cel_releases import Releases

from kubernetes_cel import types
from kubernetes_cel.declarations import Declarations, Function, Overload
from kubernetes_cel.libraries import ADMISSION
from kubernetes_cel.libraries.formats import FORMAT_TYPE, FORMATS
from kubernetes_cel.libraries.network import CIDR_TYPE, IP_TYPE
from kubernetes_cel.libraries.quantity import QUANTITY_TYPE
from kubernetes_cel.libraries.semver import SEMVER_TYPE
from kubernetes_cel.libraries.urls import URL_TYPE
from kubernetes_cel.types import Type

pytestmark = pytest.mark.differential

#: How many calls of one overload are tried.
LIMIT = 200
ENGINE = Engine()
#: Texts that some parser of the libraries finds hard.
WORDS: list[str] = json.loads((Path(__file__).parent.parent / "data" / "cel_words.json").read_text())


def _parsed(function: str) -> list[str]:
    """Calls of a function that makes a value of a text, with the texts that it takes."""
    calls = [f"{function}({quoted(word)})" for word in WORDS]
    return [call for call in calls if ENGINE.ask({"expression": call}).kind == "value"]


INTS = "0 1 -1 2 3 5 7 100 9223372036854775807 -9223372036854775808 1000000000000 253402300799 253402300800"
DOUBLES = (
    "0.0 -0.0 1.0 1.5 -2.5 1e6 123456.0 1234567.0 1e21 1e-5 0.0001 123456789.125 1e300 5e-324 9.3e18 -9.3e18 "
    "0.1 2.5 1e22 1.0e-7 9223372036854774784.0 double('NaN') double('Infinity') double('-Infinity')"
)
POOLS: dict[Type, Sequence[str]] = {
    types.int_: [*INTS.split(), "-62135596801"],
    types.uint: ["0u", "1u", "7u", "9223372036854775808u", "18446744073709551615u"],
    types.double: DOUBLES.split(),
    types.bool_: ("true", "false"),
    types.string: [quoted(word) for word in WORDS],
    types.bytes_: ("b''", "b'abc'", r"b'\xff\x00'", "b'é'", f"b'{'x' * 33}'"),
    types.duration: _parsed("duration"),
    types.timestamp: _parsed("timestamp"),
    IP_TYPE: _parsed("ip"),
    CIDR_TYPE: _parsed("cidr"),
    QUANTITY_TYPE: _parsed("quantity"),
    SEMVER_TYPE: _parsed("semver"),
    URL_TYPE: _parsed("url"),
    FORMAT_TYPE: [f"format.{name}()" for name in FORMATS],
}
SCALARS = [pool for kind, pool in POOLS.items() if kind.kind not in (types.STRUCT, types.OPAQUE)]
MIXED = ("1", "1u", "1.0", "'a'", "b'abc'", "null", "true")


def _argument(kind: Type, bound: dict[str, Type], pick: random.Random) -> str:
    if kind.kind == types.TYPE_PARAM:
        some = [types.int_, types.string, types.double, types.bool_, types.duration]
        return _argument(bound.setdefault(kind.name, pick.choice(some)), bound, pick)
    if kind.kind == types.DYN:
        return pick.choice(pick.choice([*SCALARS, MIXED]))
    if kind.kind == types.LIST:
        element, size = kind.params[0], pick.choice([0, 1, 2, 3, 3, 5])
        if element.kind == types.DYN:
            return f"[{', '.join(f'dyn({pick.choice(pick.choice(SCALARS))})' for _ in range(size))}]"
        return f"[{', '.join(_argument(element, bound, pick) for _ in range(size))}]"
    return pick.choice(POOLS[kind])


def _calls(function: Function, overload: Overload) -> Iterator[str]:
    """All combinations of the pools, or a sample if there are too many."""
    pools = [POOLS.get(kind) for kind in overload.args]
    number = math.prod(LIMIT + 1 if pool is None else len(pool) for pool in pools)
    pick = random.Random(zlib.crc32(overload.id.encode()))
    combinations: Iterator[Sequence[str]] = itertools.product(*[pool or () for pool in pools])
    if number > LIMIT:
        bindings: Iterator[dict[str, Type]] = ({} for _ in range(LIMIT))
        combinations = ([_argument(kind, bound, pick) for kind in overload.args] for bound in bindings)
    for arguments in combinations:
        if overload.member:
            yield f"({arguments[0]}).{function.name}({', '.join(arguments[1:])})"
        else:
            yield f"{function.name}({', '.join(arguments)})"


FUNCTIONS = [
    pytest.param(function, overload, id=f"{function.name}-{overload.id}")
    for function in Declarations.of(ADMISSION, {}).functions.values()
    for overload in function.overloads
    if not function.name.startswith("@") and (overload.impl or function.shared)
]


@pytest.mark.parametrize(("function", "overload"), FUNCTIONS)
def test_overload_answers_and_costs_as_upstream(
    releases: Releases, function: Function, overload: Overload
) -> None:
    calls = list(_calls(function, overload))
    kinds: Counter[str] = Counter()
    wrong = []
    answers = releases.compare([{"expression": call} for call in calls])
    for call, (answer, problem) in zip(calls, answers, strict=True):
        kinds[upstream(answer, "admission").kind] += 1
        if problem is not None:
            wrong.append(f"{call}: {problem}")
    assert not wrong, "\n".join(wrong[:20])
    assert kinds["value"] > 0 or (function.name == "isMask" and releases.new is None), kinds
