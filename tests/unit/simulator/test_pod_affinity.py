"""`simulate` places pods that must run beside each other, whatever their names are."""

import itertools
import json

import pytest
from harness.builders import objects as o
from harness.builders.apps import template, workload

HOST = "kubernetes.io/hostname"
PLAIN = {"resourceClaims": []}


def cluster(*nodes):
    equipment = (raw for name in nodes for raw in o.equipped(name, "eth1"))
    return [o.device_class(), *equipment, template("nic", o.claim("x", "A")["spec"])]


def terms(app):
    term = {"topologyKey": HOST, "labelSelector": {"matchLabels": {"app": app}}}
    return {"requiredDuringSchedulingIgnoredDuringExecution": [term]}


def app(name, beside="", replicas=1, *, apart=False, **pod):
    affinity = {"podAffinity": terms(beside)} if beside else {}
    affinity |= {"podAntiAffinity": terms(name)} if apart else {}
    return workload("Deployment", name, "nic", {"affinity": affinity, **pod}, replicas=replicas)


def simulate(cli, *objects):
    """Returns the nodes of each workload, and the warnings."""
    _, out, err = cli.run("simulate", "-f", cli.file(*objects), "-o", "json")
    nodes = {}
    for pod in json.loads(out)["pods"]:
        nodes.setdefault(pod["name"].split("-")[0], []).append(pod["node"] or "")
    return {name: sorted(found) for name, found in nodes.items()}, err


@pytest.mark.parametrize("names", list(itertools.permutations("abc")), ids="".join)
@pytest.mark.parametrize("plain", [(), (0,), (1,), (0, 1)], ids=str)
def test_a_chain_is_placed_in_any_order_of_names(cli, names, plain):
    first, second = (PLAIN if index in plain else {} for index in (0, 1))
    chain = [
        app(names[0], nodeSelector={HOST: "n2"}, **first),
        app(names[1], names[0], 2, **second),
        app(names[2], names[1], 3),
    ]
    expected = {name: ["n2"] * count for count, name in enumerate(names, 1)}
    assert simulate(cli, *cluster("n1", "n2"), *chain) == (expected, "")


@pytest.mark.parametrize("cache", [{}, PLAIN], ids=["claims", "plain"])
def test_each_replica_finds_its_own_neighbour(cli, cache):
    apps = app("api", "cache", 3, apart=True), app("cache", "", 3, apart=True, **cache)
    nodes, _ = simulate(cli, *cluster("n1", "n2", "n3"), *apps)
    assert nodes == {"api": ["n1", "n2", "n3"], "cache": ["n1", "n2", "n3"]}


def test_a_pod_is_tried_again_when_its_spread_allows_it(cli):
    spread = {"maxSkew": 1, "topologyKey": HOST, "whenUnsatisfiable": "DoNotSchedule"}
    spread |= {"nodeAffinityPolicy": "Ignore"}
    spread["labelSelector"] = {"matchExpressions": [{"key": "app", "operator": "Exists"}]}
    first = app("a", "", 2, nodeSelector={HOST: "n1"}, topologySpreadConstraints=[spread])
    nodes, _ = simulate(cli, *cluster("n1", "n2"), first, app("b", nodeSelector={HOST: "n2"}))
    assert nodes == {"a": ["n1", "n1"], "b": ["n2"]}


def test_pods_that_wait_for_each_other_stay_pending(cli):
    assert simulate(cli, *cluster("n1"), app("a", "b"), app("b", "a")) == ({"a": [""], "b": [""]}, "")


def test_a_plain_pod_gets_a_node_only_for_a_follower(cli):
    apps = app("cache", **PLAIN), app("other", **PLAIN), app("web", "cache")
    assert simulate(cli, *cluster("n1"), *apps) == ({"cache": ["n1"], "other": [""], "web": ["n1"]}, "")


def test_a_plain_pod_goes_to_its_best_node_also_without_devices(cli):
    large = o.node("n2", allocatable={"cpu": "64", "memory": "512Gi"})
    cache = app("cache", **PLAIN, **o.cpu("4"))
    nodes, err = simulate(cli, *cluster("n1"), large, cache, app("web", "cache"))
    assert nodes == {"cache": ["n2"], "web": [""]}
    assert "chooses among several nodes without regard to devices" in err


@pytest.mark.parametrize(
    "cache",
    [{"nodeSelector": {HOST: "absent"}}, {"schedulerName": "other"}, {"schedulingGates": [{"name": "a/b"}]}],
    ids=["no node", "other scheduler", "gated"],
)
def test_a_neighbour_that_is_not_placed_gets_a_warning(cli, cache):
    nodes, err = simulate(cli, *cluster("n1"), app("cache", **PLAIN, **cache), app("web", "cache"))
    assert nodes == {"cache": [""], "web": [""]}
    assert "pod affinity selects pod(s) default/cache-" in err
    assert "could not place" in err


@pytest.mark.parametrize("name", ["web", "cache"])
def test_explain_agrees(cli, name):
    file = cli.file(*cluster("n1"), app("cache", **PLAIN), app("web", "cache"))
    (group,) = cli.answer("explain", f"deployment/{name}", "-f", file)["groups"]
    assert group["answer"]["node"] == "n1"
