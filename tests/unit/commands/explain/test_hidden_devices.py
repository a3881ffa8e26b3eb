"""`explain` names a device that the pod's own rules for nodes keep it from."""

from pathlib import Path

import pytest
import yaml
from harness.builders import objects as o

from sharing_affinity.cli._cluster import _live
from sharing_affinity.commands.explain.explanation import explanation
from sharing_affinity.engine import Options
from sharing_affinity.simulator.offline import EPOCH

HOST = "kubernetes.io/hostname"
ON_A = {"nodeSelector": {HOST: "node-a"}}
TERM = {"matchExpressions": [{"key": "zone", "operator": "In", "values": ["a"]}]}
IN_ZONE = {
    "affinity": {
        "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [TERM]}}
    }
}
ADMITTED = {"kueue.x-k8s.io/workload": "job-p"}
TOPOLOGY = {"kueue.x-k8s.io/podset-unconstrained-topology": "true"}


def holder(node, subnet):
    return o.allocated(o.claim(f"on-{node}", subnet), pool=node)


def cluster(cli, spec, *more, annotations=None, **node_b):
    """The pod needs subnet B, and the only device of node-a is locked to A."""
    pod = o.pod("p", **spec)
    pod["metadata"]["annotations"] = annotations or {}
    nodes = [*o.equipped("node-a", "eth1", labels={"zone": "a"}), *o.equipped("node-b", "eth1", **node_b)]
    return cli.file(o.device_class(), *nodes, holder("node-a", "A"), o.claim("p", "B"), pod, *more)


def hidden(cli, file):
    return cli.answer("explain", "pod", "p", "-f", file, code=1).get("hidden")


@pytest.mark.parametrize(
    ("spec", "rule"),
    [
        (ON_A, f"node selector ({HOST})"),
        (IN_ZONE, "required node affinity"),
        (ON_A | IN_ZONE, f"required node affinity, like its node selector ({HOST}),"),
    ],
)
@pytest.mark.parametrize(
    ("more", "state"), [([], "clean"), ([holder("node-b", "B")], "locked to the same values")]
)
def test_explain_names_a_usable_device_and_the_node_rule_that_excludes_it(cli, spec, rule, more, state):
    found = hidden(cli, cluster(cli, spec, *more))
    assert found["reason"] == f"the pod's {rule} excludes node node-b, where device node-b/eth1 is {state}"


@pytest.mark.parametrize(
    ("more", "node"),
    [([holder("node-b", "C")], {}), ([], {"unschedulable": True}), ([], {"allocatable": {"pods": "0"}})],
    ids=["other lock", "cordoned", "full"],
)
def test_explain_omits_an_excluded_node_on_which_the_pod_would_not_fit(cli, more, node):
    assert hidden(cli, cluster(cli, ON_A, *more, **node)) is None


@pytest.mark.parametrize(
    ("annotations", "selector", "cause"),
    [
        (ADMITTED | TOPOLOGY, {HOST: "node-a"}, "HIDDEN_BY_KUEUE"),
        (ADMITTED | {"kueue.x-k8s.io/podset-required-topology": "zone"}, {"zone": "a"}, "HIDDEN_BY_KUEUE"),
        (ADMITTED | TOPOLOGY, {HOST: "node-a", "zone": "a"}, "HIDDEN_BY_SELECTOR"),
        (ADMITTED, {HOST: "node-a"}, "HIDDEN_BY_SELECTOR"),
        (TOPOLOGY, {HOST: "node-a"}, "HIDDEN_BY_SELECTOR"),
    ],
)
def test_explain_blames_kueue_only_for_node_selectors_that_kueue_has_set(cli, annotations, selector, cause):
    assert hidden(cli, cluster(cli, {"nodeSelector": selector}, annotations=annotations))["cause"] == cause


@pytest.mark.parametrize("target", [("pod", "p"), ("pods",)])
def test_explain_does_not_advise_changing_a_node_selector_that_kueue_has_set(cli, target):
    spec, third = {"nodeSelector": {HOST: "node-a", "zone": "a"}}, o.equipped("node-c", labels={"zone": "a"})
    out = cli.run("explain", *target, "-f", cluster(cli, spec, *third, annotations=ADMITTED | TOPOLOGY))[1]
    assert f"selector from Kueue's topology-aware scheduling ({HOST}) excludes node node-c" in out
    assert "check nodeSelector" not in out


def test_explain_blames_kueue_also_for_objects_from_a_live_cluster(cli):
    objects = yaml.safe_load_all(Path(cluster(cli, ON_A, annotations=ADMITTED | TOPOLOGY)).read_text())
    simulation = _live.of_objects(list(objects), Options(fence_settle=0.0), EPOCH)
    assert explanation(simulation, ("default", "p"))["hidden"]["cause"] == "HIDDEN_BY_KUEUE"
