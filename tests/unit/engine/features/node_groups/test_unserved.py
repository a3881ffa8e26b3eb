"""A node group that gets no node passes its pods to the next one."""

from collections import Counter, defaultdict

import pytest
from harness.builders import objects as o
from harness.engine.node_groups import ZONE, Scaling, node_group

from sharing_affinity.api.sharing.placeholders import ASK, GROUP_LABEL, NAMESPACE
from sharing_affinity.engine.features.node_groups.steering import Steering

TIMEOUT = 100


class Pools(Scaling):
    """The groups a, b and c, without nodes. A node has two devices."""

    def __init__(self, *, known=True, **spec):
        spec["startupTimeoutSeconds"] = TIMEOUT
        super().__init__(*(node_group(name, nodeSelector={"pool": name}, **spec) for name in "abc"))
        self.steerings = defaultdict(Steering)
        for name in "abc" * known:
            self.remember(f"former-{name}", labels={"pool": name})

    def asked(self, after=0):
        """Steer all groups after some seconds, and count their ask pods."""
        self.wait(after)
        for name in "abc":
            self.group, self.steering = name, self.steerings[name]
            self.steer()
        return Counter(raw["metadata"]["labels"][GROUP_LABEL] for raw in self.placeholders(ASK))

    def deliver(self, group, **more):
        ask = next(name for name in self.asks() if name.startswith(group))
        self.boot(node := f"for-{ask}", labels={"pool": group}, **more)
        self.change((NAMESPACE, ask), "spec", nodeName=node)


@pytest.mark.parametrize("known", [True, False])
@pytest.mark.parametrize("winner", "abc")
def test_each_timeout_asks_one_more_node_group_and_the_first_node_ends_all_requests(known, winner):
    world = Pools(known=known)
    (pod,) = world.want("x")
    assert world.asked() == world.asked(TIMEOUT - 1) == {"a": 1}
    assert world.asked(1) == world.asked(TIMEOUT - 1) == {"a": 1, "b": 1}
    assert world.asked(1) == world.asked(3 * TIMEOUT) == {"a": 1, "b": 1, "c": 1}
    assert (len(world.writes), world.plan().nodes.total()) == (3, 1)
    world.deliver(winner)
    assert world.asked(10) == {}
    assert world.devices(pod)


def test_fallback_group_requests_the_remaining_nodes_as_soon_as_its_first_node_arrives():
    world = Pools(known=False)
    world.want(*"uvwxy")
    world.asked()
    world.asked(TIMEOUT)
    world.deliver("b")
    assert world.asked(10) == {"a": 1, "b": 2}


def test_pods_whose_node_is_starting_are_not_passed_to_the_next_node_group():
    world = Pools()
    world.want(*"x" * 24)
    assert world.asked() == world.asked(TIMEOUT - 10) == {"a": 3}
    world.deliver("a", devices=0)
    assert world.asked(10) == {"a": 2, "b": 2}


@pytest.mark.parametrize("impossible", [{"nodeSelector": {ZONE: "nowhere"}}, o.cpu("1000")])
def test_overdue_request_for_an_impossible_pod_passes_no_other_pod_to_the_next_group(impossible):
    world = Pools()
    world.want("x", **impossible)
    world.asked()
    world.asked(TIMEOUT)
    world.want("y")
    assert world.asked() == {"a": 2, "b": 1}


def test_next_groups_request_nodes_both_for_overdue_pods_and_for_pods_beyond_max_nodes():
    world = Pools(maxNodes=2)
    world.want(*"uvwxyz")
    assert world.asked() == {"a": 2, "b": 1}
    world.wait(TIMEOUT - 10)
    world.deliver("b", devices=0)
    assert world.asked(10) == {"a": 2, "b": 1, "c": 1}


def test_next_group_is_asked_at_once_when_nodes_without_holders_use_up_max_nodes():
    world = Pools(maxNodes=1)
    world.boot("old", labels={"pool": "a"})
    world.show(o.pod("plain", resourceClaims=[], nodeName="old", **o.cpu("7")))
    world.want("x", **o.cpu("2"))
    assert world.asked(10) == {"b": 1}


def test_new_leader_keeps_the_node_requests_of_all_groups():
    world = Pools()
    world.want("x")
    world.asked()
    world.asked(TIMEOUT)
    world.fail_over()
    world.steerings.clear()
    assert world.asked() == world.asked(10) == {"a": 1, "b": 1}
    assert len(world.writes) == 2


def test_old_copy_of_a_placeholder_in_another_namespace_does_not_make_a_request_overdue():
    world = Pools()
    world.want("x")
    world.asked()
    (ask,) = world.placeholders(ASK)
    copy = {"namespace": "default", "uid": "copy", "creationTimestamp": "1970-01-01T00:00:01Z"}
    world.show({**ask, "metadata": ask["metadata"] | copy})
    assert world.asked() == {"a": 1}
