"""The jobs of the hosted CI have what their steps need, and the shell steps of a release do what they say."""

import os
import re
import subprocess

import pytest
import yaml
from harness.machines import emulated, laptop

from sharing_affinity import __version__
from tools.run_tests import ROOT

#: In GitHub's image of Ubuntu 24.04.
ON_THE_RUNNER = {"cc", "nsenter", "unshare"}
PACKAGES = {"mke2fs": "e2fsprogs", "qemu-system-x86_64": "qemu-system-x86"}


def steps(workflow, job):
    return yaml.safe_load((ROOT / f".github/workflows/{workflow}.yaml").read_text())["jobs"][job]["steps"]


def test_each_long_group_gets_the_programs_that_the_harness_looks_for():
    sources = "".join(path.read_text() for path in (ROOT / "tests/harness").rglob("*.py"))
    needed = {*re.findall(r'which\("([^"]+)"', sources), *laptop.PROGRAMS, *emulated.PROGRAMS}
    assert "micromamba" in needed
    always = "\n".join(step.get("run", "") for step in steps("long", "test") if "if" not in step)
    installed = " ".join(re.findall(r"(?:apt-get install|conda\" create) (.*)", always)).split()
    assert [name for name in needed - ON_THE_RUNNER if PACKAGES.get(name, name) not in installed] == []


@pytest.mark.parametrize(
    ("event", "ref", "tag", "prerelease"),
    [
        ("push", "v1.2.3", "v1.2.3", "false"),
        ("push", "v1.2.3-rc.1", "v1.2.3-rc.1", "true"),
        ("workflow_dispatch", "main", f"v{__version__}-rc.7", "true"),
    ],
)
def test_a_release_by_hand_is_marked_as_a_pre_release(tmp_path, event, ref, tag, prerelease):
    (tmp_path / "operator").symlink_to(ROOT / "operator")
    (tmp_path / "dist/release").mkdir(parents=True)
    (tmp_path / "dist/release/install.yaml").touch()
    (tmp_path / "gh").write_text('#!/bin/sh\necho "$@"\n')
    (tmp_path / "gh").chmod(0o755)
    github = {"EVENT_NAME": event, "REF_NAME": ref, "RUN_NUMBER": "7", "ENV": "env", "SHA": "abc"}
    env = {f"GITHUB_{name}": value for name, value in github.items()}
    env["PATH"] = f"{tmp_path}:{os.defpath}"
    named = {step.get("name"): step.get("run") for step in steps("release", "release")}
    script = f"{named['choose the version']}\n. ./env\n{named['publish the release']}"
    arguments = subprocess.check_output(["bash", "-ec", script], cwd=tmp_path, env=env, text=True).split()
    assert arguments[:3] == ["release", "create", tag]
    assert {f"--prerelease={prerelease}", "dist/release/install.yaml"} <= set(arguments)
