"""Kustomizations among the files of -f, and -k without kubectl."""

import pytest
from harness.builders import objects as o

BASE = [o.node(), o.device_class(), o.metadata_slice(), o.device_slice(), o.claim("p", "A"), o.pod("p")]
GROUP = "kustomize.config.k8s.io"
LEFT_OUT = "left out, so its resources and changes are missing; to render"


@pytest.mark.parametrize("command", ["simulate", "explain", "capacity", "locks", "lint"])
@pytest.mark.parametrize(
    ("name", "head", "expected"),
    [
        ("kustomization.yaml", {}, f":1: Kustomization: {LEFT_OUT} it, use -k FOLDER"),
        ("kustomization.yml", {"kind": "Kustomization"}, f":1: Kustomization: {LEFT_OUT} it, use -k FOLDER"),
        ("Kustomization", {}, f": Kustomization: {LEFT_OUT} it, use -k FOLDER"),
        ("other.yaml", {"apiVersion": f"{GROUP}/v1beta1"}, f":1: Kustomization: {LEFT_OUT} it, use -k DIR"),
        (
            "kustomization.yaml",
            {"apiVersion": f"{GROUP}/v1alpha1", "kind": "Component"},
            f":1: Component: {LEFT_OUT} the kustomization that uses it, use -k DIR",
        ),
    ],
)
def test_a_kustomization_in_a_directory_is_named(cli, command, name, head, expected):
    cli.file(*BASE)
    code, out, before = cli.run(command, "-f", str(cli.folder))
    file = cli.file({**head, "resources": ["objects.yaml"]}, name=name)

    warning = f"warning: {file}{expected.replace('FOLDER', str(cli.folder))}\n"
    counted = before.replace("found\n", "found, but 1 warning(s)\n")
    assert cli.run(command, "-f", str(cli.folder)) == (code, out, warning + counted)


def test_a_kustomization_is_named_before_its_patch_ends_the_command(cli):
    cli.file({"patches": [{"path": "patch.yaml"}]}, name="kustomization.yaml")
    cli.file([{"op": "remove", "path": "/spec"}], name="patch.yaml")
    code, _, err = cli.run("simulate", "-f", str(cli.folder))
    assert code == 2
    assert f"use -k {cli.folder}\n{cli.folder}/patch.yaml:1: not a Kubernetes object" in err


def test_a_helm_chart_in_a_tree_is_left_out(cli):
    cli.file(*BASE)
    code, out, _ = cli.run("simulate", "-R", "-f", str(cli.folder))
    (cli.folder / "chart").mkdir()
    cli.file({"apiVersion": "v2", "name": "shop"}, name="chart/Chart.yaml")
    warning = f"warning: {cli.folder}/chart: a Helm chart is left out; pipe helm template to -f -\n"
    assert cli.run("simulate", "-R", "-f", str(cli.folder)) == (code, out, warning)


def test_the_kustomization_of_flux_is_an_unknown_kind(cli):
    flux = {
        "apiVersion": "kustomize.toolkit.fluxcd.io/v1",
        "kind": "Kustomization",
        "metadata": {"name": "x"},
    }
    code, _, err = cli.run("simulate", "-f", cli.file(flux, *BASE, name="kustomization.yaml"))
    assert code == 0
    assert "unknown kind Kustomization of kustomize.toolkit.fluxcd.io/v1 is left out" in err


@pytest.mark.parametrize(
    "command", ["simulate", "simulate --cluster", "explain", "capacity", "locks", "lint", "preflight"]
)
def test_each_command_says_that_it_needs_kubectl(cli, monkeypatch, command):
    monkeypatch.setenv("PATH", str(cli.folder))
    monkeypatch.setenv("KUBECONFIG", str(cli.folder / "none"))
    code, out, err = cli.run(*command.split(), "-k", "overlay")
    assert (code, out) == (2, "")
    assert err.startswith("-k overlay: cannot run kubectl: it is not in PATH. Install kubectl")


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["simulate"], "no input; use -f FILE or -k DIR"),
        (["lint", "-R"], "no input; use -f FILE or -k DIR"),
        (["simulate", "-R", "-k", "overlay"], "-R applies only to the directories of -f"),
        (["simulate", "-k", ""], "must be a directory with a kustomization.yaml"),
    ],
)
def test_wrong_flags(cli, words, message):
    code, out, err = cli.run(*words)
    assert (code, out) == (2, "")
    assert message in err
