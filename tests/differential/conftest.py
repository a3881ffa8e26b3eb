"""The oracles that the comparisons of CEL ask."""

from collections.abc import Iterator
from contextlib import nullcontext

import pytest
from differential.cel_releases import Releases
from harness.upstream.oracle import MINOR, Oracle


@pytest.fixture(scope="session")
def releases() -> Iterator[Releases]:
    with Oracle("cel", kubernetes="1.37") as old, nullcontext() if MINOR == "1.37" else Oracle("cel") as new:
        yield Releases(old, new)
