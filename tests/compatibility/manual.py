"""Runs the steps of docs/tasks/upgrade.md."""

import os
import re
import subprocess
import sys
from pathlib import Path

from e2e.product import ROOT

PAGE = ROOT / "docs/tasks/upgrade.md"


def steps(heading, page=PAGE):
    """The shell blocks of the first section with this heading."""
    section = page.read_text().split(f"## {heading}\n")[1].split("\n##")[0]
    blocks = re.findall(r"^```sh\n(.*?)^```$", section, re.DOTALL | re.MULTILINE)
    assert blocks, f'"{heading}" has no commands'
    return blocks


def run(cluster, *scripts, checkout=ROOT, programs=(), **variables):
    """Run scripts in a checkout, with kubectl, the command line and ``programs`` on the PATH."""
    folders = [
        *(Path(one).parent for one in (cluster.kubectl_program, sys.executable, *programs)),
        os.defpath,
    ]
    env = {
        "PATH": os.pathsep.join(map(str, folders)),
        "HOME": str(cluster.folder),
        "KUBECONFIG": str(cluster.kubeconfig),
        **variables,
    }
    for script in scripts:
        done = subprocess.run(
            ["sh", "-ec", script], env=env, cwd=checkout, capture_output=True, text=True, timeout=600
        )
        assert done.returncode == 0, script + done.stdout + done.stderr
