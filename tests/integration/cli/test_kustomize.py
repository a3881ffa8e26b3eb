"""``-k`` renders a kustomization with the real kubectl."""

import io
import json
import re
import sys
from pathlib import Path

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload
from harness.cli.commands import Cli

pytestmark = pytest.mark.integration

APP = [template("blue", o.claim("x", "A")["spec"]), workload("Deployment", "web", "blue")]
HARDWARE = [o.node(), o.device_class(), o.metadata_slice(), o.device_slice()]


@pytest.fixture
def cli(control_plane, tmp_path, capsys, monkeypatch):
    """Runs in a folder with hardware.yaml, a base, and an overlay with three replicas."""
    monkeypatch.setenv("PATH", str(Path(control_plane.kubectl_program).parent))
    monkeypatch.setenv("KUBECONFIG", str(control_plane.kubeconfig))
    monkeypatch.chdir(tmp_path)
    made = Cli(tmp_path, capsys)
    made.file(*HARDWARE, name="hardware.yaml")
    kustomization(made, "base", *APP)
    overlay = {"resources": ["../base"], "replicas": [{"name": "web", "count": 3}]}
    kustomization(made, "overlay", **overlay)
    return made


def kustomization(cli, folder, *raws, **fields):
    (cli.folder / folder).mkdir()
    cli.file(*raws, name=f"{folder}/objects.yaml")
    cli.file(fields or {"resources": ["objects.yaml"]}, name=f"{folder}/kustomization.yaml")


@pytest.mark.parametrize("command", ["simulate", "explain", "capacity", "locks", "lint"])
def test_flag_k_gives_the_same_answer_as_the_output_of_kubectl_kustomize(cli, control_plane, command):
    kustomization(cli, "all", *HARDWARE, resources=["objects.yaml", "../overlay"])
    Path("rendered.yaml").write_text(control_plane.kubectl("kustomize", "all"))
    expected = cli.run(command, "-o", "json", "-f", "rendered.yaml")
    assert expected[0] == 0
    assert cli.run(command, "-o", "json", "-k", "all") == expected


def test_kustomization_can_be_combined_with_files_and_standard_input(cli, monkeypatch):
    content = cli.answer("simulate", "hardware.yaml", "--kustomize", "overlay")
    assert [pod["node"] for pod in content["pods"]] == ["node-a"] * 3

    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(Path("hardware.yaml").read_bytes())))
    assert cli.answer("simulate", "-k", "overlay", "-f", "-") == content


def test_later_kustomization_replaces_the_objects_of_an_earlier_one(cli):
    for first, second, count in (("base", "overlay", 3), ("overlay", "base", 1)):
        _, out, err = cli.run("simulate", "-o", "json", "-f", "hardware.yaml", "-k", first, "-k", second)
        assert len(json.loads(out)["pods"]) == count
        assert f"replaces that of <kubectl kustomize {first}>:" in err


@pytest.mark.parametrize("folder", ["pods", "a,b *", "-x"])
def test_kustomization_directory_may_have_an_unusual_name(cli, folder):
    kustomization(cli, folder, o.claim("p", "A"), o.pod("p"))
    flag = [f"--kustomize={folder}"] if folder[0] == "-" else ["-k", folder]
    assert cli.answer("explain", *flag, "-f", "hardware.yaml", "pod", "p")["node"] == "node-a"


def test_error_names_the_line_in_the_output_of_kubectl_kustomize(cli, control_plane):
    kustomization(cli, "bad", *APP, workload("Job", "batch", "blue", parallelism=-1))
    code, _, err = cli.run("simulate", "-k", "bad")
    found = re.fullmatch(r"<kubectl kustomize bad>:(\d+): Job default/batch: spec.parallelism: is .*\n", err)
    assert code == 2
    assert control_plane.kubectl("kustomize", "bad").splitlines()[int(found[1]) - 1] == "  parallelism: -1"


def test_errors_and_warnings_of_kubectl_are_shown(cli):
    kustomization(cli, "broken", resources=["missing.yaml"])
    code, out, err = cli.run("simulate", "-k", "broken")
    assert (code, out) == (2, "")
    assert err.startswith("-k broken: kubectl kustomize failed with exit code 1\nerror: ")
    assert "missing.yaml" in err

    kustomization(cli, "old", bases=["../base"])
    code, _, err = cli.run("simulate", "-f", "hardware.yaml", "-k", "old")
    assert code == 0
    assert err.startswith("warning: -k old: 'bases' is deprecated")


def test_preflight_checks_the_driver_of_a_kustomization(cli):
    kustomization(cli, "driver", o.affinity_driver())
    expected = cli.run("preflight", "-f", "driver/objects.yaml")
    assert "workloads" in expected[1]
    assert cli.run("preflight", "-k", "driver") == expected
