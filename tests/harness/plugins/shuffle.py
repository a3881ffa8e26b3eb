"""A pytest plugin that shuffles the modules, for `make deflake`. The tests of a module keep their order."""

from random import Random

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--shuffle", metavar="SEED", type=int, help="run the modules in the order of this seed")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    # A module's place does not depend on the others, so a narrower run repeats the order.
    if (seed := config.option.shuffle) is not None:
        items.sort(key=lambda item: Random(f"{seed} {item.nodeid.partition('::')[0]}").random())
