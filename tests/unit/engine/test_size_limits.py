"""A pod above a size limit is refused before its selectors are compiled, and all reporters say why."""

import re
from pathlib import Path
from unittest import mock

import pytest
from harness.builders import large_pods
from harness.builders import objects as o
from harness.builders.apps import template, workload
from harness.builders.large_pods import SHAPES, large_pod
from harness.engine.worlds import World

from kubernetes_cel import Environment
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.limits import Limit
from sharing_affinity.commands.preflight.adoption import Proposal, findings
from sharing_affinity.engine import NotServed, Options, Placed, Reason

OURS = [name for name, shape in SHAPES.items() if shape.is_ours]
POD = "large-0", "large"


@pytest.fixture
def compiled():
    """The selectors of claims that were compiled."""
    texts, real = [], Environment._compile_once

    def noting(environment, text, output):
        texts.extend([text] * (large_pods.UUID in text))
        return real(environment, text, output)

    with mock.patch.object(Environment, "_compile_once", noting):
        yield texts


def small_cluster(*more):
    return [
        o.device_class(),
        o.affinity_driver(),
        o.fence_rule(),
        o.node("n1"),
        large_pods.gpus("n1", 2),
        *more,
    ]


def long_list(length, number=0):
    """A selector that is quick to compile."""
    return o.cel(f"{large_pods.UUID} != '{number}{'x' * length}"[: length - 1] + "'")


@pytest.mark.parametrize("shape", OURS)
def test_a_pod_exactly_at_a_size_limit_is_accepted(shape):
    with mock.patch.object(large_pods, "dense", lambda *given: long_list(*given)["cel"]["expression"]):
        decision = World(*small_cluster(*large_pod(shape, SHAPES[shape].most))).decide(*POD)
    assert isinstance(decision, Placed) or "PersistentVolumeClaim v0 does not exist" in decision.message


@pytest.mark.parametrize("shape", OURS)
def test_a_pod_above_a_size_limit_is_refused_with_a_message_that_names_the_limit(shape, compiled):
    most = SHAPES[shape].most
    w = World(*small_cluster(*large_pod(shape, most + 1)))
    refused = w.decide(*POD)
    assert (refused.reason, refused.finding.cause) == (Reason.UNSUPPORTED, Cause.ABOVE_LIMIT)
    assert re.match(rf"(the pod|claims? large-0-0.*) ha\w+ {most + 1:,} .* is {most:,};", refused.message)
    assert compiled == []
    assert w.place("plain", "a")


def test_the_manual_lists_each_size_limit():
    manual = (Path(__file__).parents[3] / "docs/limitations.md").read_text()
    assert [one for one in Limit if f"| {one.counts} | {one.most:,} |" not in manual] == []


def test_equal_selectors_count_once_towards_the_size_limit():
    requests = [o.request(f"r{n}", selectors=[long_list(10_000)]) for n in range(8)]
    assert World(*small_cluster()).place("pod", "a", requests=requests)


def test_an_oversized_pod_for_ordinary_devices_is_left_to_kube_scheduler(compiled):
    other = o.device_class(selectors=[o.cel("device.driver == 'other.example.com'")])
    w = World(*small_cluster(other, *large_pod("selectors", 513)))
    assert isinstance(left := w.decide(*POD), NotServed)
    assert (left.reason, compiled) == (Reason.NOT_OURS, [])


def test_the_selectors_of_an_oversized_gang_member_are_not_compiled(compiled):
    head = {"apiVersion": "scheduling.k8s.io/v1beta1", "kind": "PodGroup", "metadata": o.meta("g", "large")}
    raws = [*large_pod("selectors", 513), *large_pod("claims", 1, 1)]
    for pod in (raw for raw in raws if raw["kind"] == "Pod"):
        pod["spec"]["schedulingGroup"] = {"podGroupName": "g"}
    w = World(*small_cluster(head | {"spec": {"schedulingPolicy": {"gang": {"minCount": 2}}}}, *raws))
    assert "needs 2 pods, and only 1" in w.decide("large-1", "large").message
    assert compiled == []


def running_above_the_limit():
    claim, pod = large_pod("selector_text", 70_000)
    pod["spec"]["nodeName"], pod["status"]["phase"] = "n1", "Running"
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "large", "uid": "1", "controller": True}
    pod["metadata"]["ownerReferences"] = [owner]
    return o.allocated(claim, "gpu0", pool="n1", requests=["r0"]), pod


def test_a_running_pod_above_a_size_limit_keeps_its_device_and_lock(compiled):
    w = World(*small_cluster(*running_above_the_limit()), o.node("m"), large_pods.gpus("m", 1), scoring=True)
    w.show(o.node("m", unschedulable=True))
    assert (w.place("same", "a"), w.place("other", "b")) == (["gpu0"], ["gpu1"])
    assert w.locks()["gpu0"] == "subnet=a"
    assert (w.engine.deallocations(w.now + 3600), compiled) == ((), [])


def test_preflight_fails_for_a_running_workload_above_a_size_limit(compiled):
    proposal = Proposal((o.DRIVER,), (o.affinity_driver(),))
    found = findings(small_cluster(*running_above_the_limit()), proposal, Options(), "default")
    (said,) = (one.found for one in found if one.fails())
    assert said.startswith("StatefulSet large/large: claim large-0-0 has 70,000 characters")
    assert compiled == []


def deployment_with_three_templates():
    """Return a Deployment with three claim templates, each of which is within the size limit."""
    made = workload("Deployment", "big", "t0")
    entries = [{"name": f"c{n}", "resourceClaimTemplateName": f"t{n}"} for n in range(3)]
    made["spec"]["template"]["spec"]["resourceClaims"] = entries
    claimed = [large_pods.selector_text(30_000, n)[0][0] for n in range(3)]
    return [made, *(template(f"t{n}", {"devices": devices}) for n, devices in enumerate(claimed))]


@pytest.mark.parametrize("command", ["lint", "simulate"])
def test_commands_name_the_workload_whose_claims_are_too_large_together(cli, command, compiled):
    _, _, said = cli.run(command, "-f", cli.file(*small_cluster(*deployment_with_three_templates())))
    (line,) = (line for line in said.splitlines() if "[AboveSizeLimit]" in line)
    assert "big: claims t0, t1, t2 together have 90,000 characters in different selectors" in line
    assert compiled == []


def test_lint_reports_an_oversized_template_that_no_pod_uses(cli, compiled):
    made = template("big", {"devices": large_pods.selector_text(70_000, 0)[0][0]})
    code, _, said = cli.run("lint", "--strict", "-f", cli.file(made))
    assert (code, compiled) == (1, [])
    assert "ResourceClaimTemplate default/big: claim big has 70,000" in said


def test_explain_names_the_size_limit_that_a_pod_exceeds(cli, compiled):
    file = cli.file(*small_cluster(*large_pod("selector_text", 70_000)))
    code, said, _ = cli.run("explain", "pod", "large-0", "-n", "large", "-f", file)
    assert (code, compiled) == (1, [])
    assert "the limit for one pod is 65,536" in " ".join(said.split())
