"""A pytest plugin that keeps the stage `unit` short.

Its tests with hypothesis try few examples, and the stage `long` repeats them with hypothesis' default. For
other tests, `sizes` divides the cases.
"""

from pathlib import Path

import hypothesis
import pytest

from harness.policy import FOLDERS
from harness.stages import stage_of

FEW_EXAMPLES = 20
OTHER_STAGES = {Path(__file__).parents[1] / name for name in FOLDERS}


def pytest_configure(config: pytest.Config) -> None:
    if config.option.stages == "unit":
        hypothesis.settings.register_profile("few", hypothesis.settings(), max_examples=FEW_EXAMPLES)
        hypothesis.settings.load_profile("few")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    return True if config.option.stages == "unit" and collection_path in OTHER_STAGES else None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if "long" in config.option.stages.split(","):
        for item in items:
            if hypothesis.is_hypothesis_test(getattr(item, "obj", None)) and stage_of(item) == "unit":
                item.add_marker("long")
