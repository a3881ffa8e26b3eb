"""docs/tasks/python-driver.md shows the files of its project, and the steps without a cluster work."""

import os
import sysconfig
import venv
from pathlib import Path

import pytest
import yaml
from harness.manual import tutorial
from harness.manual.transcripts import File, steps

from e2e.product import MANIFESTS, ROOT


def test_the_page_shows_the_files_of_the_project():
    files = [step for step in steps(tutorial.TEXT) if isinstance(step, File)]
    assert sum(file.name.endswith(".py") for file in files) == tutorial.TEXT.count("```python") > 0
    for file in files:
        shown, cut, _ = file.text.partition("# ...\n")
        text = (tutorial.PROJECT / file.name).read_text()
        assert shown == (text[: len(shown)] if cut else text), file.name


@pytest.mark.parametrize("name", ["rbac.yaml", "policy.yaml"])
def test_it_has_the_rights_and_limits_of_the_shipped_drivers(name):
    def rules(text):
        return [{**one, "metadata": None} for one in yaml.safe_load_all(text)]

    shipped = (
        (MANIFESTS / "driver-nic" / name).read_text().replace("nic.sharingaffinity.dev", "crypto.example.com")
    )
    for own in ("affinity-driver-nic", "sharing-affinity-drivers"):
        shipped = shipped.replace(own, "crypto-driver")
    assert rules((tutorial.PROJECT / "deploy" / name).read_text()) == rules(shipped)


def test_the_tree_of_examples_can_be_simulated(cli):
    code, out, _ = cli.run("simulate", "-R", "-f", str(ROOT / "examples"))
    assert code == 0
    assert "default/blue-" in out


def lending_environment(folder):
    """Create a virtual environment with the locked packages, but without this project."""
    venv.create(folder, symlinks=True)
    (site,) = folder.glob("lib/*/site-packages")
    for path in Path(sysconfig.get_path("purelib")).iterdir():
        if "sharing_affinity" not in path.name:
            (site / path.name).symlink_to(path)
    for program in ("pip", "pytest"):
        (folder / "bin" / program).write_text(f'#!/bin/sh\nexec python -m {program} "$@"\n')
        (folder / "bin" / program).chmod(0o755)
    return {"PATH": f"{folder}/bin:{os.defpath}", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", **tutorial.OFFLINE}


def test_a_copy_is_installed_with_the_wheel_and_tested_and_simulated(tmp_path):
    project = tutorial.copy(tmp_path)
    environment = lending_environment(project / ".venv") | {"CLONE": str(ROOT)}
    _copy_and_activate, *commands = tutorial.commands("Copy the project", "Build the image")
    for command in commands:
        tutorial.run(project, environment, *command)
    library = tutorial.run(project, environment, "python -c 'import affinity_driver as a; print(a.__file__)'")
    assert Path(library).resolve().is_relative_to(project)
    deployed = yaml.safe_load((project / "deploy/deviceclass.yaml").read_text())
    assert deployed in yaml.safe_load_all((project / "pool.yaml").read_text())
