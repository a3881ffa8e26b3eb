"""The rights of the shipped ServiceAccounts, and the admission policies that limit them."""

import json
import os
import re
from typing import NamedTuple

from e2e.product import MANIFESTS, ROOT
from harness.builders.rendered import Key, by_key

POLICY, POLICY_BINDING = "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"
DRIVERS = (*sorted(MANIFESTS.glob("driver-*")), ROOT / "examples/crypto-driver/deploy")
#: The operations that admission sees for each verb. A patch can also create an object.
_OPERATIONS = {
    "create": {"CREATE"},
    "update": {"UPDATE"},
    "patch": {"CREATE", "UPDATE"},
    "delete": {"DELETE"},
    "deletecollection": {"DELETE"},
}


class Right(NamedTuple):
    """One verb on one resource. It ends when its role or its binding is deleted."""

    account: str
    verb: str
    resource: str
    role: Key
    binding: Key

    @property
    def writes(self):
        return self.verb not in ("get", "list", "watch")


def everything(cluster, folder):
    """Write and render a kustomization with the example drivers, and the operator with all its rights."""
    components = sorted(set((MANIFESTS / "components").iterdir()) - {MANIFESTS / "components/no-moves"})
    parts = {"resources": (MANIFESTS / "overlays/default", *DRIVERS), "components": components}
    relative = {key: [os.path.relpath(path, folder) for path in paths] for key, paths in parts.items()}
    (folder / "kustomization.yaml").write_text(json.dumps(relative))
    return by_key(cluster.kubectl("kustomize", str(folder)))


def granted(objects):
    """Return all rights that the bindings among ``objects`` give."""
    found = []
    for key, binding in objects.items():
        if reference := binding.get("roleRef"):
            role = (reference["kind"], key[1] if reference["kind"] == "Role" else "", reference["name"])
            found += (
                Right(subject["name"], verb, resource, role, key)
                for subject in binding.get("subjects", ())
                for rule in objects[role]["rules"] or ()
                for verb in rule["verbs"]
                for resource in rule["resources"]
            )
    return found


def limited(objects):
    """Return each right with the name of a policy that limits it.

    Such a policy matches the right's resource, and only its account or only its namespace.
    """
    policies = {name: one["spec"] for (kind, _, name), one in objects.items() if kind == POLICY}
    return [
        (right, name)
        for right in granted(objects)
        for name, spec in policies.items()
        if _matches(spec, right)
        and (right.account in _accounts(spec) or right.binding[1] == _namespace(spec))
    ]


def _matches(spec, right):
    return any(
        right.resource in rule["resources"] and _OPERATIONS.get(right.verb, set()) & set(rule["operations"])
        for rule in spec["matchConstraints"]["resourceRules"]
    )


def _accounts(spec):
    expressions = (condition["expression"] for condition in spec.get("matchConditions", ()))
    found = (
        re.fullmatch(r"request\.userInfo\.username\.matches\(.*:([\w-]+)\$.\)", one) for one in expressions
    )
    return {match[1] for match in found if match}


def _namespace(spec):
    labels = spec["matchConstraints"]["namespaceSelector"].get("matchLabels", {})
    return labels.get("kubernetes.io/metadata.name")
