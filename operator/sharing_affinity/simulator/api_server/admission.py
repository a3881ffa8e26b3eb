"""The admission policies that ship, asked about objects of a cluster in which they need not be installed.

They are evaluated as the API server does it when an object is created. So what `preflight` says cannot
differ from what the policies do.
"""

import re
from collections.abc import Iterable, Iterator
from importlib import resources
from pathlib import Path
from typing import Any

import yaml

from kubernetes_cel import CelError, Environment, types
from kubernetes_cel.libraries import ADMISSION
from sharing_affinity.api.parsing.json_types import ReadOnlyJSON

_VARIABLES = ("object", "oldObject", "request", "params", "variables")
_SETTING = "exemptNamespaces"
_OPERATOR = "system:serviceaccount:sharing-affinity-system:sharing-affinity-operator"
_ENVIRONMENT = Environment(dict.fromkeys(_VARIABLES, types.dyn), ADMISSION)


def manifests() -> list[ReadOnlyJSON]:
    """All admission policies of the product, and their bindings."""
    folder = resources.files("sharing_affinity").joinpath("_policies")
    if not folder.is_dir():  # an editable install: the policies are where the repository has them
        folder = Path(__file__).parents[4] / "manifests/policies"
    files = sorted(folder.iterdir(), key=lambda file: file.name)
    texts = [file.read_text(encoding="utf-8") for file in files if not file.name.startswith("kustomiz")]
    return [one for text in texts for one in yaml.safe_load_all(text)]


def policies(installed: Iterable[ReadOnlyJSON] = ()) -> list[ReadOnlyJSON]:
    """All ValidatingAdmissionPolicies of the product. Namespaces that the ``installed`` ones exempt stay
    exempt."""
    found = [one for one in manifests() if one["kind"] == "ValidatingAdmissionPolicy"]
    exempt = ",".join(sorted(exempt_namespaces(installed)))
    for setting in _settings(found):
        setting["expression"] = f"'{exempt}'"
    return found


def exempt_namespaces(installed: Iterable[ReadOnlyJSON]) -> set[str]:
    """The namespaces that the product's policies among these objects exempt."""
    texts = (setting["expression"] for setting in _settings(installed))
    return {name for text in texts for name in re.findall(r"[-a-z0-9]+", text)}


def _settings(objects: Iterable[ReadOnlyJSON]) -> Iterator[dict[str, str]]:
    for one in objects:
        if one["metadata"]["name"].startswith("sharing-affinity-"):
            yield from (entry for entry in one["spec"].get("variables") or () if entry["name"] == _SETTING)


def refusals(policy: ReadOnlyJSON, plural: str, raw: ReadOnlyJSON, params: ReadOnlyJSON) -> Iterator[str]:
    """Why a policy refuses an object that is created, with the messages of the API server. ``params`` is the
    policy's parameter, if it has one. Records are taken for the operator's own."""
    if all(plural not in rule["resources"] for rule in policy["spec"]["matchConstraints"]["resourceRules"]):
        return
    content: dict[str, Any] = {
        "object": raw,
        "oldObject": None,
        "request": {
            "kind": {"kind": raw["kind"]},
            "namespace": raw["metadata"]["namespace"],
            "userInfo": {"username": _OPERATOR},
        },
        "params": params,
        "variables": {},
    }
    for condition in policy["spec"].get("matchConditions") or ():
        if _ENVIRONMENT.compile(condition["expression"]).run(content).value is False:
            return
    for variable in policy["spec"].get("variables") or ():
        outcome = _ENVIRONMENT.compile(variable["expression"]).run(content)
        if outcome.error is None:  # else only expressions that need it fail, as in the API server
            content["variables"][variable["name"]] = outcome.value
    for validation in policy["spec"]["validations"]:
        try:
            if not _ENVIRONMENT.compile(validation["expression"]).evaluate(content):
                message = validation.get("messageExpression")
                yield _ENVIRONMENT.compile(message).evaluate(content) if message else validation["message"]
        except CelError as error:
            if policy["spec"]["failurePolicy"] == "Fail":
                yield str(error)
