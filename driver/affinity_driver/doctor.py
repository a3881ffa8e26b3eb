"""The command ``doctor``: whether this node lets the driver work.

It tries what the driver does: it writes to folders, connects to sockets and reads the Node. It changes
nothing. The cluster's side is checked by ``sharing-affinity doctor``.
"""

import errno
import json
import os
import socket
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

import grpc

from sharing_affinity.process import tables

from .cdi import CdiDirectory
from .disk import Disk
from .kube import AccessError, ApiError, KubeClient
from .kubeletplugin.sockets import REGISTERED, LiveInstance, live_instances
from .probes import call_driver
from .state.checkpoint import CheckpointError, CheckpointFile
from .state.prepared import NodeState, Phase

OK, WRONG = "ok", "wrong"
AS_ROOT = "run the doctor as root, in the driver's pod or on the node"


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of one check, and what to do about it."""

    check: str
    verdict: str
    found: str
    remedy: str = ""


def examine(
    directory: Path, cdi: Path, kind_class: str, node: str, api: Callable[[], KubeClient]
) -> Iterator[Finding]:
    """Check everything. ``directory`` is the driver's folder; ``api`` may raise AccessError."""
    driver, registry = directory.name, directory.parents[1] / "plugins_registry"
    yield _folder(
        "kubelet folders", registry, "set --kubelet-root-dir to the kubelet's --root-dir, and mount it"
    )
    yield _folder(
        "plugin folder", directory, "mount the kubelet's folder 'plugins'; the driver creates the rest"
    )
    yield _folder("CDI directory", cdi, "mount the runtime's CDI directory, and name it with --cdi-dir")
    try:
        instances = live_instances(directory)
    except OSError as error:
        yield Finding("driver", WRONG, str(error), AS_ROOT)
    else:
        if not instances:
            yield Finding(
                "driver", WRONG, "the driver does not run on this node", "start it, or read its log"
            )
        yield from map(_instance, instances)
        yield _stale_sockets([*directory.glob("*.sock"), *registry.glob(f"{driver}-*.sock")], instances)
    yield from _checkpoint(directory, CdiDirectory(cdi, driver, kind_class, Disk()))
    yield _api_server(node, api)


def show(findings: Sequence[Finding], output: str) -> int:
    """Print the findings as ``table`` or ``json``; exit code 1 if something is wrong."""
    healthy = all(finding.verdict != WRONG for finding in findings)
    if output == "json":
        print(json.dumps({"healthy": healthy, "findings": [asdict(f) for f in findings]}, indent=2))
    else:
        rows = []
        for finding in findings:
            rows.append((finding.verdict, finding.check, finding.found))
            if finding.remedy:
                rows.append(("", "", f"-> {finding.remedy}"))
        tables.show("", ("VERDICT", "CHECK", "FOUND"), rows)
    return 0 if healthy else 1


def _folder(check: str, folder: Path, remedy: str) -> Finding:
    trial = folder / f".affinity-driver-doctor-{os.getpid()}"
    try:
        trial.touch()
        trial.unlink()
    except OSError as error:
        return Finding(check, WRONG, f"{folder} is not writable: {error.strerror}", remedy)
    return Finding(check, OK, f"{folder} is writable")


def _instance(instance: LiveInstance) -> Finding:
    try:
        call_driver(instance)
    except grpc.RpcError as error:
        found = f"no answer at {instance.endpoint}: {error.code().name}"
        return Finding("driver", WRONG, found, "restart the driver, and report its log")
    if instance.registration == REGISTERED:
        return Finding("driver", OK, f"answers at {instance.endpoint}; the kubelet has accepted it")
    if instance.registration:
        found = f"the kubelet refuses the driver: {instance.registration}"
        return Finding(
            "registration", WRONG, found, "read the kubelet's log; another driver may have this name"
        )
    found = f"the kubelet has not called {instance.registrar}"
    return Finding(
        "registration", WRONG, found, "check that the kubelet runs and that this is its own folder"
    )


def _stale_sockets(paths: Sequence[Path], instances: Sequence[LiveInstance]) -> Finding:
    served = {path for instance in instances for path in (instance.endpoint, instance.registrar)}
    stale = [str(path) for path in sorted(paths) if path not in served and _is_dead(path)]
    if stale:
        found = f"no process serves {', '.join(stale)}"
        return Finding("sockets", WRONG, found, "delete them, or the kubelet keeps calling them")
    return Finding("sockets", OK, "no stale sockets")


def _is_dead(path: Path) -> bool:
    with socket.socket(socket.AF_UNIX) as client:
        client.settimeout(2)
        return client.connect_ex(str(path)) == errno.ECONNREFUSED


def _checkpoint(directory: Path, cdi: CdiDirectory) -> Iterator[Finding]:
    path = directory / "checkpoint.json"
    try:
        state = CheckpointFile(path, Disk()).load() or NodeState("")
        files = cdi.claims()
    except OSError as error:
        yield Finding("checkpoint", WRONG, str(error), AS_ROOT)
        return
    except CheckpointError as error:
        remedy = "restart the driver: it renames the file and recovers the claims from their CDI files"
        yield Finding("checkpoint", WRONG, f"{path}: {error}", remedy)
        return
    yield Finding("checkpoint", OK, f"{len(state.claims)} prepared claims")
    completed = {uid for uid, claim in state.claims.items() if claim.phase is Phase.COMPLETED}
    missing, unknown = len(completed - files), len(files - state.claims.keys())
    if missing or unknown:
        found = f"{missing} prepared claims have no CDI file, {unknown} CDI files have no claim"
        yield Finding("CDI files", WRONG, found, "restart the driver: it repairs them")
    else:
        yield Finding("CDI files", OK, "one for each prepared claim")


def _api_server(node: str, api: Callable[[], KubeClient]) -> Finding:
    try:
        api().get(f"/api/v1/nodes/{node}")
    except AccessError as error:
        remedy = "run the doctor in the driver's pod, or set --kubeconfig"
        return Finding("API server", WRONG, str(error), remedy)
    except ApiError as error:
        remedy = "check --node-name, the network and the driver's rights"
        return Finding("API server", WRONG, str(error), remedy)
    return Finding("API server", OK, f"Node {node} can be read")
