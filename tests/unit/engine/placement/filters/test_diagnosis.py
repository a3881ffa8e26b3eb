"""The message about a pending pod counts each node once."""

import re

import pytest
from harness.builders import objects as o
from harness.engine.worlds import World, nics

from sharing_affinity.allocator import budget


def cluster(nodes: int) -> World:
    raws = [o.device_class()]
    for index in range(nodes):
        name = f"node-{index}"
        raws += [o.node(name), o.metadata_slice(pool=name)]
        devices = [o.device(f"eth{i}", attributes={"index": {"int": i}}) for i in range(8)]
        raws.append(o.device_slice(devices, pool=name))
    return World(*raws)


def test_refusal_counts_a_nominated_node_once_when_the_node_selector_excludes_it() -> None:
    w = cluster(2)
    status = {"nominatedNodeName": "node-0"}
    w.show(o.claim("pod", "A"), o.pod("pod", nodeSelector={"kubernetes.io/hostname": "gone"}, status=status))

    assert w.decide("pod").message.startswith("0/2 nodes are available: 2 node(s) didn't match")


def test_device_searches_that_hit_the_step_limit_do_not_prevent_placement_on_another_node(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(budget, "MAX_STEPS", 300)
    monkeypatch.setattr(budget, "MAX_ALL_STEPS", 500)
    requests = [o.request(f"r{i}", slots=str(9 + i % 8)) for i in range(9)]  # no device holds two
    w = World(o.device_class())
    for name in "abcd":
        w.show(*o.equipped(name, *(f"eth{i}" for i in range(8))))

    steps = re.findall(r"given up after (\d+) steps", w.refuse("pod", "A", requests=requests).message)
    assert sorted(map(int, steps)) == [144, 350]
    w.show(*o.equipped("z", *(f"eth{i}" for i in range(9))))
    assert w.decide("pod").node == "z"


def test_refusal_names_an_unusable_pool_only_if_the_request_could_use_it():
    w = nics(o.device_slice(name="other", driver="aaa.example.com"))
    assert "asks for 3 devices, and 2 match" in w.refuse("many", "A", requests=[o.request(count=3)]).message
    assert w.place("all", "A", requests=[o.request(allocationMode="All")]) == ["eth1", "eth2"]
    w.show(o.metadata_slice(count=3))
    assert f"driver {o.DRIVER}: pool node-a is not usable (Incomplete" in w.refuse("one", "A").message


@pytest.mark.parametrize("extractors", [o.metadata_slice, o.affinity_driver])
def test_refusal_says_that_a_pool_has_extractors_but_no_fence(extractors):
    w = World(o.node(), o.device_class(), extractors(), o.device_slice([o.device(fence=False)]))
    assert f"driver {o.DRIVER}: pool node-a has extractors but no fence" in str(
        w.try_place("pod", "A").finding
    )
