"""The real controller of Argo Rollouts as a process beside a control plane.

Its servers for health and metrics can only listen on all addresses. An invalid port keeps them from starting,
which the controller only logs. It downloads plugins only if its ConfigMap names some, and there is none.
"""

from contextlib import contextmanager

from e2e import build, versions
from e2e.product import Process

API = "argoproj.io/v1alpha1"


def definitions():
    source = build.source_dir(versions.ARGO_ROLLOUTS, "github.com/argoproj/argo-rollouts")
    return tuple(sorted((source / "manifests/crds").glob("*-crd.yaml")))


@contextmanager
def running(cluster):
    (binaries,) = build.ensure(versions.ARGO_ROLLOUTS)
    argv = [
        str(binaries / "rollouts-controller"),
        f"--kubeconfig={cluster.kubeconfig}",
        "--leader-elect=false",
        "--healthzPort=-1",
        "--metricsPort=-1",
    ]
    log = cluster.folder / "log" / "argo-rollouts.log"
    process = Process("argo-rollouts", cluster.enter(argv, {"POD_NAMESPACE": "default"}, log), log)
    try:
        yield process
    finally:
        process.kill()
        print(f"--- argo-rollouts ---\n{process.tail()}")
