"""The workloads of an install, read from its rendered manifests, for ``sharing-affinity preflight``."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from sharing_affinity.api import BadObject, Pod, parse_pod
from sharing_affinity.api.parsing import quantity
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.process.command_errors import CommandError
from sharing_affinity.simulator.files import documents

DEFAULT: Final = Path(__file__).with_name("default_install.yaml")


@dataclass(frozen=True, slots=True)
class Workload:
    """A Deployment or DaemonSet of the product's install manifests, with a sample pod for ``preflight``.

    It also has what the install's ResourceQuotas and NetworkPolicies allow that pod.
    """

    name: str
    namespace: str
    #: None for a DaemonSet.
    replicas: int | None
    #: One pod of the template, as JSON and parsed.
    raw: dict[str, Any]
    pod: Pod
    #: What one pod takes of a ResourceQuota, in billionths.
    charge: Counter[str]
    #: Whether the install has a ResourceQuota for the pod's priority class.
    brings_quota: bool
    #: The ports to which the NetworkPolicy of the same name limits connections. Empty: no limit.
    egress: tuple[object, ...]


def read(files: Sequence[str], namespace: str) -> list[Workload]:
    """Read the workloads from the files or, without files, from the default install.

    ``namespace`` is the default for objects without one. Raises `CommandError`.
    """
    objects = documents.read(files or [str(DEFAULT)])
    quotas: set[tuple[str, str]] = set()
    egress: dict[tuple[str, str], tuple[object, ...]] = {}
    workloads = []
    for document in sorted(objects, key=_has_pods):
        with _located(document) as root:
            metadata, spec = root.obj("metadata"), root.obj("spec")
            within, name = metadata.text("namespace") or namespace, metadata.text("name")
            if document.raw["kind"] == "ResourceQuota":
                scopes = spec.obj("scopeSelector").each("matchExpressions")
                quotas |= {(within, value) for scope in scopes for value in scope.texts("values")}
            elif document.raw["kind"] == "NetworkPolicy":
                rules = [[port.data.get("port") for port in r.each("ports")] for r in spec.each("egress")]
                if all(rules):  # a rule without ports allows all ports
                    egress[within, name] = tuple(port for ports in rules for port in ports)
            elif _has_pods(document):
                template = spec.obj("template")
                raw, charge = _pod(template, name), _charge(template.obj("spec"))
                replicas = spec.integer("replicas", 1) if document.raw["kind"] == "Deployment" else None
                quota = (within, template.obj("spec").text("priorityClassName")) in quotas
                ports = egress.get((within, name), ())
                workloads.append(Workload(name, within, replicas, raw, parse_pod(raw), charge, quota, ports))
    if not workloads:
        raise CommandError("--manifests has no Deployment or DaemonSet; pass the output of helm template")
    return workloads


def schedulers(workloads: Sequence[Workload]) -> frozenset[str] | None:
    """Return the value of ``--scheduler-names`` in the install's containers, or None without that flag."""
    containers = (one for workload in workloads for one in workload.raw["spec"].get("containers") or ())
    arguments = " ".join(str(word) for container in containers for word in container.get("args") or ())
    values = re.findall(r"--scheduler-names[= ](\S*)", arguments)
    return frozenset(values[-1].split(",")) if values else None


def _has_pods(document: documents.Document) -> bool:
    return document.raw["kind"] in ("Deployment", "DaemonSet")


def _pod(template: Reader, name: str) -> dict[str, Any]:
    metadata = {**template.obj("metadata").data, "name": f"{name}-preflight"}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template.obj("spec").data}


def _charge(spec: Reader) -> Counter[str]:
    charge = Counter(dict.fromkeys(("pods", "count/pods"), quantity.from_int(1).nano))
    for container in spec.each("containers"):
        for prefix, side in (("", "requests"), ("requests.", "requests"), ("limits.", "limits")):
            for resource, amount in container.obj("resources").quantities(side).items():
                charge[prefix + resource] += amount.nano
    return charge


@contextmanager
def _located(document: documents.Document) -> Iterator[Reader]:
    try:
        yield Reader.document_of(document.raw, document.raw["kind"])
    except BadObject as error:
        raise documents.InputError([f"{document.locate()}: {error}"]) from error
