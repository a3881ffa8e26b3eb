"""The alerts by Prometheus' own tool: they parse, they fire when they should, and stay silent otherwise."""

import re
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml
from harness.control_plane import monitoring

from e2e import build, versions

CASES = """
SharingAffinityUnreconstructableDevices fires after 8h: they do not drain
    sharing_affinity_leader{instance="a"} 1x20000
    sharing_affinity_leader{instance="b"} 0x20000
    sharing_affinity_unreconstructable_devices{instance="a"} 4x600
SharingAffinityUnreconstructableDevices is silent after 8h: they drain
    sharing_affinity_leader{instance="a"} 1x20000
    sharing_affinity_leader{instance="b"} 0x20000
    sharing_affinity_unreconstructable_devices{instance="a"} 400-1x390 10x600
SharingAffinityUnreconstructableDevices is silent after 8h: only a replica that no longer leads remembers them
    sharing_affinity_leader{instance="a"} 1x20000
    sharing_affinity_leader{instance="b"} 0x20000
    sharing_affinity_unreconstructable_devices{instance="a"} 0x600
    sharing_affinity_unreconstructable_devices{instance="b"} 4x600
SharingAffinityConflictsWithoutReuse fires after 26h
    sharing_affinity_lock_conflict_total{instance="a"} 0+1x1440 1500+60x180
    sharing_affinity_compatible_reuse_total{instance="a"} 0+1x1400 1400x300
SharingAffinityConflictsWithoutReuse is silent after 26h: claims join locks as before
    sharing_affinity_lock_conflict_total{instance="a"} 0+1x1440 1500+60x180
    sharing_affinity_compatible_reuse_total{instance="a"} 0+1x1700
SharingAffinityNoKeysExtracted fires after 25h
    sharing_affinity_no_keys_extracted_total{instance="a"} 0+1x1440 1500+60x180
SharingAffinityNoKeysExtracted is silent after 25h: as many as ever
    sharing_affinity_no_keys_extracted_total{instance="a"} 0+5x2000
SharingAffinityPodsPending fires after 149h in steps of 10m
    sharing_affinity_leader{instance="a"} 1x20000
    sharing_affinity_leader{instance="b"} 0x20000
    sharing_affinity_pending_pods{instance="a"} 4x864 20x40
SharingAffinityPodsPending is silent after 149h in steps of 10m: as many as ever
    sharing_affinity_leader{instance="a"} 1x20000
    sharing_affinity_leader{instance="b"} 0x20000
    sharing_affinity_pending_pods{instance="a"} 20x950
SharingAffinityDecisionsSlow fires after 1h
    sharing_affinity_decision_seconds_bucket{instance="a",le="0.1"} 0+1x120
    sharing_affinity_decision_seconds_bucket{instance="a",le="2"} 0+60x120
    sharing_affinity_decision_seconds_bucket{instance="a",le="+Inf"} 0+60x120
SharingAffinityDecisionsSlow is silent after 1h
    sharing_affinity_decision_seconds_bucket{instance="a",le="0.1"} 0+60x120
    sharing_affinity_decision_seconds_bucket{instance="a",le="+Inf"} 0+60x120
SharingAffinityRestarts fires after 25m
    process_start_time_seconds{job="sharing-affinity-metrics",instance="a"} 1x5 2x5 3x5 4x20
SharingAffinityRestarts is silent after 25m: an upgrade
    process_start_time_seconds{job="sharing-affinity-metrics",instance="a"} 1x10 2x60
SharingAffinityNoLeader fires after 10m
    sharing_affinity_leader{instance="a"} 0x20
SharingAffinityNoLeader fires after 10m: nothing is scraped
    other{instance="a"} 0x20
SharingAffinityNoLeader is silent after 10m
    sharing_affinity_leader{instance="a"} 1x20000
    sharing_affinity_leader{instance="b"} 0x20000
SharingAffinityMixedKeys fires after 12m: two minutes after it began
    sharing_affinity_mixed_devices{instance="a"} 0x9 1x9
    sharing_affinity_mixed_devices{instance="b"} 0x20
SharingAffinityMixedKeys is silent after 12m: the keys are only unknown
    sharing_affinity_mixed_devices{instance="a"} 0x20
    sharing_affinity_unreconstructable_devices{instance="a"} 4x20
SharingAffinityTwoLeaders fires after 10m
    sharing_affinity_leader{instance="a"} 1x20
    sharing_affinity_leader{instance="b"} 1x20
SharingAffinityTwoLeaders is silent after 10m
    sharing_affinity_leader{instance="a"} 1x20000
    sharing_affinity_leader{instance="b"} 0x20000
SharingAffinityFeedStale fires after 15m
    sharing_affinity_feed_fresh{kind="Pod"} 1x5 0x20
SharingAffinityFeedStale is silent after 15m
    sharing_affinity_feed_fresh{kind="Pod"} 1x5 0x3 1x20
SharingAffinityWritesFail fires after 30m
    sharing_affinity_claim_writes_total{outcome="rejected"} 0+1x60
SharingAffinityWritesFail is silent after 30m: conflicts are decided again
    sharing_affinity_claim_writes_total{outcome="conflict"} 0+1x60
SharingAffinityEvictionsFail fires after 30m: one burst, then the device rests
    sharing_affinity_evictions_total{outcome="failed"} 0x9 30 60x60
    sharing_affinity_evictions_total{outcome="evicted"} 0x70
SharingAffinityEvictionsFail is silent after 30m: others succeed
    sharing_affinity_evictions_total{outcome="failed"} 0x9 30 60x60
    sharing_affinity_evictions_total{outcome="evicted"} 0+1x70
SharingAffinityEvictionsFail is silent after 30m: budgets refuse them
    sharing_affinity_evictions_total{outcome="refused"} 0+30x70
    sharing_affinity_evictions_total{outcome="failed"} 0x70
    sharing_affinity_evictions_total{outcome="evicted"} 0x70
SharingAffinityPlannerErrors fires after 12m
    sharing_affinity_planner_errors_total{planner="preemption"} 0x9 1x9
    sharing_affinity_planner_errors_total{planner="scale-up"} 0x20
SharingAffinityPlannerErrors is silent after 75m: the error has not come again
    sharing_affinity_planner_errors_total{planner="preemption"} 0x9 1x70
SharingAffinityAuditDifference fires after 12m
    sharing_affinity_audit_differences_total 0x9 1x9
SharingAffinityLateWakeups fires after 30m
    sharing_affinity_late_wakeups_total 0+1x60
SharingAffinityExtractorsFail fires after 15m
    sharing_affinity_failing_slices 0x5 1x20
SharingAffinityExtractorsFail fires after 15m
    sharing_affinity_failing_slices 0x20
    sharing_affinity_failing_drivers 0x5 1x20
SharingAffinityExtractorsFail is silent after 15m: they were corrected
    sharing_affinity_failing_slices 0x5 1x3 0x20
SharingAffinityKeysIneffective fires after 15m
    sharing_affinity_ineffective_keys 0x5 1x20
SharingAffinityKeysIneffective is silent after 15m: the key was corrected
    sharing_affinity_ineffective_keys 0x5 1x3 0x20
SharingAffinityObjectsRefused fires after 12m
    sharing_affinity_refused_objects_total{kind="Pod"} 0x9 1x9
SharingAffinityEventsDropped fires after 30m
    sharing_affinity_events_dropped_total 0+20x60
SharingAffinityLoopHeld fires after 30m
    sharing_affinity_loop_lag_seconds 3x60
SharingAffinityLoopHeld is silent after 30m
    sharing_affinity_loop_lag_seconds 0.02x60
SharingAffinityDecisionsLate fires after 5m
    sharing_affinity_oldest_undecided_pod_seconds 0+60x60
SharingAffinityDecisionsLate is silent after 30m
    sharing_affinity_oldest_undecided_pod_seconds 2x60
SharingAffinityLongTurns fires after 30m
    sharing_affinity_longest_turn_seconds 8x60
SharingAffinityLongTurns is silent after 15m: only the start had a long turn
    sharing_affinity_longest_turn_seconds 8x2 0.05x60
SharingAffinityCertificateExpires fires after 2h
    sharing_affinity_webhook_certificate_expiry_timestamp_seconds 500000x200
SharingAffinityCertificateExpires is silent after 2h
    sharing_affinity_webhook_certificate_expiry_timestamp_seconds 5000000x200
SharingAffinityPrepareRejected fires after 12m
    affinity_driver_affinity_rejections_total{driver="d",key="subnet"} 0x9 1x9
SharingAffinityShortage fires after 40m: its cause changes
    sharing_affinity_leader{instance="a"} 1x60
    sharing_affinity_waiting_pods{instance="a",driver="d",category="shortage",cause="LOCKED"} 3x20 0x40
    sharing_affinity_waiting_pods{instance="a",driver="d",category="shortage",cause="NO_CAPACITY"} _x21 3x40
SharingAffinityShortage is silent after 40m: a claim is wrong
    sharing_affinity_leader{instance="a"} 1x60
    sharing_affinity_waiting_pods{instance="a",driver="d",category="shortage",cause="LOCKED"} 0x60
    sharing_affinity_waiting_pods{instance="a",driver="d",category="user",cause="NO_KEYS"} 3x60
SharingAffinityShortage is silent after 40m: new nodes came each time
    sharing_affinity_leader{instance="a"} 1x60
    sharing_affinity_waiting_pods{instance="a",driver="d",category="shortage",cause="LOCKED"} 3x15 0x5 3x40
SharingAffinityNodeGroupPaused fires after 10m
    sharing_affinity_node_group_paused{group="nics"} 0x5 1x15
SharingAffinityNodeGroupPaused is silent after 10m: the pause has ended
    sharing_affinity_node_group_paused{group="nics"} 1x5 0x15
SharingAffinityNodeGroupNotReady fires after 15m: only another group is paused
    sharing_affinity_node_group_ready{group="nics"} 0x20
    sharing_affinity_node_group_paused{group="nics"} 0x20
    sharing_affinity_node_group_paused{group="gpus"} 1x20
SharingAffinityNodeGroupNotReady is silent after 15m: a pause has its own alert
    sharing_affinity_node_group_ready{group="nics"} 0x20
    sharing_affinity_node_group_paused{group="nics"} 1x20
SharingAffinityNodeGroupAtMaximum fires after 20m
    sharing_affinity_node_group_limited{group="nics"} 1x30
    sharing_affinity_node_group_waiting_pods{group="nics"} 4x30
SharingAffinityNodeGroupAtMaximum is silent after 20m: the nodes are on their way
    sharing_affinity_node_group_limited{group="nics"} 0x30
    sharing_affinity_node_group_waiting_pods{group="nics"} 4x30
SharingAffinityNodeGroupAtMaximum is silent after 20m: no pod waits
    sharing_affinity_node_group_limited{group="nics"} 1x30
    sharing_affinity_node_group_waiting_pods{group="nics"} 0x30
"""
"""For each alert: when it fires or not, and the series that decide that, in promtool's notation."""


_CASE = re.compile(
    r"^(?P<alert>\w+) (?P<verb>fires|is silent) after (?P<at>\w+)(?: in steps of (?P<step>\w+))?(?P<why>.*)\n"
    r"(?P<series>(?:    .*\n)+)",
    re.MULTILINE,
)


def cases() -> list[dict[str, str]]:
    found = [case.groupdict("1m") for case in _CASE.finditer(CASES)]
    assert len(found) == len(re.findall(r"^\w", CASES, re.MULTILINE)), "a line is neither title nor series"
    return found


@pytest.fixture(scope="module")
def promtool() -> str:
    return str(build.output_dir(versions.PROMETHEUS) / "promtool")


def run(promtool: str, folder: Path, *command: str) -> str:
    done = subprocess.run([promtool, *command], cwd=folder, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def write(path: Path, content: Any) -> None:
    path.write_text(yaml.safe_dump(content, sort_keys=False))


def test_promtool_accepts_the_prometheus_rules(promtool: str, tmp_path: Path) -> None:
    write(tmp_path / "rules.yaml", {"groups": monitoring.groups()})
    assert "SUCCESS" in run(promtool, tmp_path, "check", "rules", "--lint=all", "--lint-fatal", "rules.yaml")


def test_queries_of_the_dashboard_parse(promtool: str, tmp_path: Path) -> None:
    rules = [
        {"record": f"q{number}", "expr": query} for number, query in enumerate(monitoring.queries().values())
    ]
    write(tmp_path / "rules.yaml", {"groups": [{"name": "queries", "rules": rules}]})
    run(promtool, tmp_path, "check", "rules", "rules.yaml")


def test_every_alert_has_a_test_case_in_which_it_fires() -> None:
    assert {rule["alert"] for rule in monitoring.rules() if "alert" in rule} == {
        case["alert"] for case in cases() if case["verb"] == "fires"
    }


@pytest.mark.parametrize("step", ["1m", "10m"])
def test_alerts_fire_or_stay_silent_as_expected_for_sample_series(
    promtool: str, tmp_path: Path, step: str
) -> None:
    write(tmp_path / "rules.yaml", {"groups": monitoring.groups()})
    tests = [
        {
            "name": f"{case['alert']} {case['verb']}{case['why']}",
            "interval": step,
            "input_series": [
                {"series": name, "values": values}
                for name, values in (line.split(maxsplit=1) for line in case["series"].splitlines())
            ],
            "promql_expr_test": [
                {
                    "expr": f"count(ALERTS{{alertname='{case['alert']}', alertstate='firing'}})",
                    "eval_time": case["at"],
                    "exp_samples": [{"labels": "{}", "value": 1}] if case["verb"] == "fires" else [],
                }
            ],
        }
        for case in cases()
        if case["step"] == step
    ]
    write(tmp_path / "test.yaml", {"rule_files": ["rules.yaml"], "evaluation_interval": step, "tests": tests})
    run(promtool, tmp_path, "test", "rules", "test.yaml")
