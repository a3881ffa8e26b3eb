"""Runs the controller and the repository server of Argo CD, with Redis, beside a local cluster with nodes.

The controller's metrics can only listen on all addresses. So all three run in the cluster's network
namespace, which has no default route. Argo CD's default addresses are names of Services; here they are the
loopback address of that namespace. Its package has no manifests, so its custom resources have no schema.
"""

import json
import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from e2e import namespaces
from e2e.cluster import Cluster, wait_for
from e2e.errors import ClusterError
from e2e.product import Process
from harness.machines import conda
from harness.plugins import probes

ARGO_CD = ("argocd", "argocd-cli", "3.4.3")
REDIS = ("redis-server", "redis-server", "8.8.0")
API = "/apis/argoproj.io/v1alpha1/namespaces/argocd"
REFRESH = "argocd.argoproj.io/refresh"
#: Git is polled every 10 seconds, instead of every few minutes.
SERVER_FLAGS = ("--address=127.0.0.1", "--metrics-address=127.0.0.1", "--revision-cache-expiration=5s")
CONTROLLER_FLAGS = (
    "--namespace=argocd",
    "--repo-server=127.0.0.1:8081",
    "--commit-server=127.0.0.1:8086",
    "--app-resync=10",
    "--app-resync-jitter=0",
    "--persist-resource-health",
)


def missing() -> str | None:
    """The probe of `skips.toml`."""
    try:
        conda.program(*ARGO_CD)
        conda.program(*REDIS)
    except ClusterError as error:
        return str(error)
    return probes.no_helm_3()


@contextmanager
def running(cluster: Cluster) -> Iterator[None]:
    """Run Argo CD. Its destination `in-cluster` is this cluster."""
    namespaces.holder(cluster.folder)  # raises if `enter` would start the programs in the host's network
    _install(cluster)
    home = cluster.folder / "argo-cd"
    (home / "empty").mkdir(parents=True)
    with ExitStack() as stack:

        def start(name: str, ready: str, *argv: str | Path) -> None:
            log = cluster.folder / "log" / f"{name}.log"
            environment = _environment(cluster, home) | {"ARGOCD_BINARY_NAME": name}
            process = Process(name, cluster.enter(list(map(str, argv)), environment, log), log)
            stack.callback(process.kill)
            wait_for(f"{name} starts", lambda: process.alive() or ready in log.read_text())

        # A process title would overwrite the environment, by which the cluster finds its processes.
        flags = ("--bind", "127.0.0.1", "--dir", home, "--set-proc-title", "no")
        start("redis", "Ready to accept", conda.program(*REDIS), *flags)
        argo = (conda.program(*ARGO_CD), "--redis=127.0.0.1:6379")
        start("argocd-repo-server", "is listening", *argo, *SERVER_FLAGS)
        start("argocd-application-controller", "is starting", *argo, *CONTROLLER_FLAGS)
        try:
            yield
        finally:
            left = cluster.request("GET", f"{API}/applications")
            (cluster.folder / "log/applications.log").write_text(json.dumps(left, indent=1))


def application(cluster: Cluster, name: str) -> dict[str, Any]:
    return cluster.request("GET", f"{API}/applications/{name}")


def differences(cluster: Cluster, name: str) -> list[str]:
    """Let Argo CD compare without its caches, and return the objects that are not Synced."""
    cluster.kubectl("annotate", "-n", "argocd", f"application/{name}", f"{REFRESH}=hard")
    wait_for("the refresh", lambda: REFRESH not in application(cluster, name)["metadata"]["annotations"])
    objects = application(cluster, name)["status"]["resources"]
    return [f"{one['kind']}/{one['name']}" for one in objects if one.get("status") != "Synced"]


def _environment(cluster: Cluster, home: Path) -> dict[str, str]:
    return {
        "PATH": f"{conda.helm_3().parent}:{os.defpath}",
        "HOME": str(home),
        "TMPDIR": str(home),
        "KUBECONFIG": str(cluster.kubeconfig),
        "ARGOCD_FAKE_IN_CLUSTER": "true",
        "ARGOCD_GPG_ENABLED": "false",
        # The defaults of these are paths of the host.
        "ARGOCD_ASK_PASS_SOCK": str(home / "ask.sock"),
        "ARGOCD_PLUGINSOCKFILEPATH": str(home / "empty"),
        "ARGOCD_SSH_DATA_PATH": str(home / "empty"),
        "ARGOCD_TLS_DATA_PATH": str(home / "empty"),
    }


def _install(cluster: Cluster) -> None:
    cluster.apply(_definition("Application"), _definition("AppProject"))
    cluster.kubectl("create", "namespace", "argocd")
    for words in (
        ("configmap", "argocd-cm"),
        ("secret", "generic", "argocd-secret", "--from-literal=server.secretkey=unused"),
    ):
        cluster.kubectl("create", "-n", "argocd", *words)
    cluster.kubectl("label", "-n", "argocd", "cm,secret", "--all", "app.kubernetes.io/part-of=argocd")
    project = {
        "sourceRepos": ["file:///**"],
        "destinations": [{"name": "in-cluster", "namespace": "*"}],
        "clusterResourceWhitelist": [{"group": "*", "kind": "*"}],
    }
    kind = {"apiVersion": "argoproj.io/v1alpha1", "kind": "AppProject"}
    cluster.apply({**kind, "metadata": {"namespace": "argocd", "name": "default"}, "spec": project})


def _definition(kind: str) -> dict[str, Any]:
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.argoproj.io"},
        "spec": {
            "group": "argoproj.io",
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1alpha1", "served": True, "storage": True, "schema": schema}],
        },
    }
