"""The autoscaler of the histories adds as many nodes as were asked for, whichever ask pod gets which."""

import asyncio

import pytest
from harness.real_controllers.record import PLACEHOLDER
from harness.real_controllers.stories import Story
from harness.real_controllers.together.autoscaler import add_nodes

from sharing_affinity.api.sharing.placeholders import ASK, KEEP, ROLE_LABEL


class Group(Story):
    """All nodes have a keep pod, and the ask pods a and b are pending."""

    def __init__(self):
        super().__init__()
        for node in self.record.open_nodes():
            self.placeholder(node, KEEP, node)
        for name in "ab":
            self.placeholder(name, ASK)

    def placeholder(self, name, role, node=None, there=True):
        metadata = {"name": name, "labels": {ROLE_LABEL: role}}
        pod = {"metadata": metadata, "spec": {"nodeName": node}, "status": {"phase": "Pending"}}
        self.show(PLACEHOLDER, pod, there)

    def bind(self, ask, node):
        self.placeholder(ask, ASK, node)

    def hold(self, ask, node):
        self.placeholder(ask, ASK, there=False)
        self.placeholder(node, KEEP, node)

    def lag(self, ask, node):
        """Neither kube-scheduler nor the operator has seen the node yet."""


class FiveRounds:
    left = 5

    async def wait(self, _):
        self.left -= 1
        if self.left < 0:
            raise asyncio.CancelledError


@pytest.mark.parametrize("order", ["ab", "ba"])
@pytest.mark.parametrize("use", [Group.bind, Group.hold, Group.lag])
async def test_two_ask_pods_get_two_nodes(use, order):
    group, added = Group(), []

    async def add_node(name):
        group.show("Node", {"metadata": {"name": name}, "spec": {}})
        use(group, order[len(added)], name)
        added.append(name)

    with pytest.raises(asyncio.CancelledError):
        await add_nodes(group.record, FiveRounds(), add_node)
    assert added == ["new1", "new2"]
