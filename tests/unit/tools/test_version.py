"""`__version__` is the project's version. Files that cannot import it agree, and `make release` builds it."""

import re
import shlex
import subprocess
import tomllib

import pytest
import yaml

from e2e.product import ROOT
from sharing_affinity import __version__
from tools import chart, release

WITH_IMAGES = ("manifests/**/*.yaml", "*/Dockerfile", str(chart.PREFLIGHT))


@pytest.mark.parametrize("pattern", WITH_IMAGES)
def test_images_have_the_version_as_their_tag(pattern):
    text = "".join(path.read_text() for path in ROOT.glob(pattern))
    assert set(re.findall(r"sharing-affinity/(?:operator|driver):(\S+)", text)) == {__version__}


def test_the_chart_has_the_version():
    described = yaml.safe_load((ROOT / chart.CHART / "Chart.yaml").read_text())
    assert (described["version"], described["appVersion"]) == (__version__, __version__)


def test_the_manual_installs_the_version():
    text = "".join(page.read_text() for page in (ROOT / "README.md", *ROOT.glob("docs/**/*.md")))
    before = r"/operator:|/driver:|dist/release/sharing-affinity-|name: sharing-affinity\s+version: "
    assert set(re.findall(rf"(?:{before})(\d+\.\d+\.\d+)", text)) == {__version__}


def test_the_changelog_has_the_notes_of_the_release():
    assert re.search(rf"^## {re.escape(__version__)}\b", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)


@pytest.fixture
def make_release(monkeypatch, tmp_path):
    """Run the recipe of `make release` up to the build, and return what it would write and push."""
    calls = []
    monkeypatch.setattr(release, "write", lambda *arguments: calls.append(("write", *arguments)))
    monkeypatch.setattr(release, "push", lambda *arguments: calls.append(("push", *arguments)))
    monkeypatch.setattr(release, "TARGET", tmp_path)
    (tmp_path / "SHA256SUMS").touch()
    for name in ("VERSION", "REGISTRY", "PUSH", "MAKEFLAGS", "MAKELEVEL"):
        monkeypatch.delenv(name, raising=False)

    def run(*variables):
        recipe = subprocess.check_output(["make", "--dry-run", "release", *variables], cwd=ROOT, text=True)
        assert release.main(shlex.split(recipe.partition("-m tools.release")[2])) == 0
        return calls

    return run


def test_make_release_builds_the_version_by_default(make_release):
    assert make_release() == [("write", __version__, "localhost/sharing-affinity")]


def test_make_release_takes_another_version_and_registry(make_release):
    wanted = ("9.8.7-rc.1", "registry.example.com/team")
    calls = make_release(f"VERSION={wanted[0]}", f"REGISTRY={wanted[1]}", "PUSH=1")
    assert calls == [("write", *wanted), ("push", *wanted)]


@pytest.mark.parametrize(
    ("variable", "message"), [("PUSH=1", "PUSH=1 needs REGISTRY="), ("VERSION=v1", "must be like 1.2.3")]
)
def test_make_release_refuses(make_release, capsys, variable, message):
    with pytest.raises(SystemExit, match="2"):
        make_release(variable)
    assert message in capsys.readouterr().err


def test_release_notes_link_to_the_manual_of_their_tag(monkeypatch, tmp_path):
    monkeypatch.setattr(release, "_foreign", lambda _: "")
    notes = release._notes(__version__, "ghcr.io/team/name", {}, tmp_path)
    assert f"](https://github.com/team/name/blob/v{__version__}/docs/tasks/upgrade.md" in notes
    assert "](docs/" not in notes
    assert f"/v{__version__}/#" not in notes


def test_the_plugin_and_the_release_notes_name_the_python_of_the_project(monkeypatch, tmp_path):
    required = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["requires-python"]
    flag = f"--python python{required.removeprefix('>=')}"
    monkeypatch.setattr(release, "_foreign", lambda _: "")
    assert f"pipx install {flag}" in release._notes(__version__, "ghcr.io/team/name", {}, tmp_path)
    assert f"pipx run {flag} " in release.LAUNCHER


def test_a_pre_release_has_the_notes_of_its_release(monkeypatch, tmp_path):
    monkeypatch.setattr(release, "_foreign", lambda _: "")
    monkeypatch.setattr(release, "ROOT", tmp_path)
    (tmp_path / "CHANGELOG.md").write_text("## 0.7.0\nnew\n## 0.6.0\nold\n")
    assert release._notes("0.7.0-rc.3", "ghcr.io/team/name", {}, tmp_path).startswith("new\n")
