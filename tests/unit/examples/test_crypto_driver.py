"""docs/tasks/python-driver.md shows the files of its project, and the steps without a cluster work."""

import os
import re
import sysconfig
import venv
import zipfile
from pathlib import Path

import pytest
import yaml
from harness.manual import tutorial
from harness.manual.transcripts import File, sections, steps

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


@pytest.fixture
def installed(tmp_path):
    """A copy of the project, and the environment in which the page has installed it."""
    project = tutorial.copy(tmp_path)
    environment = lending_environment(project / ".venv") | {"CLONE": str(ROOT)}
    _copy_and_activate, install = tutorial.commands("Copy the project", "Describe the hardware")
    tutorial.run(project, environment, *install)
    return project, environment


def test_a_copy_is_installed_with_the_wheel_and_tested_and_simulated(installed):
    project, environment = installed
    for command in tutorial.commands("Describe the hardware", "Build the image"):
        tutorial.run(project, environment, *command)
    library = tutorial.run(project, environment, "python -c 'import affinity_driver as a; print(a.__file__)'")
    assert Path(library).resolve().is_relative_to(project)
    deployed = yaml.safe_load((project / "deploy/deviceclass.yaml").read_text())
    assert deployed in yaml.safe_load_all((project / "pool.yaml").read_text())

    wrong = (
        "sed 's/queues: 4/queues: 40/' try.yaml | affinity-driver check --profile crypto_driver.profile -f -"
    )
    (problem,) = re.findall(r"`(parameters.queues: .*?)`", tutorial.TEXT)
    assert problem in tutorial.run(project, environment, f"{wrong} || test $? = 1")


def test_a_copy_is_renamed_as_its_readme_says(installed):
    project, environment = installed
    tutorial.add_optional_key(project)  # its tests must pass too
    (rename,) = steps(sections((project / "README.md").read_text())["Rename the driver"])
    assert "6 passed" in tutorial.run(project, environment, rename.text)

    tutorial.run(project, environment, "pip wheel --no-deps --wheel-dir built .")
    (wheel,) = project.glob("built/can_driver-*.whl")
    assert "can_driver/profile.py" in zipfile.ZipFile(wheel).namelist()
    files = (path.relative_to(tutorial.PROJECT) for path in tutorial.PROJECT.rglob("*.yaml"))
    for name in ("Dockerfile", "pyproject.toml", *files):
        assert not re.search(r"crypto.(example|driver)", (project / name).read_text()), name
    (profile,) = re.findall(r"ENV (DRIVER_PROFILE=.*)", (project / "Dockerfile").read_text())
    pool = tutorial.run(project, environment, f"{profile} affinity-driver slices")
    assert yaml.safe_load((project / "deploy/deviceclass.yaml").read_text()) in yaml.safe_load_all(pool)
