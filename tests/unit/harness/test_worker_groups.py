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


def notes(tmp_path):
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
    return (tmp_path / "notes").read_text().split()


def test_a_cluster_lasts_as_long_as_its_group(tmp_path):
    (tmp_path / "conftest.py").write_text(CLUSTER)
    (tmp_path / "test_alone.py").write_text("def test_it(alone): alone('alone')")
    most = stages.MOST_SECONDS // stages.USUAL_SECONDS
    for number in range(most + 2):
        (tmp_path / f"test_{number:02}.py").write_text("def test_it(control_plane): control_plane('shared')")

    first, second = (["up", *["shared"] * files, "down"] for files in (most, 2))
    assert notes(tmp_path) == [*first, *second, "alone"]


def test_the_file_that_took_longest_starts_first(tmp_path):
    times = "from harness.plugins import stages\nstages.SECONDS |= {'test_a.py': 5, 'test_c.py': 500}\n"
    (tmp_path / "conftest.py").write_text(CLUSTER + times)
    for name in "abc":
        (tmp_path / f"test_{name}.py").write_text(f"def test_it(alone): alone('{name}')")

    assert notes(tmp_path) == ["c", "b", "a"]
