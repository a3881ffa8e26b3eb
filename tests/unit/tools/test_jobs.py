"""The jobs of the hosted CI have what their steps need, and the shell steps of a release do what they say."""

import hashlib
import os
import re
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml
from harness.machines import emulated, laptop

from e2e.oci import ImageConfig, write_layout
from sharing_affinity import __version__
from tools.release import APPLICATIONS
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


def release_step(beginning: str) -> Any:
    (step,) = (one for one in steps("release", "release") if one.get("name", "").startswith(beginning))
    return step


def test_a_release_uses_only_pinned_actions_that_fetch_no_installer() -> None:
    used = {step["uses"] for step in steps("release", "release") if "uses" in step}
    assert [one for one in used if not re.fullmatch(r"actions/(checkout|attest)@[0-9a-f]{40}", one)] == []


def test_only_the_login_and_the_publication_have_the_token_in_their_environment() -> None:
    given = [step.get("name") for step in steps("release", "release") if "github.token" in str(step)]
    assert given == ["log in to the registry", "publish the release"]
    assert (ROOT / ".github/workflows/release.yaml").read_text().count("github.token") == len(given)


@pytest.mark.parametrize("download", ["pinned", "changed"])
def test_syft_is_unpacked_only_if_it_has_the_checksum(tmp_path: Path, download: str) -> None:
    programs = {"curl": f"printf {download} > syft.conda", "unzip": "touch unpacked", "tar": ""}
    for name, script in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    step = release_step("install Syft")
    env = step["env"] | {"PATH": f"{tmp_path}:{os.defpath}", "SHA256": hashlib.sha256(b"pinned").hexdigest()}
    env |= {"RUNNER_TEMP": str(tmp_path), "GITHUB_PATH": "path"}
    run = subprocess.run(["bash", "-ec", step["run"]], env=env, capture_output=True, check=False)
    assert (run.returncode == 0) == (tmp_path / "unpacked").exists() == (download == "pinned")


def test_each_image_is_attested_by_the_digest_that_the_manifests_name(tmp_path: Path) -> None:
    digests = {
        name: write_layout(tmp_path / "dist/release/images" / name, [([], ImageConfig("amd64", [name]))])
        for name in APPLICATIONS
    }
    step = release_step("find the digests")
    env = {"PATH": os.defpath, "GITHUB_REPOSITORY": "Owner/Name", "GITHUB_OUTPUT": "output"}
    subprocess.run(["bash", "-ec", step["run"]], cwd=tmp_path, env=env, check=True)
    outputs = dict(line.split("=") for line in (tmp_path / "output").read_text().splitlines())
    reference = rf"\$\{{\{{ steps\.{step['id']}\.outputs\.(\w+) \}}\}}"
    for name, digest in digests.items():
        inputs = release_step(f"sign the provenance of the {name}")["with"]
        subject = f"{inputs['subject-name']}@{inputs['subject-digest']}"
        subject = re.sub(reference, lambda found: outputs[found[1]], subject)
        assert (subject, inputs["push-to-registry"]) == (f"ghcr.io/owner/name/{name}@{digest}", True)
