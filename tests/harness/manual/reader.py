"""Runs the commands of a page on a cluster with nodes, and compares their output with the page."""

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

from e2e import build, helm, images, versions
from e2e.cluster import wait_for
from e2e.errors import ClusterError
from e2e.product import ROOT
from harness.manual.transcripts import Command, Driver, File, Script, difference, steps

REGISTRY = images.OPERATOR.rpartition("/")[0]
DAEMONSETS = ("manifests/driver-nic/daemonset.yaml", "manifests/driver-fpga/daemonset.yaml")
#: The pages show the standard error of these commands too.
WARNS = ("sharing-affinity simulate", "kubectl drain")
#: With such a line, a command ends with 1: a pod waits, a drain gives up, or a check fails.
FAILURE = re.compile(
    r"pod \S+: (?!(?:Running|AlreadyAllocated) on node \S+$)"
    r"|\d+ pods \(.*\): (?!Running|AlreadyAllocated|Allocatable)"
    r"|error when evicting|wrong |Do one of these|A drain of node "
)


class Reader:
    """A shell in a folder that looks like a clone, with a kubeconfig for one namespace."""

    def __init__(self, cluster, namespace, folder):
        self.folder = folder
        (binaries,) = build.ensure(versions.kubernetes(cluster.kubernetes))
        self.environment = {
            "PATH": f"{Path(sys.executable).parent}:{binaries}:{helm.program().parent}:{os.defpath}",
            "HOME": str(folder),
            "PYTHONUNBUFFERED": "1",  # as in a terminal, warnings and output keep their order
            "KUBECONFIG": str(folder / "kubeconfig"),
            "REGISTRY": REGISTRY,
        }
        self.write("kubeconfig", cluster.kubectl("config", "view", "--flatten"))
        self.check(f"kubectl config set-context --current --namespace={namespace}")
        for name in ("charts", "crds", "manifests"):
            shutil.copytree(ROOT / name, folder / name)
        # The pages show node-a. With two drivers, pods would go to the one that starts first.
        for name in DAEMONSETS:
            daemonset = yaml.safe_load((folder / name).read_text())
            daemonset["spec"]["template"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": "node-a"}
            self.write(name, yaml.safe_dump(daemonset))
        (folder / "dra-sharing-affinity").symlink_to(ROOT)
        (folder / "examples/stories").mkdir(parents=True)
        for path in (*ROOT.glob("examples/*.yaml"), *ROOT.glob("examples/stories/*.yaml")):
            self.write(str(path.relative_to(ROOT)), path.read_text())
        self.write("my-values.yaml", "{}")

    def write(self, name, text):
        """Write a file of the page with images that the nodes have."""
        text = text.replace("registry.example.com/sharing-affinity", REGISTRY)
        app = f"\\1image: {images.TEST}\n\\1args: [sleep, '86400']"
        (self.folder / name).write_text(re.sub(r"( +)image: registry\S+", app, text))

    def execute(self, command):
        return subprocess.run(
            command, cwd=self.folder, env=self.environment, capture_output=True, text=True, timeout=360
        )

    def problem(self, script, expected, interchangeable):
        command = ["bash", "-euo", "pipefail", "-c", f"{script} 2>&1" if script.startswith(WARNS) else script]
        run = self.execute(command)
        code = int(any(FAILURE.match(line) for line in expected))
        shown = f"$ {script}\n{run.stdout}{run.stderr}\n"
        if run.returncode != code:
            return f"{shown}has the exit code {run.returncode} instead of {code}"
        missing = difference(expected, run.stdout, interchangeable)
        return missing and f"{shown}does not have the line\n{missing}"

    def check(self, script, expected=(), interchangeable=()):
        """Run a change once. Repeat a question until the cluster has settled."""
        if script.startswith("sharing-affinity") or (expected and not changes(script)):
            with suppress(ClusterError):
                wait_for("the output", lambda: not self.problem(script, expected, interchangeable), pause=1)
                return
        if problem := self.problem(script, expected, interchangeable):
            pytest.fail(problem, pytrace=False)

    def follow(self, page, driver=None):
        """Take all steps in the text of a page. ``driver`` installs a profile with its flags."""
        for step in steps(page):
            self.take(step, driver)

    def take(self, step, driver):
        match step:
            case Driver(arguments):
                driver(*arguments)
            case File(name, text) if name.startswith("examples/"):
                whole = (ROOT / name).read_text()
                assert whole.endswith(text)
                assert all(line.startswith(("#", "---")) for line in whole.removesuffix(text).splitlines())
            case File(name, text):
                self.write(name, text)
            case Script(text) if re.fullmatch(r"NODE=\$\([^)]*\)\n", text):
                # Each step has a shell of its own, so the variable has to be carried over.
                run = self.execute(["bash", "-ec", f'{text}printf %s "$NODE"'])
                assert run.stdout, run.stderr
                self.environment["NODE"] = run.stdout
            case Script(text):
                self.check(text)
            case Command(argv, expected, interchangeable):
                node = self.environment.get("NODE", "$NODE")
                script = shlex.join(word.replace("$NODE", node) for word in argv)
                self.check(script, expected, interchangeable)


def changes(script):
    return script.startswith(("kubectl apply", "kubectl delete", "kubectl uncordon"))
