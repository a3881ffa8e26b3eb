"""What `sharing-affinity verify` takes for an answer of the driver. The texts are those of the kubelet."""

import pytest
from harness.builders import objects as o

from sharing_affinity.commands.verify import outcomes

BOUND, CLAIM = o.pod("first", nodeName="node-a"), o.allocated(o.claim("first", "a"))


def event(reason, note="", pod="first", **fields):
    return {"regarding": {"name": pod}, "reason": reason, "note": note, **fields}


def failure(problem, **fields):
    note = f"Failed to prepare dynamic resources: prepare dynamic resources: {problem}"
    return event("FailedPrepareDynamicResources", note, **fields)


REFUSAL = "NodePrepareResources failed for ResourceClaim first: in use"


@pytest.mark.parametrize(
    ("events", "refusals"),
    [
        ([failure(REFUSAL), failure(REFUSAL, pod="second")], 1),
        ([failure(REFUSAL, deprecatedCount=2)], 2),
        ([failure(REFUSAL, series={"count": 3})], 3),
        ([failure(REFUSAL), failure("NodePrepareResources: rpc error: code = Unknown desc = in use")], 2),
    ],
)
def test_refusals_of_the_driver_are_counted(events, refusals):
    seen = outcomes.of(BOUND, CLAIM, events)
    assert (seen.refusals, seen.answer) == (refusals, "in use")


@pytest.mark.parametrize(
    "problem",
    [
        "DRA driver net.example.com is not registered",
        "NodePrepareResources: rpc error: code = Unavailable desc = connection error",
        "NodePrepareResources: rpc error: code = DeadlineExceeded desc = context deadline exceeded",
        "fetch ResourceClaim first: connection refused",
    ],
)
def test_kubelet_error_without_an_answer_of_the_driver_is_not_a_refusal(problem):
    seen = outcomes.of(BOUND, CLAIM, [failure(problem, deprecatedCount=2)])
    assert (seen.refusals, seen.prepared) == (0, False)
    assert problem in seen.message


def test_pod_counts_as_prepared_while_its_image_is_pulled():
    assert outcomes.of(BOUND, CLAIM, [failure(REFUSAL), event("Pulling")]).prepared


def test_failed_pod_sandbox_is_not_a_refusal_of_the_driver():
    seen = outcomes.of(BOUND, CLAIM, [failure(REFUSAL), event("FailedCreatePodSandBox", "no network")])
    assert (seen.refusals, seen.message) == (0, "no network")


def test_a_pod_waits_only_while_its_claim_has_no_allocation():
    events = [event("FailedAffinityAllocation", "locked")]
    assert outcomes.of(o.pod("first"), o.claim("first", "a"), events).waits
    assert not outcomes.of(o.pod("first"), CLAIM, events).waits


def test_outcome_names_binding_conditions_and_scheduling_gates():
    claim = o.allocated(o.claim("first", "a"))
    claim["status"]["allocation"]["devices"]["results"][0]["bindingConditions"] = ["Attached"]
    assert "binding conditions Attached" in outcomes.of(o.pod("first"), claim, []).message
    gated = o.pod("first", status={"conditions": [{"type": "PodScheduled", "message": "scheduling gates"}]})
    assert outcomes.of(gated, o.claim("first", "a"), []).message == "scheduling gates"


def test_pod_that_the_kubelet_rejects_counts_as_ended():
    seen = outcomes.of(o.pod("first", status={"phase": "Failed", "message": "DiskPressure"}), CLAIM, [])
    assert (seen.ended, seen.message) == (True, "it has ended: DiskPressure")
