"""`capacity` suggests no drain that can fail a Job or one of its indexes."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import makers_of
from harness.cli.commands import Cli
from harness.engine.capacity import holder

from sharing_affinity.api.core.replicas import INDEX_FAILURES


@pytest.fixture
def cli(tmp_path, capsys):
    return Cli(tmp_path, capsys)


def job(places, status=None, failures=0, subnet="A", **spec):
    """A Job with a pod on the device of each of these nodes."""
    objects = []
    for number, node in enumerate(places):
        claim, pod, *_ = holder(f"job-{number}", subnet, f"{node}/eth1")
        pod["metadata"]["ownerReferences"][0] |= {"apiVersion": "batch/v1", "kind": "Job", "name": "job"}
        pod["metadata"] |= {"labels": {"app": "job"}, "annotations": {INDEX_FAILURES: str(failures)}}
        made, template = makers_of(pod, claim)
        objects += [claim, pod]
    made["spec"] |= spec
    return [*objects, {**made, "status": status or {}}, template]


def drained(cli, *objects):
    """The nodes of the suggested drains. All pods with subnet A could join a plain pod on node z."""
    objects = [*objects, *holder("anchor", "A", "z/eth1", "8", controller=False)]
    nodes = sorted({raw["spec"]["nodeName"] for raw in objects if raw["kind"] == "Pod"})
    for number in range(len(nodes)):  # each of these pods needs a device of its own
        objects += o.claim(f"waiter-{number}", f"W{number}"), o.pod(f"waiter-{number}")
    file = cli.file(o.device_class(), *objects, *(raw for node in nodes for raw in o.equipped(node, "eth1")))
    (driver,) = cli.answer("capacity", "-f", file)["drivers"]
    return "".join(sorted(drain["pool"] for drain in driver["drains"]))


def on_exit(action, operator="NotIn"):
    return {"action": action, "onExitCodes": {"operator": operator, "values": [42]}}


def on_condition(action, kind="DisruptionTarget", **status):
    return {"action": action, "onPodConditions": [{"type": kind, **status}]}


@pytest.mark.parametrize(
    ("rules", "limit", "expected"),
    [
        ([on_exit("FailJob")], 6, ""),
        ([on_exit("FailJob", "In")], 6, ""),
        ([on_exit("FailIndex")], 6, ""),
        ([on_condition("FailJob")], 6, ""),
        ([on_condition("FailJob", "Ready", status="False")], 6, ""),
        ([on_condition("FailJob", status="False")], 6, "a"),
        ([on_condition("Ignore"), on_exit("FailJob")], 0, "a"),
        ([on_exit("FailJob"), on_condition("Ignore")], 6, ""),
        ([on_condition("Count"), on_exit("FailJob")], 1, "a"),
        ([on_condition("Count"), on_condition("Ignore")], 0, ""),
        ([on_exit("Count"), on_condition("Ignore")], 0, ""),
        ([on_exit("Ignore")], 0, ""),
        ([on_exit("Ignore")], 1, "a"),
        ([on_condition("ActionOfTomorrow")], 6, ""),
    ],
)
def test_drain_suggestion_follows_the_first_pod_failure_policy_rule_that_may_match(
    cli, rules, limit, expected
):
    assert drained(cli, *job("a", backoffLimit=limit, podFailurePolicy={"rules": rules})) == expected


@pytest.mark.parametrize(
    ("status", "spec", "expected"),
    [
        ({}, {}, "a"),
        ({"failed": 1}, {}, ""),
        ({"uncountedTerminatedPods": {"failed": ["uid"]}}, {}, ""),
        ({"terminating": 1}, {"podReplacementPolicy": "Failed"}, ""),
        ({"failed": 1}, {"backoffLimitPerIndex": 5}, ""),
        ({"succeeded": 1}, {}, ""),
        ({"succeeded": 1}, {"completions": 3}, "a"),
        ({"conditions": [{"type": "FailureTarget", "status": "True"}]}, {}, ""),
        ({}, {"activeDeadlineSeconds": 600}, ""),
    ],
)
def test_drain_of_two_job_pods_is_suggested_only_with_two_retries_left(cli, status, spec, expected):
    assert drained(cli, *job("aa", status, backoffLimit=2, **spec)) == expected


@pytest.mark.parametrize(("limit", "expected"), [(1, ""), (2, "a")])
def test_terminating_job_pod_uses_a_retry_before_the_job_status_shows_it(cli, limit, expected):
    objects = job("za", backoffLimit=limit)
    objects[1]["metadata"]["deletionTimestamp"] = "2099-01-01T00:00:00Z"
    assert drained(cli, *objects) == expected


@pytest.mark.parametrize(
    ("limit", "failures", "expected"), [(0, 0, ""), (1, 0, "a"), (1, 1, ""), (2, 1, "a")]
)
def test_drain_is_suggested_only_if_each_job_index_has_a_retry_left(cli, limit, failures, expected):
    objects = job("aa", {"failed": 9}, failures, backoffLimitPerIndex=limit, maxFailedIndexes=2)
    assert drained(cli, *objects) == expected


@pytest.mark.parametrize(("limit", "expected"), [(1, "a"), (2, "a"), (3, "ab")])
def test_suggested_drains_share_the_job_retries_and_may_evict_a_replacement_again(cli, limit, expected):
    assert drained(cli, *job("ab", backoffLimit=limit)) == expected


@pytest.mark.parametrize(("subnet", "expected"), [("A", "a"), ("B", "ab")])
def test_later_drain_costs_a_job_another_retry_only_if_its_device_has_the_same_lock(cli, subnet, expected):
    # A pod that ends by itself is spared like that of a Job, so its device is not drained first.
    others = [
        *holder("web", subnet, "b/eth1", restartPolicy="Never"),
        *holder("other", subnet, "x/eth1", controller=False),
    ]
    assert drained(cli, *job("a", backoffLimitPerIndex=1), *others) == expected
