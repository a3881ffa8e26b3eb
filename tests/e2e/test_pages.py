"""README and the pages for users on the two-node cluster: commands work, and print what the pages say."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
import yaml
from harness.operator import STEADY_LEASE
from harness.transcripts import Command, Driver, File, Script, difference, steps

from e2e import build, helm, images, versions
from e2e.cluster import wait_for
from e2e.errors import ClusterError
from e2e.fixtures import CRDS
from e2e.installation import AsPods
from e2e.product import MANIFESTS, ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

REGISTRY = images.OPERATOR.rpartition("/")[0]
DAEMONSET = "manifests/driver-nic/daemonset.yaml"
README_SECTIONS = ("Install", "Share a device", "Remove everything")
#: Every `sh` block is run, except for those that contain one of these texts.
NOT_RUN = (
    "docker build",  # the nodes have the images
    "pipx install",  # test_packaging.py installs the command line
    "make release",  # test_release.py
    "dist/release",
    "kubectl kustomize manifests/overlays/default",  # test_platforms.py; here README installs with Helm
    "sharing-affinity run",  # test_health.py
)


class Reader:
    """A shell in a folder that looks like a clone, with a kubeconfig for one namespace."""

    def __init__(self, cluster, namespace, folder):
        self.folder = folder
        (binaries,) = build.ensure(versions.kubernetes(cluster.kubernetes))
        self.environment = {
            "PATH": f"{Path(sys.executable).parent}:{binaries}:{helm.program().parent}:{os.defpath}",
            "HOME": str(folder),
            "KUBECONFIG": str(folder / "kubeconfig"),
            "REGISTRY": REGISTRY,
        }
        self.write("kubeconfig", cluster.kubectl("config", "view", "--flatten"))
        self.check(f"kubectl config set-context --current --namespace={namespace}")
        for name in ("charts", "crds", "manifests"):
            shutil.copytree(ROOT / name, folder / name)
        # The pages show node-a. With two drivers, pods would go to the one that starts first.
        daemonset = yaml.safe_load((folder / DAEMONSET).read_text())
        daemonset["spec"]["template"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": "node-a"}
        self.write(DAEMONSET, yaml.safe_dump(daemonset))
        (folder / "dra-sharing-affinity").symlink_to(ROOT)
        (folder / "examples").mkdir()
        for path in (ROOT / "examples").glob("*.yaml"):
            self.write(f"examples/{path.name}", path.read_text())
        self.write("my-values.yaml", "{}")

    def write(self, name, text):
        """Write a file of the page with images that the nodes have."""
        text = text.replace("registry.example.com/sharing-affinity", REGISTRY)
        app = f"image: {images.TEST}\n      args: [sleep, '86400']"
        (self.folder / name).write_text(re.sub(r"image: registry\S+", app, text))

    def problem(self, script, expected):
        command = ["bash", "-euo", "pipefail", "-c", script]
        run = subprocess.run(
            command, cwd=self.folder, env=self.environment, capture_output=True, text=True, timeout=360
        )
        code = 1 if script.startswith("sharing-affinity explain") else 0  # the pages explain pods that wait
        shown = f"$ {script}\n{run.stdout}{run.stderr}\n"
        if run.returncode != code:
            return f"{shown}has the exit code {run.returncode} instead of {code}"
        missing = difference(expected, run.stdout)
        return missing and f"{shown}does not have the line\n{missing}"

    def check(self, script, expected=()):
        """Run a change once. Repeat a question until the cluster has settled."""
        if script.startswith("sharing-affinity") or (expected and not changes(script)):
            with suppress(ClusterError):
                wait_for("the output", lambda: not self.problem(script, expected), pause=1)
                return
        if problem := self.problem(script, expected):
            pytest.fail(problem, pytrace=False)


def changes(script):
    return script.startswith(("kubectl apply", "kubectl delete"))


def steps_of(page):
    text = (ROOT / page).read_text()
    if page == "README.md":
        sections = dict(re.findall(r"^## ([^\n]+)\n(.*?)(?=^## |\Z)", text, re.MULTILINE | re.DOTALL))
        # Its own command installs the driver.
        return [s for name in README_SECTIONS for s in steps(sections[name]) if not isinstance(s, Driver)]
    return list(steps(text))


def uninstall(cluster):
    folders = ("driver-nic", "driver-fpga", "overlays/default")
    objects = "---\n".join(cluster.kubectl("kustomize", str(MANIFESTS / folder)) for folder in folders)
    cluster.kubectl("delete", "--ignore-not-found", "-f", "-", stdin=objects, timeout=240)
    cluster.kubectl("delete", "resourceslices", "--all")  # the kubelet would take half a minute


@pytest.fixture
def installed(two_nodes, namespace, page):
    """The operator for the page that assumes one. The other pages start with nothing but the images."""
    made = AsPods(two_nodes, two_nodes.node("node-a"))
    assumed = page == "docs/shared-devices.md"
    try:
        if assumed:
            made.operators(*STEADY_LEASE, "--fence-settle=1")
        else:
            uninstall(two_nodes)
        yield made
    finally:
        two_nodes.kubectl("-n", namespace, "delete", "pods", "--all", "--grace-period=1", timeout=120)
        if assumed:
            made.stop()
        else:
            uninstall(two_nodes)
            two_nodes.apply(*sorted(CRDS.glob("sharingaffinity.dev_*.yaml")))


@pytest.mark.parametrize("page", ["README.md", "docs/install.md", "docs/shared-devices.md"])
def test_every_command_prints_what_the_page_says(two_nodes, installed, namespace, tmp_path, page):
    reader = Reader(two_nodes, namespace, tmp_path)
    for step in steps_of(page):
        match step:
            case Driver((profile, *flags)):
                installed.driver("--fence-settle=1", *flags, profile=profile)
            case File(name, text):
                reader.write(name, text)
            case Script(text) if not any(part in text for part in NOT_RUN):
                reader.check(text)
            case Command(argv, expected):
                script = shlex.join(argv)
                assert changes(script) or "".join(expected).strip(". "), f"{page} shows no output of {script}"
                reader.check(script, expected)
    if page == "README.md":
        for folder in ("driver-nic", "overlays/default"):
            left = two_nodes.kubectl("get", "--ignore-not-found", "-o", "name", "-k", str(MANIFESTS / folder))
            assert left == "", "README does not remove everything"
