"""`make kind-up` and `make kind-down`: a kind cluster with the operator and the example NIC driver.

The result is that of the five commands in the quick start. The cluster has a kubeconfig of its own, so the
user's contexts stay as they are. This module needs only the packages of the command line.
"""

import argparse
import functools
import json
import os
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import yaml

from e2e import diagnosis, dockerhost, interrupts, kind, kindprogram, paths, progress
from e2e.cluster import Cluster, wait_for
from e2e.errors import FAILURES, ClusterError
from e2e.images import archives
from e2e.locking import exclusive
from e2e.options import Options
from sharing_affinity.commands.doctor.pods import OURS, not_started

NAME = kind.QUICK_START
OVERLAY = archives.ROOT / "manifests/overlays/quick-start"
WORKLOADS = ("Deployment", "DaemonSet")
#: On a pod template: the archive with the pod's image. The tag is the same for each build, so only this
#: annotation makes a changed checkout replace the pods.
BUILD = "e2e.sharingaffinity.dev/image-archive"
COMMANDS = ("sharing-affinity", "kubectl-sharing_affinity")
NEXT = """
Point kubectl and the command line of this shell at the cluster. Other shells keep their context:

  . .cache/kind/activate

Start pods that need two subnets. See which NICs they share, and why one pod waits:

  kubectl apply -f examples/first-shared-device.yaml -f examples/second-subnet.yaml
  kubectl wait --for=condition=Ready pod/web-1 pod/web-2 pod/db --timeout=3m
  sharing-affinity locks
  sharing-affinity explain pod web-3

docs/quick-start.md explains the output, and how to adopt a driver. docs/stories.md plays the three
stories of KEP-5981. Remove the cluster with:

  make kind-down"""
OUR_PODS = f"/api/v1/pods?labelSelector={OURS}"

Object = dict[str, Any]


def up() -> None:
    """Create the cluster, or bring the existing one up to date with the checkout."""
    if problem := dockerhost.obstacle():
        raise ClusterError(problem)
    start = time.monotonic()
    exists = bool(kind.containers(NAME))
    with _step(f"[1/4] {'Using' if exists else 'Creating'} the kind cluster {NAME}"):
        cluster = _resume() if exists else kind.up(Options(name=NAME, nodes=1))
        write_activation(cluster.folder)
    print("[2/4] Building the images of operator and driver", flush=True)  # each build shows its progress
    built = {
        application.image: archives.application_archive(application, architecture=cluster.architecture())
        for application in (archives.OPERATOR, archives.DRIVER)
    }
    try:
        with _step(f"[3/4] Loading the images, and applying {OVERLAY.relative_to(archives.ROOT)}"):
            workloads = _install(cluster, built)
        with _step("[4/4] Waiting for operator and driver"):
            _wait_healthy(cluster, workloads)
    except FAILURES as error:
        raise ClusterError(
            f"{error}\n{diagnosis.pods_not_ready(cluster)}\n"
            "The cluster stays, and `. .cache/kind/activate` points kubectl at it.\n"
            "`make kind-up` tries again, and `make kind-down` removes it."
        ) from None
    print(f"\nThe cluster is ready after {time.monotonic() - start:.0f} s.\n{NEXT}")


def down() -> None:
    """Remove the cluster and its kubeconfig. No cluster is fine."""
    folder = kind.folder_of(NAME)
    installed = shutil.which("docker") is not None
    if installed and (reason := dockerhost.missing()) is not None:
        raise ClusterError(f"cannot look for the cluster, because {reason}\nStart Docker, and try again.")
    if installed and kind.containers(NAME):
        with _step(f"Removing the kind cluster {NAME}"):
            kind.down(NAME)
    else:
        shutil.rmtree(folder, ignore_errors=True)
        print(f"There is no kind cluster {NAME}.")
    if os.environ.get("KUBECONFIG") == str(folder / "kubeconfig"):
        print("This shell still points at that cluster. Open a new one, or run: unset KUBECONFIG")


def write_activation(folder: Path) -> None:
    """Write the file that a shell reads to use the cluster. `.venv` stays off PATH, with its `python`."""
    programs = folder / "bin"
    targets = {"kind": kindprogram.find(), **{name: Path(sys.executable).parent / name for name in COMMANDS}}
    for name, target in targets.items():
        (programs / name).unlink(missing_ok=True)
        (programs / name).symlink_to(target.absolute())
    (folder / "activate").write_text(
        f"export KUBECONFIG={shlex.quote(str(folder / 'kubeconfig'))}\n"
        f'export PATH={shlex.quote(str(programs))}:"$PATH"\n'
    )


def prepare(objects: Sequence[Object], running: Sequence[Object], built: Mapping[str, Path]) -> list[Path]:
    """Name the archives in the workloads among `objects`, and return those that the node does not have yet.

    The driver keeps the flags that the user has added: without `--no-affinity`, an adoption has no effect.
    """
    before = {_identity(obj): obj["spec"]["template"] for obj in running}
    missing = []
    for obj in (obj for obj in objects if obj["kind"] in WORKLOADS):
        template, old = obj["spec"]["template"], before.get(_identity(obj))
        container = template["spec"]["containers"][0]
        archive = built[container["image"]]
        template["metadata"].setdefault("annotations", {})[BUILD] = archive.name
        if old is None or old["metadata"].get("annotations", {}).get(BUILD) != archive.name:
            missing.append(archive)
        if old is not None and obj["kind"] == "DaemonSet":
            flags = old["spec"]["containers"][0].get("args", [])
            if flags[: len(container["args"])] == container["args"]:
                container["args"] = flags
    return list(dict.fromkeys(missing))


def _identity(obj: Object) -> tuple[str, str]:
    """The namespace of a workload, and its name for kubectl."""
    return obj["metadata"]["namespace"], f"{obj['kind'].lower()}/{obj['metadata']['name']}"


def _resume() -> Cluster:
    try:
        return kind.resume(NAME)
    except FAILURES as error:
        raise ClusterError(f"{error}\nStart again with: make kind-down kind-up") from None


def _install(cluster: Cluster, built: Mapping[str, Path]) -> list[Object]:
    """Load the images and apply the manifests. Returns the workloads."""
    objects = list(filter(None, yaml.safe_load_all(cluster.kubectl("kustomize", str(OVERLAY)))))
    running = json.loads(cluster.kubectl("get", ",".join(WORKLOADS), "--all-namespaces", "--output=json"))
    for archive in prepare(objects, running["items"], built):
        cluster.backend.load(archive)
    listed = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    cluster.kubectl("apply", "--server-side", "--force-conflicts", "-f", "-", stdin=listed, timeout=300)
    return [obj for obj in objects if obj["kind"] in WORKLOADS]


def _wait_healthy(cluster: Cluster, workloads: Sequence[Object]) -> None:
    said: set[str] = set()

    def has_rolled_out(namespace: str, name: str) -> bool:
        # Pods also crash for a moment after a restart of the node, so this only tells.
        for finding in not_started(cluster.request("GET", OUR_PODS)["items"]):
            if finding.found not in said:
                said.add(finding.found)
                print(f"    {finding.found}; {finding.remedy}", flush=True)
        status = cluster.kubectl("rollout", "status", name, f"--namespace={namespace}", "--watch=false")
        return "successfully rolled out" in status

    for namespace, name in map(_identity, workloads):
        wait_for(f"{name} has rolled out", functools.partial(has_rolled_out, namespace, name), 300, pause=2)
    slices = "/apis/resource.k8s.io/v1/resourceslices"
    wait_for("the driver has published its devices", lambda: cluster.request("GET", slices)["items"])
    doctor = [str(cluster.folder / "bin" / COMMANDS[0]), "doctor", "--wait"]
    run = subprocess.run([*doctor, f"--kubeconfig={cluster.kubeconfig}"], capture_output=True, text=True)
    if run.returncode:
        raise ClusterError(f"sharing-affinity doctor found a problem:\n{run.stdout}{run.stderr}")
    print("    sharing-affinity doctor finds nothing wrong", flush=True)


@contextmanager
def _step(title: str) -> Iterator[None]:
    """Print a title, signs of life, and how long the step took."""
    print(title, flush=True)
    start = time.monotonic()
    with progress.during("still at work"):
        yield
    print(f"    done after {time.monotonic() - start:.0f} s", flush=True)


def main(argv: Sequence[str] | None = None) -> int:
    """Run a command line; the exit code is 0 if all is good, 1 if something failed, 130 if interrupted."""
    parser = argparse.ArgumentParser(prog="python -m e2e.quickstart", description=__doc__)
    parser.add_argument("command", choices=["up", "down"])
    command = parser.parse_args(argv).command
    interrupts.end_in_order()
    try:
        with exclusive(paths.cache_dir() / "locks" / ".kind-up", "another kind-up or kind-down is running"):
            (up if command == "up" else down)()
    except FAILURES as error:
        print(f"kind-{command}: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print(f"\nkind-{command}: interrupted; the next call continues", file=sys.stderr)
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main())
