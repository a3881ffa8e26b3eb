import pytest
from harness.engine.node_groups import node_group

from sharing_affinity.api import BadObject, parse_pod
from sharing_affinity.api.parsing.selectors import NodeSelector, Requirement, Term
from sharing_affinity.api.sharing.node_groups import parse_node_group
from sharing_affinity.api.sharing.placeholders import Placeholders, Wish

GROUP = parse_node_group(node_group())


def test_an_ask_pod_is_read_back_as_its_wish():
    required = (Requirement("disk", "Exists", ()), Requirement("zone", "In", ("a", "b")))
    requests = {"cpu": 1500, "memory": 1 << 30, "hugepages-2Mi": 1 << 21, "example.com/fpga": 2}
    wish = Wish(NodeSelector((Term(required, ()),)), requests)
    raw = Placeholders().ask_pod(GROUP, 0, wish)
    pod = parse_pod(raw)
    assert Wish(pod.node_affinity, pod.requests) == wish
    assert set(raw["spec"]["containers"][0]["resources"]["limits"]) == set(requests)


def test_keep_pods_of_nodes_with_the_longest_names_have_valid_and_different_names():
    names = {Placeholders().keep_pod(GROUP, "n" * 252 + end)["metadata"]["name"] for end in "ab"}
    assert len(names) == 2
    assert all(len(name) <= 253 for name in names)


@pytest.mark.parametrize(
    ("spec", "problem"),
    [
        ({"autoscaler": "Other"}, "not Karpenter or ClusterAutoscaler"),
        ({"nodeSelector": {}}, "nodeSelector.*is missing"),
        ({"maxNodes": None}, "maxNodes.*is missing"),
    ],
)
def test_a_group_without_a_bound_or_a_known_autoscaler_is_refused(spec, problem):
    with pytest.raises(BadObject, match=problem):
        parse_node_group(node_group(**spec))
