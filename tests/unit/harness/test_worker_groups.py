"""How workers share the tests of a control plane, and how long a worker keeps its clusters."""

import os
import subprocess
import sys
from pathlib import Path

from harness.plugins import stages

CLUSTER = """
import pytest

@pytest.fixture(scope="session")
def control_plane():
    note("up")
    yield note
    note("down")

@pytest.fixture
def alone():
    return note

def note(text):
    with open("notes", "a") as file:
        print(text, file=file)
"""


def test_a_cluster_lasts_as_long_as_its_group(tmp_path):
    (tmp_path / "conftest.py").write_text(CLUSTER)
    (tmp_path / "test_alone.py").write_text("def test_it(alone): alone('alone')")
    for number in range(stages.MOST_FILES + 2):
        (tmp_path / f"test_{number:02}.py").write_text("def test_it(control_plane): control_plane('shared')")
    options = [
        "-p",
        "harness.plugins.stages",
        "-p",
        "xdist",
        "-n1",
        "--dist=loadgroup",
        "--no-loadscope-reorder",
    ]
    tests = Path(__file__).parents[2]
    variables = {"PYTHONPATH": f"{tests}:{tests.parent}", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}

    subprocess.run(
        [sys.executable, "-m", "pytest", *options], cwd=tmp_path, env=os.environ | variables, check=True
    )

    first, second = (["up", *["shared"] * files, "down"] for files in (stages.MOST_FILES, 2))
    assert (tmp_path / "notes").read_text().split() == [*first, *second, "alone"]
