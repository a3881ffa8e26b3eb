"""The admission policies as the command line evaluates them. test_policies.py has the real
thing."""

from typing import Any

from sharing_affinity.api.sharing import policy_parameter
from sharing_affinity.simulator.api_server import admission

Json = dict[str, Any]


def allowed(policy: Json) -> bool:
    """Whether a new claim may tolerate the fence by name."""
    tolerant = {"deviceClassName": "c", "tolerations": [{"key": "sharingaffinity.dev/managed"}]}
    spec = {"devices": {"requests": [{"name": "r", "exactly": tolerant}]}}
    raw = {"kind": "ResourceClaim", "metadata": {"namespace": "default"}, "spec": spec}
    return not [*admission.refusals(policy, "resourceclaims", raw, policy_parameter.encode(()))]


def test_exempt_namespaces_stay_exempt() -> None:
    installed = admission.policies()
    for policy in installed:
        for variable in policy["spec"]["variables"]:
            if variable["name"] == "exemptNamespaces":
                variable["expression"] = "'lab,default'"
    before, after = (all(map(allowed, admission.policies(one))) for one in ((), installed))
    assert (before, after) == (False, True)


def test_a_claim_without_requests_is_not_refused() -> None:
    raw = {
        "kind": "ResourceClaim",
        "metadata": {"namespace": "default"},
        "spec": {"devices": {"requests": None}},
    }
    for policy in admission.policies():
        assert [*admission.refusals(policy, "resourceclaims", raw, policy_parameter.encode(()))] == []


def test_only_an_unknown_strategy_is_refused() -> None:
    (policy,) = (
        one for one in admission.policies() if one["metadata"]["name"] == "sharing-affinity-strategy"
    )
    for value in (None, "NeverSetLock", "CanSetLock", "Never"):
        metadata = {
            "namespace": "default",
            **({"labels": {"sharingaffinity.dev/strategy": value}} if value else {}),
        }
        for kind, own, spec in (
            ("ResourceClaim", metadata, {}),
            ("ResourceClaimTemplate", metadata, {}),
            ("ResourceClaimTemplate", {"namespace": "default"}, {"metadata": metadata}),
        ):
            raw = {"kind": kind, "metadata": own, "spec": spec}
            found = [*admission.refusals(policy, f"{kind.lower()}s", raw, {})]
            assert ['unknown value "Never"' in message for message in found] == [True] * (value == "Never")
