"""Each long test has a group, and `make test-long` and a release run all groups."""

import json
import re
import subprocess
import sys
from fnmatch import fnmatchcase

import pytest
import yaml

from tools.long_groups import GROUPS, group_of
from tools.run_tests import LONG, ROOT, sessions, workers


def test_the_long_stages_run_each_group_once_and_never_beside_another_kind():
    found = sessions(LONG)
    assert sorted(name for names in found for name in names) == sorted(GROUPS)
    assert all(len({workers([name], []) for name in names}) == 1 for names in found)
    assert sessions(["week", "e2e", "unit", "faults"]) == [["unit"], ["e2e", "faults"], ["week"]]


def test_a_new_test_has_a_group():
    new = "tests/new/test_it.py::test_it"
    assert [group_of(new, stage).name for stage in ("long", "integration")] == ["others", "1.38-others"]
    assert group_of(new, "unit") is group_of(new, "faults") is None


def test_a_release_waits_for_ci_and_for_each_group():
    def jobs(path):
        return yaml.safe_load((ROOT / path).read_text())["jobs"]

    release = jobs(".github/workflows/release.yaml")
    ci, long = (jobs(release[name]["uses"]) for name in release["release"]["needs"])
    assert ".ci/run" in str(ci["test"]["steps"])
    assert "make test-long STAGES=${{ matrix.group }}" in str(long["test"]["steps"])
    (module,) = re.findall(r"python3 -m ([\w.]+)", str(long["groups"]["steps"]))
    assert json.loads(subprocess.check_output([sys.executable, "-S", "-m", module], cwd=ROOT)) == [*GROUPS]


def test_the_map_names_each_group():
    named = re.findall(r"`(\w[\w.*-]+)`", (ROOT / "tests/README.md").read_text())
    assert [name for name in GROUPS if not any(fnmatchcase(name, one) for one in named)] == []


@pytest.mark.long
def test_the_tests_that_measure_run_alone():
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-m", "measures"]
    listed = re.findall(r"(?m)^tests/.*::.*", subprocess.check_output(command, cwd=ROOT, text=True))
    assert {workers([group_of(test, "long").name], []) for test in listed} == {"0"}
