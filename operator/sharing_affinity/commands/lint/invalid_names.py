"""Finds names that the API server refuses, such as the device ``mlx5_0``.

Only ``lint`` applies these rules. A file for ``simulate`` describes a cluster, and any name serves there.
The names in claims and in this project's kinds have their rules in `simulator.api_server`.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/apis/resource/validation/validation.go
"""

from collections.abc import Iterator, Sequence
from typing import Any, Final

from sharing_affinity.api import KubernetesVersion
from sharing_affinity.api.keys import shorten
from sharing_affinity.api.kubernetes_version import DEFAULT_VERSION
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.commands.lint.slices import LintFinding, finding
from sharing_affinity.simulator.api_server import fields, pod_rules
from sharing_affinity.simulator.api_server.rules import (
    DOMAIN,
    DRIVER,
    LABEL_KEY,
    LABEL_VALUE,
    NAME,
    SHORT_NAME,
    Form,
)
from sharing_affinity.simulator.files import kinds
from sharing_affinity.simulator.files.documents import NAMESPACED, Document

_POOL: Final = Form(
    rf"(?=.{{1,253}}$){DOMAIN}(/{DOMAIN})*",
    'name of a pool: use at most 253 lower-case letters, digits, "-", "." and "/", as in rack-1/node-a',
)
_QUALIFIED: Final = Form(
    # The API server does not check a name with several slashes.
    rf"(?i)((?=[^/]{{1,63}}/){DOMAIN}/)?[a-z_][a-z0-9_]{{0,31}}|.*/.*/.*",
    'name: use at most 32 letters, digits and "_", with no digit first, as in model or example.com/model',
)


def _at_most(length: int) -> Form:
    return Form(rf"(?=.{{1,{length}}}$){DOMAIN}", NAME.noun.replace("253", str(length)))


_OBJECTS: Final = {
    "Namespace": SHORT_NAME,
    "Service": SHORT_NAME,
    "StatefulSet": SHORT_NAME,
    "Job": _at_most(63),
    "CronJob": _at_most(52),
    "PodDisruptionBudget": Form(r"(?!\.\.?$)[^/%]+", 'name: use no "/" or "%"'),
}
"""The kinds whose objects are not named by the rule `NAME`."""
_KEYS: Final = "*"
_FIELDS: Final = {
    "ResourceSlice": {
        "spec.driver": DRIVER,
        "spec.pool.name": _POOL,
        "spec.nodeName": NAME,
        "spec.sharedCounters.name": SHORT_NAME,
        "spec.sharedCounters.counters.*": SHORT_NAME,
        "spec.devices.name": SHORT_NAME,
        "spec.devices.nodeName": NAME,
        "spec.devices.attributes.*": _QUALIFIED,
        "spec.devices.capacity.*": _QUALIFIED,
        "spec.devices.consumesCounters.counterSet": SHORT_NAME,
        "spec.devices.consumesCounters.counters.*": SHORT_NAME,
        "spec.devices.taints.key": LABEL_KEY,
        "spec.devices.taints.value": LABEL_VALUE,
        "spec.devices.bindingConditions": LABEL_KEY,
        "spec.devices.bindingFailureConditions": LABEL_KEY,
    },
    "DeviceTaintRule": {
        "spec.deviceSelector.driver": DRIVER,
        "spec.deviceSelector.pool": _POOL,
        "spec.deviceSelector.device": SHORT_NAME,
        "spec.taint.key": LABEL_KEY,
        "spec.taint.value": LABEL_VALUE,
    },
}
"""By kind, the form of the names at a path. A path leads through lists, and ``*`` is each key of a map."""
_POD_FIELDS: Final = {
    "spec.nodeName": NAME,
    "spec.containers.name": SHORT_NAME,
    "spec.initContainers.name": SHORT_NAME,
}


def invalid_names(
    documents: Sequence[Document], version: KubernetesVersion | None, known: Sequence[LintFinding]
) -> Iterator[LintFinding]:
    """Yield a finding for each invalid name, unless its field has one of the ``known`` findings.

    A newer Kubernetes may allow more names. So its manifests are not checked, and neither is a dump.
    """
    if (version or kinds.kubernetes_version(documents, DEFAULT_VERSION)) > fields.version():
        return
    reported = {(one.where, one.path) for one in known}
    for document in (one for one in documents if not one.is_dumped):
        for pattern, form in _forms(document.raw).items():
            for path, name in _names(document.raw, pattern.split("."), ""):
                if not form.fits(name) and (document.locate(path), path) not in reported:
                    yield finding(document, path, "schema", f'"{shorten(name)}" is no valid {form.noun}')


def _forms(raw: JSON) -> dict[str, Form]:
    """Return the paths of an object's names, with the form of each."""
    kind = raw["kind"]
    forms = {"metadata.name": _OBJECTS.get(kind, NAME)}
    group = str(raw.get("apiVersion")).rpartition("/")[0]
    if "." in group and not kinds.VERSIONS.get(kind, "").startswith(f"{group}/"):
        return {"metadata.name": NAME}  # a custom resource, which can have the kind of a built-in one
    if kind == "Job" and isinstance(spec := raw.get("spec"), dict) and spec.get("manualSelector"):
        forms["metadata.name"] = NAME  # the name becomes no label
    if kind in NAMESPACED or kind in pod_rules.TEMPLATES:
        forms["metadata.namespace"] = SHORT_NAME
    if kind == "Pod":
        forms |= _POD_FIELDS
    elif template := pod_rules.TEMPLATES.get(kind):
        forms |= {f"{template}.{path}": form for path, form in _POD_FIELDS.items()}
    return forms | _FIELDS.get(kind, {})


def _names(value: Any, steps: Sequence[str], path: str) -> Iterator[tuple[str, str]]:
    """Yield path and text of each name at the end of the steps. Other checks find wrong types."""
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from _names(item, steps, f"{path}[{index}]")
    elif not steps:
        if isinstance(value, str) and value:
            yield path, value
    elif isinstance(value, dict) and steps[0] == _KEYS:
        yield from ((f"{path}.{key}", key) for key in value)
    elif isinstance(value, dict):
        yield from _names(value.get(steps[0]), steps[1:], f"{path}.{steps[0]}".lstrip("."))
