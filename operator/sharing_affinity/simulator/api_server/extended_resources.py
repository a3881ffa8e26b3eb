"""What the policy of manifests/components/extended-resources does to a new pod.

Each container gets what kube-scheduler would give it. For each resource, the devices stand in a line: first
those of each ordinary container and sidecar, as one request each, then one request for what init containers
still lack. A container uses the requests from its own place in the line on, until it has enough. So an init
container borrows only from containers that start after it.

A policy converts extended resources, so no pod depends on a webhook, and a failure changes nothing. It needs
a label, because converted pods never use a device plugin. If the operator created kube-scheduler's claim,
kube-scheduler would delete it. If nodes advertised the resource, pods would be bound without devices.

The conversion waits for the second round of admission, so webhooks see the pod as it was written. This relies
on the API server running a policy again after its own change; `doctor` tries it. No amount of 0 is left in
the pod, because a kubelet that remembers a device plugin refuses such a pod.
"""

from collections.abc import Iterable, Mapping, Sequence
from itertools import accumulate, count
from typing import Final

from sharing_affinity.api import BadObject, DeviceClass, parse_class
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.parsing.reader import Reader
from sharing_affinity.api.sharing.extended_resources import (
    POLICY,
    TURN_ON,
    Shape,
    converting,
    implicit_name,
    opts_out,
    request_name,
    resources_of,
    shape_of,
)
from sharing_affinity.kube.kinds import MUTATING_BINDINGS
from sharing_affinity.simulator.api_server.inventory import Inventory

_LISTS: Final = ("initContainers", "containers")
_ANY_POD: Final = ("Pod", "", "")


class Conversion:
    """The DeviceClasses and namespaces of an inventory. Files alone count as a cluster with the policy."""

    def __init__(self, inventory: Inventory) -> None:
        classes = []
        self._namespaces: dict[str, Mapping[str, str]] = {}
        for document in (*inventory.of_kind("DeviceClass"), *inventory.of_kind("Namespace")):
            try:
                if document.raw["kind"] == "DeviceClass":
                    classes.append(parse_class(document.raw))
                else:
                    metadata = Reader.document_of(document.raw, "Namespace").obj("metadata")
                    self._namespaces[metadata.text("name")] = metadata.text_map("labels")
            except BadObject:
                continue  # it is reported when the engine gets it
        labelled = list(converting(classes).values())
        self.warnings: list[str] = []
        is_known = inventory.is_cluster and MUTATING_BINDINGS.kind not in inventory.unlisted
        is_on = not is_known or (MUTATING_BINDINGS.kind, "", POLICY) in inventory.objects
        self._active = labelled if is_on else []
        if labelled and not is_on:
            self.warnings.append(f"the cluster has no policy that converts extended resources; {TURN_ON}")

    def check(self, spec: Reader) -> None:
        """Raise `BadObject` for what `applied` could not read, with the path in the spec's document."""
        for device_class in self._active:
            converted(spec, device_class)

    def repeated(self, spec: JSON) -> JSON:
        """The spec of a stored pod that is applied again. A converted one loses its resources again."""
        for device_class in self._active:
            if entries_of(reader := Reader(spec, "spec", _ANY_POD), device_class):
                spec = converted(reader, device_class)
        return spec

    def applied(self, metadata: JSON, spec: JSON) -> JSON:
        """The spec of a new pod after the policy. Raises `BadObject`."""
        if not self._active or spec.get("nodeName"):
            return spec
        pod = Reader.document_of({"metadata": metadata}, "Pod").obj("metadata")
        if not opts_out(pod.text_map("labels"), self._namespaces.get(pod.text("namespace"), {})):
            for device_class in self._active:
                spec = converted(Reader(spec, "spec", _ANY_POD), device_class)
        return spec


def converted(spec: Reader, device_class: DeviceClass) -> JSON:
    """Replace the resources of one class with a claim, if that is possible. Raises `BadObject`."""
    name, resources = device_class.meta.name, resources_of(device_class)
    inits, ordinary = (list(spec.each(field)) for field in _LISTS)
    containers = [*inits, *ordinary]
    amounts = [_amounts(containers, resource, resource == implicit_name(name)) for resource in resources]
    rows = [row for row in amounts if row is not None]
    if len(rows) < len(amounts) or not any(map(any, rows)):
        return dict(spec.data)
    entries = {one.text("name") for one in spec.each("resourceClaims")}
    earlier = entries_of(spec, device_class)
    served = [
        any(c.text("name") in earlier for c in one.obj("resources").each("claims")) for one in containers
    ]
    needs = [[0 if has else amount for amount, has in zip(row, served, strict=True)] for row in rows]
    stays = [one.text("restartPolicy") == "Always" for one in inits] + [True] * len(ordinary)
    counts, uses = _requests(needs, stays)
    if not (shape := Shape(name, counts)).is_possible:
        return dict(spec.data)
    entry = next(key for number in count() if (key := f"extended-{number}") not in entries)
    changed = [
        _changed(one, [r for r, row in zip(resources, rows, strict=True) if row[index]], entry, uses[index])
        for index, one in enumerate(containers)
    ]
    added = [{"name": entry, "resourceClaimTemplateName": shape.name}] if counts else []
    fields = {
        "initContainers": changed[: len(inits)],
        "containers": changed[len(inits) :],
        "resourceClaims": [*spec.items("resourceClaims"), *added],
    }
    return {**spec.data, **{field: value for field, value in fields.items() if value}}


def entries_of(spec: Reader, device_class: DeviceClass) -> set[str]:
    """The pod's names for the claims of an earlier conversion."""
    shapes = {
        e.text("name"): shape_of(e.text("resourceClaimTemplateName")) for e in spec.each("resourceClaims")
    }
    return {name for name, shape in shapes.items() if shape and shape.device_class == device_class.meta.name}


def _amounts(containers: Iterable[Reader], resource: str, is_implicit: bool) -> list[int] | None:
    """What each container requests. None: an amount is invalid, or no whole number."""
    found = []
    for container in containers:
        limit, request = (
            side.quantity(resource) if side.has(resource) else None
            for side in map(container.obj("resources").obj, ("limits", "requests"))
        )
        request = limit if request is None else request
        amount = 0 if request is None else request.amount
        within = (limit is None or limit.amount >= amount) if is_implicit else limit == request
        if amount and (amount < 0 or amount != int(amount) or not within):
            return None
        found.append(int(amount))
    return found


def _requests(needs: Sequence[list[int]], stays: Sequence[bool]) -> tuple[tuple[int, ...], list[list[int]]]:
    """Find the count of each request, and the numbers of the requests of each container."""
    counts: list[int] = []
    uses: list[list[int]] = [[] for _ in stays]
    for row in needs:
        owned = [amount if lasts else 0 for amount, lasts in zip(row, stays, strict=True)]
        line = [*owned, max(0, *(amount - sum(owned[index:]) for index, amount in enumerate(row)))]
        starts = list(accumulate(line, initial=0))
        for place, size in enumerate(line):
            if not size:
                continue
            for index, amount in enumerate(row):
                if 0 <= starts[place] - starts[index] < amount:
                    uses[index].append(len(counts))
            counts.append(size)
    return tuple(counts), uses


def _changed(container: Reader, removed: Sequence[str], entry: str, requests: Iterable[int]) -> JSON:
    if not removed:
        return dict(container.data)
    resources = container.obj("resources")
    parts = {
        side: {name: amount for name, amount in resources.obj(side).data.items() if name not in removed}
        for side in ("limits", "requests")
    }
    claims = [*resources.items("claims"), *({"name": entry, "request": request_name(n)} for n in requests)]
    fields = {**resources.data, **parts, "claims": claims}
    return {**container.data, "resources": {field: value for field, value in fields.items() if value}}
