"""kubeadm, which only the stand-in for kind's node needs.

One more `tool` line in the pinned module of Kubernetes would change the cache key of every cluster's
programs. So a copy of the module gets that line. Versions and flags stay, and Go's cache serves both builds.
"""

import shutil
import subprocess
import tempfile
from dataclasses import replace
from pathlib import Path

from e2e import build, paths, toolchain
from e2e.versions import Component

PACKAGE = "k8s.io/kubernetes/cmd/kubeadm"


def component(kubernetes: Component) -> Component:
    """Return the kubeadm that belongs to a control plane, for `build.ensure`."""
    module = paths.cache_dir() / "modules" / f"kubeadm-for-{build.output_dir(kubernetes).name}"
    if not module.exists():
        module.parent.mkdir(exist_ok=True)
        with tempfile.TemporaryDirectory(dir=module.parent) as scratch:
            copy = shutil.copytree(kubernetes.module, Path(scratch, "module"))
            _add_kubeadm(copy)
            copy.rename(module)
    return replace(kubernetes, name="kubeadm", module=module, programs=("kubeadm",))


def image_names(kubeadm: Path, version: str) -> list[str]:
    """Ask kubeadm for the images of a cluster. Without a version, it would look one up on the internet."""
    command = [str(kubeadm), "config", "images", "list", f"--kubernetes-version=v{version}"]
    return subprocess.check_output(command, text=True, timeout=60).split()


def _add_kubeadm(module: Path) -> None:
    """Add the tool, and the modules that only kubeadm imports, in the versions that Kubernetes requires."""
    go = toolchain.find_go()
    for arguments in (("mod", "edit", f"-tool={PACKAGE}"), ("list", "-mod=mod", "-deps", PACKAGE)):
        subprocess.run(
            [go, *arguments], cwd=module, env=toolchain.environment(), stdout=subprocess.DEVNULL, check=True
        )
