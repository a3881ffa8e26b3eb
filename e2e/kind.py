"""The `kind` backend: the same clusters where Docker runs.

Operator and driver run there as pods of the manifests, as in any cluster: the nodes' folders and processes
are out of reach for the user who runs this. Components inside a node are reached with `docker exec`: kubelet
and containerd are systemd units, the control plane's parts are static pods.
"""

import functools
import json
import os
import shutil
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, override

from e2e import dockerhost, interrupts, kindprogram, paths, processes, versions
from e2e.api import ApiClient
from e2e.cluster import Cluster, wait_for
from e2e.current import CurrentBackend
from e2e.errors import ClusterError
from e2e.images import docker
from e2e.options import Options

#: The cluster of `make kind-up` has the name from the quick start, and its files are in the clone.
QUICK_START = "sharing-affinity"
KUBEADM = "kubeadm.k8s.io/v1beta4"
STATIC_PODS = {
    "etcd": "etcd",
    "apiserver": "kube-apiserver",
    "controller-manager": "kube-controller-manager",
    "scheduler": "kube-scheduler",
}
# Exits with 0 when the component serves. kubeadm has chosen the ports.
SERVES = {
    "etcd": "curl -fs http://127.0.0.1:2381/readyz",
    "apiserver": "curl -fsk https://127.0.0.1:6443/readyz",
    "controller-manager": "curl -fsk https://127.0.0.1:10257/healthz",
    "scheduler": "curl -fsk https://127.0.0.1:10259/healthz",
    "kubelet": "curl -fs http://127.0.0.1:10248/healthz",
    "containerd": "ctr version",
}
# Without its manifest the kubelet ends a static pod as well, sooner or later than we do.
KILL_STATIC_POD = """
mv /etc/kubernetes/manifests/$1.yaml /etc/kubernetes/
pkill --signal $2 --full "^$1 "
for _ in $(seq 100); do pgrep --full "^$1 " || exit 0; sleep 0.1; done
while pkill --signal KILL --full "^$1 "; do sleep 0.1; done
"""
# `stop` keeps systemd from starting the unit again. Other processes of the unit, container shims, live on.
KILL_UNIT = "systemctl kill --kill-whom=main --signal=$2 $1; systemctl stop $1"
# kubeadm gives up after a minute, in which an API server on a busy machine has not always begun to answer.
TIMEOUTS = {"kubernetesAPICall": "5m0s"}
# 1.36 serves device taint rules only with the gate and the beta version of the API group.
RULES = {"1.36": ({"DRADeviceTaintRules": True}, {"resource.k8s.io/v1beta2": "true"})}


def configuration(options: Options) -> dict[str, Any]:
    """kind's configuration file. The control plane's node takes pods as well, so that two nodes are two
    containers; there is always one.
    """
    gates, runtime = RULES.get(options.kubernetes, ({}, {}))
    gates = {**gates, **{name: value == "true" for name, value in _pairs(options.feature_gates)}}
    # On a busy machine etcd waits for the disk. Components that elect a leader then lose their lease and
    # restart, and pods wait for minutes.
    alone = [{"name": "leader-elect", "value": "false"}]
    if gates:  # the patch replaces kind's own flags
        text = ",".join(f"{name}={str(value).lower()}" for name, value in gates.items())
        alone.append({"name": "feature-gates", "value": text})
    cluster = {
        "apiVersion": KUBEADM,
        "kind": "ClusterConfiguration",
        "controllerManager": {"extraArgs": alone},
        "scheduler": {"extraArgs": alone},
        "etcd": {"local": {"extraArgs": [{"name": "unsafe-no-fsync", "value": "true"}]}},
    }
    first = {
        "apiVersion": KUBEADM,
        "kind": "InitConfiguration",
        # kind removes the taint of a single node itself, and fails if there is none.
        "nodeRegistration": {"taints": []} if options.nodes > 1 else {},
        "timeouts": TIMEOUTS,
    }
    other = {"apiVersion": KUBEADM, "kind": "JoinConfiguration", "timeouts": TIMEOUTS}
    return {
        "kind": "Cluster",
        "apiVersion": "kind.x-k8s.io/v1alpha4",
        "name": kind_name(options.name),
        "featureGates": gates,
        "runtimeConfig": {**runtime, **dict(_pairs(options.runtime_config))},
        "kubeadmConfigPatches": [json.dumps(patch) for patch in (cluster, first, other)],
        "nodes": [{"role": "control-plane"}, *({"role": "worker"} for _ in range(options.nodes - 1))],
    }


def kind_name(name: str) -> str:
    """Our clusters by their names in kind's and Docker's lists."""
    return name if name == QUICK_START else f"dra-e2e-{name}"


def folder_of(name: str) -> Path:
    """The folder with a cluster's kubeconfig, and with kubectl in `bin`."""
    return Path(__file__).parents[1] / ".cache" / "kind" if name == QUICK_START else paths.cluster_dir(name)


def node_image(minor: str) -> str:
    """The node image that kind's release lists for this version; `E2E_KIND_IMAGE` names another."""
    if image := os.environ.get(dockerhost.NODE_IMAGE) or versions.KIND_IMAGES.get(minor):
        return image
    raise ClusterError(
        f"kind {versions.KIND.version} has no node image of Kubernetes {minor}. "
        "Name one in E2E_KIND_IMAGE, or use the backend local"
    )


class KindBackend(CurrentBackend):
    """Operations on a running kind cluster."""

    def __init__(self, name: str, folder: Path, nodes: Sequence[str]) -> None:
        super().__init__(folder, nodes)
        self._name = name
        self._names = nodes

    @override
    def kill(self, component: str, patience: float) -> None:
        container, unit = self._place(component)
        script, name = (KILL_UNIT, unit) if unit else (KILL_STATIC_POD, STATIC_PODS[component])
        _shell(container, script, name, "TERM" if patience else "KILL")

    @override
    def start(self, component: str) -> None:
        container, unit = self._place(component)
        if unit:
            _shell(container, f"systemctl start {unit}")
        else:
            _shell(container, f"mv /etc/kubernetes/{STATIC_PODS[component]}.yaml /etc/kubernetes/manifests/")
        _shell(container, f"timeout 120 sh -c 'until {SERVES[unit or component]}; do sleep 0.2; done'")

    @override
    def reboot(self, node: str, wipe_cdi: bool) -> None:
        """A container's /run, where CDI files are, is always empty after its start."""
        cluster = attach(self._name)
        self.kill(f"kubelet-{node}", 0)  # from here on a new status is one of after the start
        before = _heartbeat(cluster, node)
        _run("docker", "kill", node)
        _run("docker", "start", node)
        wait_for(f"a new status of {node}", lambda: _heartbeat(cluster, node) not in (before, None))

    @override
    def kill_pod(self, pod: str) -> str | None:
        for node in self._names:
            if pids := _shell(node, processes.KILL_POD, pod).split():
                return f"docker exec {node} kill -9 {' '.join(pids)}"
        return None

    @override
    def logs(self, component: str) -> str:
        container, unit = self._place(component)
        if unit:
            return _shell(container, f"journalctl --no-pager --unit={unit}")
        return _shell(container, f"cat /var/log/containers/{STATIC_PODS[component]}-*.log")

    @override
    def save_logs(self, folder: Path) -> None:
        _save_logs(self._name, folder)

    @override
    def load(self, archive: Path) -> None:
        _kind("load", "image-archive", str(archive), f"--name={kind_name(self._name)}")

    @override
    def down(self) -> None:
        down(self._name)

    def _place(self, component: str) -> tuple[str, str | None]:
        """The container a component runs in, and its systemd unit unless it's a static pod."""
        if component in STATIC_PODS:
            return f"{kind_name(self._name)}-control-plane", None
        unit, _, node = component.partition("-")
        if unit in SERVES and node in self._names:
            return node, unit
        known = ", ".join([*STATIC_PODS, *(f"kubelet-{n}, containerd-{n}" for n in self._names)])
        raise ClusterError(f"no component {component} in cluster {self._name}: it has {known}")


def missing() -> str | None:
    """Say why kind cannot start a cluster here, or None."""
    return dockerhost.missing() or dockerhost.wrong_cgroups()


def up(options: Options) -> Cluster:
    """Create the cluster; one of that name is deleted first."""
    if (reason := missing()) is not None:
        raise ClusterError(f"cannot create a kind cluster: {reason}")
    image = node_image(options.kubernetes)
    _pull(image)
    down(options.name)
    folder = folder_of(options.name)
    folder.mkdir(mode=0o700, parents=True)
    config = folder / "kind.json"
    config.write_text(json.dumps(configuration(options)))  # kind reads YAML, of which JSON is a part
    try:
        try:
            arguments = (f"--config={config}", f"--image={image}", f"--kubeconfig={folder / 'kubeconfig'}")
            _kind("create", "cluster", "--retain", *arguments, seconds=900)
            cluster = _ready(options.name)
        except ClusterError as error:
            logs = paths.logs_dir(options.name)
            _save_logs(options.name, logs)
            (logs / "failure.txt").write_text(str(error))
            reason = next((line for line in str(error).splitlines() if "ERROR" in line), str(error))
            raise ClusterError(f"{reason}\nall that was said, and logs of the nodes, are in {logs}") from None
    except BaseException:
        down(options.name)
        raise
    return cluster


def containers(name: str) -> list[str]:
    """The nodes of a cluster, also stopped ones; none if the cluster does not exist."""
    label = f"label=io.x-k8s.kind.cluster={kind_name(name)}"
    return _run("docker", "ps", "--all", f"--filter={label}", "--format={{.Names}}").split()


def resume(name: str) -> Cluster:
    """Use a cluster that exists, although its nodes may be stopped and its folder may be gone."""
    folder = folder_of(name)
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    _run("docker", "start", *containers(name))
    _kind("export", "kubeconfig", f"--name={kind_name(name)}", f"--kubeconfig={folder / 'kubeconfig'}")
    api = ApiClient(folder / "kubeconfig")
    wait_for("the API server is ready", lambda: api.request("GET", "/readyz"))
    return _ready(name)


def _ready(name: str) -> Cluster:
    """Wait for the nodes, and provide kubectl."""
    cluster = attach(name)
    provide_kubectl(f"{kind_name(name)}-control-plane", cluster.folder / "bin/kubectl")
    for node in cluster.nodes():
        wait_for(f"node {node.name} is ready", functools.partial(_heartbeat, cluster, node.name), 180)
    return cluster


def provide_kubectl(node: str, target: Path) -> None:
    """Copy the node's kubectl to `target` if this host can run it. Otherwise link one for this host."""
    target.parent.mkdir(exist_ok=True)
    target.unlink(missing_ok=True)
    machine = _shell(node, "uname -m").strip()
    if versions.host() == ("linux", versions.ARCHITECTURES.get(machine, machine)):
        docker.save(["docker", "exec", node, "cat", "/usr/bin/kubectl"], target, 0o755)
    else:
        target.symlink_to(kindprogram.find_kubectl().absolute())


def attach(name: str) -> Cluster:
    """The running kind cluster called `name`."""
    folder = folder_of(name)
    kubeconfig = folder / "kubeconfig"
    if not kubeconfig.exists():
        raise ClusterError(f"no kind cluster called {name}")
    api = ApiClient(kubeconfig)
    minor = f"1.{api.request('GET', '/version')['minor']}"
    nodes = api.request("GET", "/api/v1/nodes")["items"]
    backend = KindBackend(name, folder, sorted(node["metadata"]["name"] for node in nodes))
    return Cluster(name, minor, kubeconfig, folder / "bin/kubectl", folder, backend)


def down(name: str) -> None:
    """Delete the cluster and its folder; none there is fine."""
    folder = folder_of(name)
    with interrupts.uninterrupted():
        _kind("delete", "cluster", f"--name={kind_name(name)}", f"--kubeconfig={folder / 'kubeconfig'}")
        shutil.rmtree(folder, ignore_errors=True)


def _save_logs(name: str, folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    with suppress(ClusterError):  # of a node that is half up: kind exports the rest all the same
        _kind("export", "logs", str(folder), f"--name={kind_name(name)}")


def _pull(image: str) -> None:
    """Docker shows sizes and progress by itself; kind would pull in silence."""
    if subprocess.run(["docker", "image", "inspect", image], capture_output=True, timeout=60).returncode:
        print(f"pulling {image.partition('@')[0]}", flush=True)
        if subprocess.run(["docker", "pull", image]).returncode:
            raise ClusterError(
                f"docker cannot pull {image}. E2E_KIND_IMAGE names another node image; "
                "the demo and the tests need none with CLUSTER=local"
            )


def _heartbeat(cluster: Cluster, node: str) -> str | None:
    """When the kubelet last wrote that its node is ready."""
    conditions = cluster.request("GET", f"/api/v1/nodes/{node}")["status"].get("conditions") or []
    ready = (c for c in conditions if c["type"] == "Ready" and c["status"] == "True")
    return next((str(condition["lastHeartbeatTime"]) for condition in ready), None)


def _kind(*arguments: str, seconds: float = 300) -> None:
    # Without this, kind writes to the user's kubeconfig.
    _run(str(kindprogram.find()), *arguments, seconds=seconds)


def _shell(container: str, script: str, *arguments: str) -> str:
    return _run("docker", "exec", container, "sh", "-c", script, "sh", *arguments)


def _run(*command: str, seconds: float = 180) -> str:
    """Standard output. In a session of its own, so that Ctrl-C reaches us alone, who know what to undo."""
    try:
        run = subprocess.run(command, capture_output=True, text=True, timeout=seconds, start_new_session=True)
    except subprocess.TimeoutExpired:
        raise ClusterError(f"{' '.join(command)}: no end after {seconds:g} s") from None
    if run.returncode:
        raise ClusterError(f"{' '.join(command)}: {run.stderr.strip()}")
    return run.stdout


def _pairs(text: str) -> list[tuple[str, str]]:
    """What "A=x,B=y" says."""
    return [(name, value) for name, _, value in (pair.partition("=") for pair in text.split(",") if pair)]
