"""Metrics as they are scraped."""

from collections import Counter

from harness.engine.capacity import samples
from prometheus_client import generate_latest

from sharing_affinity import __version__
from sharing_affinity.engine import Reason
from sharing_affinity.engine.features.node_groups.scale_up import ScaleUp
from sharing_affinity.kube.kinds import FEEDS
from sharing_affinity.kube.outcome import WriteOutcome
from sharing_affinity.runtime.reporting.metrics import Metrics


def exposed(metrics: Metrics) -> str:
    return generate_latest(metrics.registry).decode()


def test_metrics_expose_all_known_label_values_at_zero_from_the_start() -> None:
    text = exposed(Metrics())

    for name, label, values in (
        ("decisions_total", "result", ["placed", *(reason.value for reason in Reason)]),
        ("claim_writes_total", "outcome", [outcome.value for outcome in WriteOutcome]),
        ("releases_total", "outcome", [outcome.value for outcome in WriteOutcome]),
        ("refused_objects_total", "kind", [kind.kind for kind in FEEDS]),
        ("planner_errors_total", "planner", ["preemption", "scale-up", "adoption"]),
        ("parked_pods", "reason", [reason.value for reason in Reason]),
    ):
        for value in values:
            assert f'sharing_affinity_{name}{{{label}="{value}"}} 0.0' in text


def test_parked_pods_metric_counts_by_reason_and_resets_when_the_leader_steps_down() -> None:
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


def test_build_info_has_the_version() -> None:
    assert samples(Metrics(), "build_info") == {(__version__,): 1}


def test_missing_nodes_metric_counts_by_driver_and_resets_when_the_leader_steps_down() -> None:
    metrics = Metrics()
    served = {("team", "a"): "nic", ("team", "b"): "nic", ("team", "c"): ""}
    metrics.show_scale_up(ScaleUp(nodes=Counter({"nic": 1, "": 1}), served=served))

    assert samples(metrics, "missing_nodes") == {("nic",): 1, ("(unknown)",): 1}
    assert samples(metrics, "pods_needing_nodes") == {("nic",): 2, ("(unknown)",): 1}
    metrics.step_down()
    assert samples(metrics, "missing_nodes") == samples(metrics, "pods_needing_nodes") == {}


def test_node_group_metrics_are_removed_when_the_group_is_deleted_or_the_leader_steps_down() -> None:
    metrics = Metrics()
    for name in ("nics", "gpus"):
        metrics.show_node_group(
            name, nodes=5, asked=2, waiting=9, max_nodes=7, paused=False, ready=True, limited=True
        )
    metrics.forget_node_group("gpus")
    metrics.forget_node_group("gpus")

    wanted = {"nodes": 5, "asked_nodes": 2, "waiting_pods": 9, "max_nodes": 7}
    wanted |= {"paused": 0, "ready": 1, "limited": 1}
    for name, value in wanted.items():
        assert samples(metrics, f"node_group_{name}") == {("nics",): value}
    metrics.step_down()
    assert 'group="' not in exposed(metrics)
