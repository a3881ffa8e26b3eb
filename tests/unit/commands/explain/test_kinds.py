"""`explain KIND` without a name lists the pending pods of such workloads."""

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload

OBJECTS = [
    o.device_class(),
    *o.equipped("node-a"),
    template("nic", o.claim("x")["spec"]),
    workload("Deployment", "web", "nic", replicas=1),
    o.claim("job"),
    o.pod("job"),
]


@pytest.mark.parametrize("flags", [[], ["-A"], ["-n", "default"]])
def test_explain_with_a_kind_alone_lists_only_the_pending_pods_of_that_kind(cli, flags):
    (pod,) = cli.answer("explain", "deployment", *flags, "-f", cli.file(*OBJECTS), code=1)["pods"]
    assert pod["name"].startswith("web-")


def test_explain_with_a_kind_that_has_no_pending_pods_says_so(cli):
    code, out, _ = cli.run("explain", "sts", "-f", cli.file(*OBJECTS))
    assert (code, out) == (0, 'no pending pods of StatefulSets with claims in namespace "default"\n')


def test_pod_with_the_name_of_a_kind_is_explained_after_the_word_pod(cli):
    assert cli.answer("explain", "pod", "job", "-f", cli.file(*OBJECTS), code=1)["name"] == "job"
