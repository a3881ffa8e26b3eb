"""Where Helm comes from. The chart's tests run the real one."""

import re
from pathlib import Path

import pytest

from e2e import build, helm

INSTALLS = """
for word; do case $word in --prefix=*) prefix=${word#*=};; esac; done
/bin/mkdir -p "$prefix/bin" && echo conda-forge > "$prefix/bin/helm"
"""


@pytest.fixture
def on_path(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(build, "ensure", lambda component: [tmp_path / "built"])

    def write(name, script):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)

    return write


@pytest.mark.parametrize(
    ("version", "used"), [("v4.0.1+g12", "helm"), ("v3.19.0", "built/helm"), ("", "built/helm")]
)
def test_helm_on_path_is_used_if_it_is_new_enough(on_path, tmp_path, version, used):
    on_path("helm", f"echo {version}")
    assert helm.program() == tmp_path / used


def test_conda_forge_is_asked_once(on_path):
    on_path("micromamba", INSTALLS)
    assert helm.program().read_text() == "conda-forge\n"
    on_path("micromamba", "exit 1")
    assert helm.program().read_text() == "conda-forge\n"


def test_helm_is_built_if_conda_forge_fails(on_path, tmp_path, capsys):
    on_path("micromamba", "exit 1")
    assert helm.program() == tmp_path / "built/helm"
    assert "no Helm from conda-forge" in capsys.readouterr().err


def test_helm_3_is_never_a_newer_one(on_path, tmp_path):
    on_path("helm", "echo v4.0.1")
    assert helm.version_3() is None
    on_path("helm", "echo v3.19.0")
    assert helm.version_3() == tmp_path / "helm"


@pytest.mark.parametrize(
    ("command", "flag"),
    [
        # Helm 4 keeps the client-side apply of Helm 3, and then refuses --force-conflicts.
        (r"helm (?:upgrade|rollback) sharing-affinity .*--force-conflicts.*", "--server-side=true"),
        # Helm 3 assumes a Kubernetes that the chart refuses.
        (r"helm template .*charts/sharing-affinity.*", "--kube-version"),
    ],
)
def test_commands_of_the_manual_have_the_flags_for_helm_3(command, flag):
    root = Path(__file__).parents[3]
    text = "".join(page.read_text() for page in (root / "README.md", *(root / "docs").rglob("*.md")))
    found = re.findall(command, text.replace("\\\n", ""))
    assert found
    assert [one for one in found if flag not in one] == []
