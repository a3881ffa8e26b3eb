"""Plays the autoscaler of a node group: it adds a node for each ask pod that stays pending."""

from collections.abc import Awaitable, Callable

from harness.real_controllers.clock import Clock
from harness.real_controllers.record import PLACEHOLDER, Record, ends, is_ask_pod, node_of, uid_of

_BOOT = 8
"""Beats until a requested node is there."""


async def add_nodes(record: Record, clock: Clock, add_node: Callable[[str], Awaitable[None]]) -> None:
    """Run until cancelled."""
    served: set[str] = set()

    def pending() -> set[str]:
        pods = filter(is_ask_pod, record.before(PLACEHOLDER))
        return {uid_of(pod) for pod in pods if not node_of(pod) and not ends(pod)} - served

    while True:
        asked = pending()
        await clock.wait(_BOOT)
        for uid in asked:
            if uid in pending():
                served.add(uid)
                await add_node(f"new{len(served)}")
