"""Advice that ends pods says what it costs, and comes after advice that ends none."""

import pytest
from harness.builders import objects as o

from sharing_affinity.api import parse_pod
from sharing_affinity.api.findings import Cause
from sharing_affinity.commands.explain.claim_creation import _cost


def pod_of(version, kind):
    raw = o.pod("pod")
    raw["metadata"]["ownerReferences"] = [
        {"apiVersion": version, "kind": kind, "name": "a", "controller": True}
    ]
    return parse_pod(raw)


@pytest.mark.parametrize(
    ("owner", "more"),
    [
        (("batch/v1", "Job"), "; 1 of them cost their Job a retry, and can make it fail"),
        (("batch.volcano.sh/v1alpha1", "Job"), ""),
        (("apps/v1", "ReplicaSet"), ""),
    ],
)
def test_advice_to_recreate_a_pod_says_that_a_job_loses_a_retry(owner, more):
    assert _cost([pod_of(*owner), pod_of("apps/v1", "StatefulSet")]) == f"this ends 2 pending pod(s){more}"


def test_a_higher_lock_limit_is_suggested_before_devices_are_freed():
    advice = Cause.LOCK_LIMIT.advice
    assert advice.index("raise spec.lockLimits") < advice.index("free devices")
