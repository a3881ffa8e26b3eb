"""Which Event of kube-controller-manager still tells why a pod has no claim."""

import pytest
from harness.builders import objects as o

from sharing_affinity.api import parse_pod
from sharing_affinity.api.findings import Cause
from sharing_affinity.commands.explain.claim_creation import failure

ENTRIES = [{"name": name, "resourceClaimTemplateName": f"{name}s"} for name in ("nic", "gpu")]
BOTH = {"nics", "gpus"}
MISSING = 'PodResourceClaim gpu: resource claim template "gpus": not found'
FORBIDDEN = 'PodResourceClaim gpu: create ResourceClaim p-gpu-: resourceclaims "p-gpu-x" is forbidden: '
QUOTA = "exceeded quota: team, requested: requests.nvidia.com/gpu=1"
OVER_QUOTA = Cause.CLAIM_OVER_QUOTA(template="gpus", problem=QUOTA)


@pytest.mark.parametrize(
    ("templates", "messages", "expected"),
    [
        ({"nics"}, [FORBIDDEN + QUOTA], Cause.MISSING_TEMPLATE(template="gpus")),
        (None, [MISSING], Cause.MISSING_TEMPLATE(template="gpus")),
        (BOTH, [MISSING], None),
        (BOTH, [MISSING, FORBIDDEN + QUOTA], OVER_QUOTA),
        (None, [f"(combined from similar events): {FORBIDDEN}{QUOTA}", MISSING], OVER_QUOTA),
        (BOTH, [FORBIDDEN + "no GPUs here"], Cause.CLAIM_REFUSED(template="gpus", problem="no GPUs here")),
        (BOTH, ["", "PodResourceClaim other: broken"], None),
    ],
)
def test_missing_claim_is_explained_by_the_newest_event_that_can_still_be_true(templates, messages, expected):
    assert failure(parse_pod(o.pod("p", resourceClaims=ENTRIES)), templates, messages) == expected


@pytest.mark.parametrize("templates", [set(), None])
def test_missing_template_of_the_operator_has_its_own_cause(templates):
    name = "extended-1.gpu.example.com"
    pod = parse_pod(o.pod("p", resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": name}]))
    assert failure(pod, templates, [MISSING]) == Cause.MISSING_EXTENDED_TEMPLATE(template=name)
