"""One run on a cluster of its own: bring it up, play, take it down, whatever way the run ends."""

import shlex
import sys
import time
from collections.abc import Callable
from pathlib import Path

from e2e import backends, build, diagnosis, interrupts, progress, versions
from e2e.cluster import Cluster
from e2e.controlplane import FEW_CONTROLLERS
from e2e.errors import FAILURES
from e2e.images import archives
from e2e.options import Options

CHOICES = ("auto", *backends.NAMES, "control-plane")
_OF_DEPLOYMENTS = ("deployment-controller", "replicaset-controller")


def run(choice: str, name: str, play: Callable[[Cluster], None], *, keep: bool) -> int:
    """Bring up the cluster `choice` names, run `play` on it, take it down unless `keep`.

    `auto` is the most real one this host can have, `control-plane` a local one without kubelets. Returns the
    exit code: 0 good, 1 when `play` or the cluster failed, 130 when interrupted.
    """
    interrupts.end_in_order()
    code, logs = 0, None
    try:
        backend, nodes = _chosen(choice)
        controllers = (*FEW_CONTROLLERS, *_OF_DEPLOYMENTS) if backend == "local" and not nodes else None
        start = time.monotonic()
        print(f"bringing up a cluster ({backend})...", flush=True)
        # The compiler has a bar. Docker has one too, but kind is silent for much longer.
        with progress.during("bringing up the cluster", has_own_bar=backend == "local" and _compiles(nodes)):
            cluster = backends.up(backend, Options(name=name, nodes=nodes, controllers=controllers))
        print(f"up after {time.monotonic() - start:.0f} s: {_shape(cluster)}", flush=True)
        try:
            play(cluster)
            if keep and backend == "local" and nodes:
                cluster.load(archives.examples_archive(cluster.folder))
        except FAILURES as error:
            code = 1
            print(f"\nFAILED: {error}\n{diagnosis.pods_not_ready(cluster)}", file=sys.stderr)
            logs = cluster.save_logs()
        finally:
            if keep:
                print(f"\nkept: export KUBECONFIG={cluster.kubeconfig}")
                programs = f"{Path(sys.executable).parent}:{cluster.kubectl_program.parent}"
                print(f'      export PATH={shlex.quote(programs)}:"$PATH"')
                print(f"      python -m e2e down --backend {backend} --name {name}", flush=True)
            else:
                _take_down(cluster)
    except FAILURES as error:
        code = 1
        print(f"\nFAILED: {error}", file=sys.stderr)
    except KeyboardInterrupt:
        code = 130
        print("\ninterrupted", file=sys.stderr)
    if logs is not None:
        print(f"\nlogs, pods and events: {logs}", file=sys.stderr)
    return code


def _compiles(nodes: int) -> bool:
    """Check whether a local cluster has to be compiled first."""
    parts = (versions.kubernetes(versions.DEFAULT_MINOR), *(versions.for_nodes() if nodes else ()))
    return not all(map(build.is_built, parts))


def _take_down(cluster: Cluster) -> None:
    with progress.during("taking the cluster down"):
        try:
            if cluster.ours:
                print("\ntaking the cluster down...", flush=True)
        finally:  # the terminal may be closed
            cluster.down()


def _chosen(choice: str) -> tuple[str, int]:
    """Backend and number of real nodes; says why there are none."""
    if choice == "control-plane":
        return "local", 0
    if choice != "auto":
        return choice, 1
    backend, nodes, reasons = backends.choose()
    for reason in reasons:
        print(f"no nodes, a control plane alone: {reason}", flush=True)
    return backend, nodes


def _shape(cluster: Cluster) -> str:
    nodes = len(cluster.nodes())
    kind = f"{nodes} node{'s' * (nodes > 1)}" if nodes else "a control plane without kubelets"
    return f"Kubernetes {cluster.kubernetes}, {kind}"
