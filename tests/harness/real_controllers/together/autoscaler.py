"""Plays the autoscaler of a node group: it adds nodes while pending ask pods outnumber the free nodes.

A new node belongs to no certain ask pod. kube-scheduler may bind any of them there, and the operator may
delete any when the node gets a holder.
"""

from collections.abc import Awaitable, Callable
from itertools import count

from harness.real_controllers.clock import Clock
from harness.real_controllers.record import PLACEHOLDER, Record, ends, is_ask_pod, node_of, uid_of

_BOOT = 8
"""Beats until a requested node is there."""


async def add_nodes(record: Record, clock: Clock, add_node: Callable[[str], Awaitable[None]]) -> None:
    """Run until cancelled."""
    numbers = count(1)

    def pending() -> set[str]:
        pods = filter(is_ask_pod, record.before(PLACEHOLDER))
        return {uid_of(pod) for pod in pods if not node_of(pod) and not ends(pod)}

    def free() -> set[str]:
        return record.open_nodes() - set(map(node_of, record.before(PLACEHOLDER)))

    while True:
        asked = pending()
        await clock.wait(_BOOT)
        while len(asked & pending()) > len(free()):
            await add_node(f"new{next(numbers)}")
