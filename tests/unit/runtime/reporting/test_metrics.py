"""Metrics as they are scraped."""

from __future__ import annotations

from collections import Counter

from prometheus_client import generate_latest

from sharing_affinity.engine import Reason
from sharing_affinity.runtime.kube.kinds import FEEDS
from sharing_affinity.runtime.kube.outcome import Outcome
from sharing_affinity.runtime.reporting.metrics import Metrics


def exposed(metrics: Metrics) -> str:
    return generate_latest(metrics.registry).decode()


def test_all_label_values_exist_from_the_start() -> None:
    text = exposed(Metrics())

    for name, label, values in (
        ("decisions_total", "result", ["placed", *(reason.value for reason in Reason)]),
        ("claim_writes_total", "outcome", [outcome.value for outcome in Outcome]),
        ("releases_total", "outcome", [outcome.value for outcome in Outcome]),
        ("refused_objects_total", "kind", [kind.kind for kind in FEEDS]),
        ("parked_pods", "reason", [reason.value for reason in Reason]),
    ):
        for value in values:
            assert f'sharing_affinity_{name}{{{label}="{value}"}} 0.0' in text


def test_parked_pods_are_shown_by_reason_while_leading() -> None:
    metrics = Metrics()
    metrics.leader.set(1)
    metrics.locked_devices.set(3)
    metrics.show_parked(Counter({Reason.NO_NODE: 2, Reason.CLAIM_ERROR: 1}))
    before = exposed(metrics)
    metrics.show_parked(Counter({Reason.NO_NODE: 1}))
    less = exposed(metrics)
    metrics.step_down()
    after = exposed(metrics)

    assert 'parked_pods{reason="FailedAffinityAllocation"} 2.0' in before
    assert 'parked_pods{reason="FailedAffinityAllocation"} 1.0' in less
    assert 'parked_pods{reason="SharingAffinityClaimError"} 0.0' in less
    for name in ("leader", "locked_devices", 'parked_pods{reason="FailedAffinityAllocation"}'):
        assert f"sharing_affinity_{name} 0.0" in after
