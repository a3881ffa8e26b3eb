"""`make try`, on its example and on the manifests of a user."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tools import try_it

ROOT = Path(__file__).parents[3]


@pytest.fixture
def attempt(monkeypatch, capsys):
    def run(file):
        monkeypatch.chdir(ROOT)
        monkeypatch.setenv("FILE", str(file))
        return try_it.main(), *capsys.readouterr()

    return run


def test_the_example_shows_who_shares_and_who_waits_and_why(attempt):
    code, output, errors = attempt("")
    assert (code, errors) == (0, "")
    assert output.startswith("This is story 2 of KEP-5981")
    assert len(re.findall(r"inference-\S+ +node-b/fpga-0", output)) == 2
    assert re.search(r"video-1 .*locked to other values", output)
    assert output.endswith("make kind-up, or make demo\n")


def test_make_passes_on_a_path_with_a_blank_and_a_quote(tmp_path):
    file = shutil.copy(ROOT / "examples/nic-subnet.yaml", tmp_path / "team's pods.yaml")
    # `true` skips the set-up, which must not change the environment of the running tests.
    command = ["make", "try", f"FILE={file}", "PYTHON=true", f"PY={sys.executable}"]
    output = subprocess.check_output(command, cwd=ROOT, text=True)
    assert "subnet=subnet-y" in output


def test_several_files_and_patterns(attempt):
    _, output, _ = attempt("examples/nic-*.yaml examples/fpga-bitstream.yaml")
    assert "node-a/eth1" in output
    assert "node-b/fpga-0" in output


def test_manifests_without_devices_get_advice(attempt):
    code, _, errors = attempt("examples/first-shared-device.yaml")
    assert code == 0
    assert errors.count("the files have no Nodes, no ResourceSlices") == 1


@pytest.mark.parametrize("name", ["not there.yaml", "it's gone.yaml", "broken.yaml"])
def test_a_bad_file_is_named(attempt, tmp_path, name):
    (tmp_path / "broken.yaml").write_text("kind: [")
    code, output, errors = attempt(tmp_path / name)
    assert code == 2
    assert name in errors
    assert "make demo" not in output
