"""The admission policies as the command line evaluates them. tests/integration/test_policies.py has the real
thing."""

from __future__ import annotations

from typing import Any

from sharing_affinity.manifests import admission

Json = dict[str, Any]


def allowed(policy: Json) -> bool:
    """Whether a new claim may tolerate the fence by name."""
    tolerant = {"deviceClassName": "c", "tolerations": [{"key": "sharingaffinity.dev/managed"}]}
    spec = {"devices": {"requests": [{"name": "r", "exactly": tolerant}]}}
    raw = {"kind": "ResourceClaim", "metadata": {"namespace": "default"}, "spec": spec}
    return not [*admission.refusals(policy, "resourceclaims", raw, {"data": {}})]


def test_exempt_namespaces_stay_exempt() -> None:
    installed = admission.policies()
    for policy in installed:
        for variable in policy["spec"]["variables"]:
            if variable["name"] == "exemptNamespaces":
                variable["expression"] = "'lab,default'"
    names = [policy["metadata"]["name"] for policy in installed]
    (before,) = (one for one in admission.policies() if one["metadata"]["name"] == names[0])
    (after,) = (one for one in admission.policies(installed) if one["metadata"]["name"] == names[0])
    assert (allowed(before), allowed(after)) == (False, True)
