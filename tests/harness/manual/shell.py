"""Shell commands of the manual, run as a reader would."""

import os
import subprocess

from e2e import build, versions
from e2e.product import ROOT


def shell(cluster, script, **variables):
    """Run a script in the checkout, with kubectl for the cluster. Returns its warnings."""
    (binaries,) = build.ensure(versions.kubernetes(cluster.kubernetes))
    env = {
        "PATH": f"{binaries}:{os.defpath}",
        "HOME": str(cluster.folder),
        "KUBECONFIG": str(cluster.kubeconfig),
        **variables,
    }
    run = subprocess.run(
        ["sh", "-ec", script], env=env, cwd=ROOT, capture_output=True, text=True, timeout=120
    )
    assert run.returncode == 0, run.stderr
    return run.stderr
