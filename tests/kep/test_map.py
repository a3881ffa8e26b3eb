"""Every item of the KEP's test plan has an owner, and in finished areas existing tests.

`make test-all` checks at its end that these tests pass (`tools/results.py`), because they run in several
pytest processes.
"""

import ast
import functools
import re
import tomllib
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

ROOT = Path(__file__).parents[2]
PLAN: dict[str, Any] = tomllib.loads((Path(__file__).parent / "items.toml").read_text())
ITEMS: list[dict[str, Any]] = PLAN["item"]
AREAS = {"api", "engine", "driver", "runtime", "e2e"}
# Bullets under each heading of the KEP's test plan.
NUMBERS = {"prerequisite": 1, "unit": 17, "api": 5, "integration": 23, "e2e": 5}

claimed = pytest.mark.parametrize(
    "item", [item for item in ITEMS if item["tests"]], ids=lambda item: item["id"]
)
finished = pytest.mark.parametrize(
    "item", [item for item in ITEMS if item["area"] in PLAN["finished"]], ids=lambda item: item["id"]
)


def test_every_item_of_the_plan_is_listed() -> None:
    assert Counter(item["section"] for item in ITEMS) == NUMBERS
    assert len({item["id"] for item in ITEMS}) == len(ITEMS)


@pytest.mark.parametrize("item", ITEMS, ids=lambda item: item["id"])
def test_item_says_what_to_expect_and_who_answers(item: dict[str, Any]) -> None:
    assert item["id"].startswith(item["section"] + "-")
    assert item["area"] in AREAS
    for field in ("text", "expected"):
        assert item[field].endswith("."), field
    assert set(item) - {"differs"} == {"id", "section", "text", "expected", "area", "tests"}
    assert "differs" not in item or item["differs"].endswith(".")


def test_the_design_page_lists_the_items_that_differ() -> None:
    page = (ROOT / "docs/design/index.md").read_text()
    section = page.partition("\n## Differences to the KEP\n")[2].partition("\n## ")[0]
    listed = re.findall(rf"`((?:{'|'.join(NUMBERS)})-[\w-]+)`", section)
    assert sorted(listed) == sorted(item["id"] for item in ITEMS if "differs" in item)


def test_finished_areas_exist() -> None:
    assert set(PLAN["finished"]) <= AREAS


@functools.cache
def defined_in(file: str) -> set[str]:
    """The names of the tests in a file. To import the file would take much longer."""
    tree = ast.parse((ROOT / file).read_text())
    functions = (node for node in tree.body if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef))
    return {function.name for function in functions if function.name.startswith("test_")}


@claimed
def test_named_tests_exist(item: dict[str, Any]) -> None:
    """Also in areas that are not finished: a renamed test must not leave the plan behind."""
    for test in item["tests"]:
        file, _, name = test.partition("::")
        assert name in defined_in(file), test


@finished
def test_item_of_a_finished_area_has_tests(item: dict[str, Any]) -> None:
    assert item["tests"], f"{item['id']}: area {item['area']} is finished, but no test answers for the item"
